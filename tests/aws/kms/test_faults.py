"""Faults that a plan injects into KMS are like real ones."""

import http.client
import json
import select
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
from daemon import LIMIT, DaemonCase, main, wait_until
from raw_client import post

HANGING_CALLS = 500


class Faults(DaemonCase):
    profile = "standard"
    options = ("--aws", "127.0.0.1:0")

    def setUp(self):
        self.port = int(self.cluster.up["aws_endpoint"].rpartition(":")[2])
        self.key = self.new_key()
        self.addCleanup(self.cluster.strongroom, "fault", "clear")

    def call(self, operation, **request):
        return post(self.port, operation, request)

    def new_key(self):
        return self.call("CreateKey")["KeyMetadata"]["Arn"]

    def encrypt(self, key):
        return self.call("Encrypt", KeyId=key, Plaintext="AAAA")

    def load(self, fault):
        self.cluster.strongroom("fault", "load", self.cluster.file(f"fault = [{{ {fault} }}]"))

    def begin(self, operation, **request):
        """Sends a request, and returns its connection."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=LIMIT)
        self.addCleanup(connection.close)
        connection.request("POST", "/", json.dumps(request), {"x-amz-target": f"TrentService.{operation}"})
        return connection

    def test_hanging_calls_hold_up_no_other_key(self):
        other = self.new_key()
        self.load(f'function = "kms:Encrypt", key = "{self.key}", hang = "1h"')
        hanging = []
        while len(hanging) < HANGING_CALLS:
            hanging += [self.begin("Encrypt", KeyId=self.key, Plaintext="AAAA") for _ in range(20)]
            self.assertEqual(self.encrypt(other)["status"], 200)
        self.assertEqual(select.select([connection.sock for connection in hanging], [], [], 0)[0], [])

        self.cluster.strongroom("fault", "clear")
        self.assertEqual({connection.getresponse().status for connection in hanging}, {200})
        self.assertEqual(self.encrypt(other)["status"], 200)

    def test_delayed_call_takes_effect_after_its_client_has_gone(self):
        self.load('function = "kms:DisableKey", hang = "1h"')
        connection = self.begin("DisableKey", KeyId=self.key)
        wait_until(lambda: self.cluster.strongroom("fault", "list")["faults"][0]["happened"], lambda: "no call")
        connection.close()
        self.assertEqual(self.encrypt(self.key)["status"], 200)

        self.cluster.strongroom("fault", "clear")
        wait_until(lambda: self.encrypt(self.key).get("__type") == "DisabledException", lambda: "still enabled")

    def test_injected_exceptions_begin_as_ordinary_ones(self):
        deleting, denying = self.new_key(), self.new_key()
        self.call("CreateAlias", AliasName="alias/disabled", TargetKeyId=self.key)
        self.call("DisableKey", KeyId=self.key)
        self.call("ScheduleKeyDeletion", KeyId=deleting)
        statement = {"Effect": "Allow", "Principal": "*", "Action": "kms:Put*", "Resource": "*"}
        self.call("PutKeyPolicy", KeyId=denying, Policy=json.dumps({"Statement": [statement]}))
        unknown = "00000000-0000-0000-0000-000000000000"

        for key, ordinary in [(key, self.encrypt(key)) for key in ("alias/disabled", deleting, denying, unknown)]:
            self.load(f'function = "kms:Encrypt", return = "{ordinary["__type"]}"')
            sentence, marker = message(self.encrypt(key)).split(" [")
            self.assertEqual(sentence, message(ordinary).partition(" because")[0])
            self.assertIn("injected fault 1", marker)

    def test_plan_sets_the_whole_message(self):
        self.load('function = "kms:*", return = "AccessDeniedException", message = "with an explicit deny"')
        self.assertEqual(message(self.encrypt(self.key)), "with an explicit deny")


def message(error):
    return error.get("message") or error["Message"]


if __name__ == "__main__":
    main()
