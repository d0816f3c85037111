"""Strongroom's KMS beside the real moto, under `run` and `explore`. The test of the guide covers pytest."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "support"))
from daemon import BIN, LIMIT, end, free_port, is_listening, main, wait_until

SEED = "{Keys: [Metadata: {KeyId: one}], Aliases: [{AliasName: alias/orders, TargetKeyId: one}]}"
THROTTLED_TWICE = 'fault = [{ function = "kms:GenerateDataKey", return = "ThrottlingException", attempts = 2 }]'


class Project(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / "seed.yaml").write_text(SEED)
        (self.folder / "plan.toml").write_text(THROTTLED_TWICE)
        self.env = {"PATH": os.environ["PATH"], "HOME": str(self.folder), "AWS_EC2_METADATA_DISABLED": "true"}

    def strongroom(self, command, program, *arguments):
        line = [BIN / "strongroom", *command.split(), "--kms-seed", "seed.yaml"]
        line += ["--", sys.executable, "-B", HERE / program, *arguments]
        ended = subprocess.run(
            line, cwd=self.folder, env=self.env, capture_output=True, text=True, timeout=3 * LIMIT, check=False
        )
        self.assertEqual(ended.returncode, 0, ended.stdout + ended.stderr)
        return ended.stdout.splitlines()

    def check_run(self, mode):
        retries, denial = self.strongroom("run --faults plan.toml", "store_order.py", mode, "--all")
        self.assertEqual(retries, "retries: 2")
        self.assertIn("arn:aws:iam::000000000007:root is not authorized", denial)

    def check_exploration(self, mode):
        [report] = self.strongroom("explore --failures error --no-stacks", "store_order.py", mode)
        self.assertEqual(json.loads(report)["data"]["counts"]["results"], {"error": 2})


class Decorator(Project):
    def test_object_is_stored_with_a_throttled_data_key(self):
        self.check_run("decorator")


class Thorough(Project):
    def test_decorator_is_explored(self):
        self.check_exploration("decorator")

    def test_server_answers_for_other_services(self):
        port = free_port()
        line = [sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", str(port)]
        self.addCleanup(end, subprocess.Popen(line, env=self.env, stderr=subprocess.DEVNULL))

        wait_until(lambda: is_listening(port), lambda: "moto doesn't listen")
        self.env |= dict.fromkeys(["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_STS"], f"http://127.0.0.1:{port}")
        self.check_run("server")
        self.check_exploration("server")

    def test_unanswered_calls_name_their_service_and_stay_here(self):
        services = ['"sqs"', "S3", '"sns"', '"lambda"', '"route53"', '"monitoring"', '"ec2"', "STS"]
        for service, message in zip(services, self.strongroom("run", "unanswered_calls.py"), strict=True):
            self.assertIn(service, message)
            self.assertIn("Set AWS_ENDPOINT_URL", message)


if __name__ == "__main__":
    main()
