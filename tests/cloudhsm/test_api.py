"""The CloudHSM API, through boto3."""

import json
import os

import boto3
import replay
from botocore.config import Config
from botocore.exceptions import ClientError
from outcome import Refusal, attempt

SUBNETS = ["subnet-0123456789abcdef0", "subnet-0123456789abcdef1"]
P_256, P_384, P_521 = (f"ec -pkeyopt ec_paramgen_curve:P-{bits}" for bits in (256, 384, 521))
PSS = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen"
# The settings of whoever runs the tests mustn't lead the client elsewhere.
SETTINGS = {
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": "none",
    "AWS_SHARED_CREDENTIALS_FILE": "none",
    "no_proxy": "*",
}


class ApiClient:
    @classmethod
    def start_daemon(cls):
        return replay.AwsDaemon("clusters_per_account = 20\nhsms_per_account = 20\n")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for name in [name for name in os.environ if name.startswith("AWS_")]:
            del os.environ[name]
        os.environ.update(SETTINGS)
        keys = {"aws_access_key_id": "111111111111", "aws_secret_access_key": "unused"}
        config = Config(retries={"total_max_attempts": 1}, parameter_validation=False)
        cls.client = boto3.client("cloudhsmv2", "us-east-1", endpoint_url=cls.cluster.endpoint, config=config, **keys)

    def cluster_with_hsm(self):
        """Returns a new cluster with an active HSM, and the response to `CreateHsm`."""
        name = self.empty_cluster()
        response = self.call("create_hsm", ClusterId=name, AvailabilityZone=min(self.describe(name)["SubnetMapping"]))
        self.wait_for(name, lambda cluster: cluster["Hsms"][0]["State"] == "ACTIVE")
        return self.describe(name), response["Hsm"]

    def empty_cluster(self, **request):
        """Returns the ID of a new cluster without HSMs."""
        name = self.create_cluster(HsmType="hsm2m.medium", Mode="FIPS", **request)["Cluster"]["ClusterId"]
        self.wait_for(name, lambda cluster: cluster["State"] == "UNINITIALIZED")
        return name

    def create_cluster(self, **request):
        return self.call("create_cluster", **{"SubnetIds": SUBNETS} | request)

    def describe(self, name):
        clusters = self.call("describe_clusters", Filters={"clusterIds": [name]})["Clusters"]
        return clusters[0] if clusters else {"State": "not listed"}

    def wait_for(self, name, condition):
        replay.wait_until(lambda: condition(self.describe(name)), lambda: self.describe(name))

    def call(self, operation, **request):
        """Returns the response, or raises a `Refusal` whose message has `ID` in place of the cluster's ID."""
        try:
            return getattr(self.client, operation)(**request)
        except ClientError as failure:
            error = failure.response["Error"]
            name = request.get("ClusterId", request.get("ResourceId", "ID"))
            raise Refusal(error["Code"], error["Message"].replace(name, "ID")) from failure


