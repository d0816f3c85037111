"""The CloudHSM API, through boto3."""

import os

import boto3
import replay
from botocore.config import Config
from botocore.exceptions import ClientError
from outcome import Refusal, attempt

SUBNETS = ["subnet-0123456789abcdef0", "subnet-0123456789abcdef1"]
# The settings of whoever runs the tests mustn't lead the client elsewhere.
SETTINGS = {
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": "none",
    "AWS_SHARED_CREDENTIALS_FILE": "none",
    "no_proxy": "*",
}


class Api(replay.ReplayCase):
    @classmethod
    def start_daemon(cls):
        return replay.AwsDaemon()

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for name in [name for name in os.environ if name.startswith("AWS_")]:
            del os.environ[name]
        os.environ.update(SETTINGS)
        keys = {"aws_access_key_id": "111111111111", "aws_secret_access_key": "unused"}
        config = Config(retries={"total_max_attempts": 1})
        cls.client = boto3.client("cloudhsmv2", "us-east-1", endpoint_url=cls.cluster.endpoint, config=config, **keys)

    def replay_api_second_hsm_before_activation(self):
        name = self.create_cluster(HsmType="hsm2m.medium", Mode="FIPS")["Cluster"]["ClusterId"]

        def cluster():
            return self.call("describe_clusters", Filters={"clusterIds": [name]})["Clusters"][0]

        replay.wait_until(lambda: cluster()["State"] == "UNINITIALIZED", cluster)
        first, second = cluster()["SubnetMapping"]
        self.call("create_hsm", ClusterId=name, AvailabilityZone=first)
        replay.wait_until(lambda: cluster()["Hsms"][0]["State"] == "ACTIVE", cluster)
        return attempt(self.call, "create_hsm", ClusterId=name, AvailabilityZone=second)

    def replay_api_hsm1(self):
        return attempt(self.create_cluster, HsmType="hsm1.medium")

    def replay_api_without_mode(self):
        return attempt(self.create_cluster, HsmType="hsm2m.medium")

    def create_cluster(self, **request):
        return self.call("create_cluster", SubnetIds=SUBNETS, **request)

    def call(self, operation, **request):
        """Returns the response, or raises a `Refusal` whose message has `ID` in place of the cluster's ID."""
        try:
            return getattr(self.client, operation)(**request)
        except ClientError as failure:
            error = failure.response["Error"]
            raise Refusal(error["Code"], error["Message"].replace(request.get("ClusterId", "ID"), "ID")) from failure


if __name__ == "__main__":
    replay.main()