class Api(ApiClient, replay.ReplayCase):
    def replay_api_second_hsm_before_activation(self):
        cluster, _ = self.cluster_with_hsm()
        zone = max(cluster["SubnetMapping"])
        return attempt(self.call, "create_hsm", ClusterId=cluster["ClusterId"], AvailabilityZone=zone)

    def replay_api_new_hsm_address(self):
        _, hsm = self.cluster_with_hsm()
        return {member: hsm.get(member, "absent") for member in ("EniIp", "EniId")}

    def replay_api_hsm1(self):
        return attempt(self.create_cluster, HsmType="hsm1.medium")

    def replay_api_without_mode(self):
        return attempt(self.create_cluster, HsmType="hsm2m.medium")

    def replay_api_validation(self):
        return attempt(self.create_cluster, Mode="FIPS")

    def replay_api_error_members(self):
        bodies = []

        def record(http_response, **_):
            bodies.append(json.loads(http_response.content))

        self.client.meta.events.register("after-call", record)
        attempt(self.create_cluster, Mode="FIPS")
        self.client.meta.events.unregister("after-call", record)
        return " ".join(sorted(bodies[0]))

    def replay_api_repeated_subnet(self):
        def count_subnets():
            return str(len(self.describe(self.empty_cluster(SubnetIds=SUBNETS[:1] * 2))["SubnetMapping"]))

        return attempt(count_subnets)

    def replay_api_unknown_subnet(self):
        return attempt(self.create_cluster, HsmType="hsm2m.medium", Mode="FIPS", SubnetIds=["subnet-ffffffff"])

    def replay_api_retention_before_initialization(self):
        def modify(name):
            self.call("modify_cluster", ClusterId=name, BackupRetentionPolicy={"Type": "DAYS", "Value": "200"})
            return self.describe(name)["BackupRetentionPolicy"]["Value"]

        return attempt(modify, self.empty_cluster())

    def replay_api_deleted_cluster(self):
        return self.describe(self.deleted_cluster())["State"]

    def replay_api_deleted_cluster_tags(self):
        return attempt(self.call, "list_tags", ResourceId=self.deleted_cluster())

    def replay_api_backup_without_policy(self):
        cluster, _ = self.cluster_with_hsm()
        name = cluster["ClusterId"]
        run = self.cluster.run
        anchor = run(*f"openssl req -x509 -nodes -newkey {P_256} -subj /CN=ca -keyout ca.key".split()).stdout.decode()
        csr = cluster["Certificates"]["ClusterCsr"].encode()
        signed = run("openssl", "x509", "-req", "-CA", self.cluster.file(anchor), "-CAkey", "ca.key", stdin=csr).stdout
        self.call("initialize_cluster", ClusterId=name, SignedCert=signed.decode(), TrustAnchor=anchor)
        self.wait_for(name, lambda cluster: cluster["State"] == "INITIALIZED")
        self.command("cluster activate --cluster", name, "--password", replay.PASSWORD)

        def backups():
            return self.call("describe_backups", Filters={"clusterIds": [name], "states": ["READY"]})["Backups"]

        replay.wait_until(backups, lambda: self.describe(name))
        return self.call("get_resource_policy", ResourceArn=backups()[0]["BackupArn"]).get("Policy", "absent")

    def deleted_cluster(self):
        name = self.empty_cluster()
        self.call("delete_cluster", ClusterId=name)
        self.wait_for(name, lambda cluster: cluster["State"] != "DELETE_IN_PROGRESS")
        return name


class TrustAnchors(ApiClient, replay.ReplayCase):
    def replay_api_trust_anchor(self):
        return {
            "P-256": self.initialize([P_256]),
            "P-384": self.initialize([P_384], "-sha384"),
            "RSA-3072": self.initialize(["rsa:3072"]),
            "RSA-PSS": self.initialize(["rsa:2048"], f"{PSS}:digest"),
            "chain of 4": self.initialize([P_521, P_384, "rsa:2048", P_256]),
            "chain of 5": self.initialize([P_256] * 5),
            "root first": self.initialize([P_256] * 2, given=reversed),
            "no root": self.initialize([P_256] * 2, given=lambda chain: chain[:1]),
        }

    def replay_api_trust_anchor_other(self):
        cases = [(P_521, ""), (P_256, "-sha224"), (P_256, "-sha512"), ("rsa:2048", f"{PSS}:max")]
        return {key + options: self.initialize([key], options) for key, options in cases}

    def initialize(self, keys, options="", given=list):
        """Returns the outcome for CAs with these keys, from the root down. `given` changes their chain."""
        cluster, _ = self.cluster_with_hsm()
        chain = []
        issuer = ""
        for level, key in enumerate(keys):
            files = f"-keyout {level}.key -out {level}.crt"
            self.cluster.run(*f"openssl req -x509 -nodes -newkey {key} -subj /CN={level} {files} {issuer}".split())
            chain.insert(0, (self.cluster.root / f"{level}.crt").read_text())
            issuer = f"-CA {level}.crt -CAkey {level}.key"

        csr = cluster["Certificates"]["ClusterCsr"].encode()
        signed = self.cluster.run(*f"openssl x509 -req {issuer} {options}".split(), stdin=csr).stdout.decode()
        anchor = "".join(given(chain))
        outcome = attempt(
            self.call, "initialize_cluster", ClusterId=cluster["ClusterId"], SignedCert=signed, TrustAnchor=anchor
        )

        if not isinstance(outcome, Refusal):
            over_tls = {"STRONGROOM_HOME": None, "STRONGROOM_CONFIG": self.cluster.file()}
            self.command(
                "configure -a", cluster["Hsms"][0]["EniIp"], "--hsm-ca-cert", self.cluster.file(anchor), **over_tls
            )
            self.command("user list", **over_tls)
        return outcome


if __name__ == "__main__":
    replay.main()
