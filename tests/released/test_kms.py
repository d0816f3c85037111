"""KMS's ciphertexts, tags and policies from a build that accepted more than AWS does."""

import json
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent / "support"), str(HERE.parent / "aws/kms")]
from daemon import AwsDaemon, DaemonCase, main
from raw_client import post


class ReleasedDaemon(AwsDaemon):
    def __init__(self, profile):
        super().__init__()

    def start(self):
        self.run("tar", "--no-same-owner", "-xzf", HERE / "kms-compact/ciphertexts.tar.gz")
        super().start()


class Kms(DaemonCase):
    daemon = ReleasedDaemon

    def call(self, operation, **request):
        answer = post(self.cluster.port, operation, request)
        self.assertEqual(answer["status"], 200, answer)
        return answer

    def test_compact_ciphertexts_decrypt_with_any_context(self):
        requests = json.loads((self.cluster.root / "ciphertexts.json").read_text())
        self.assertEqual([len(request["EncryptionContext"]["tenant"]) for request in requests], [5, 0, 8192])
        for request in requests:
            self.assertEqual(self.call("Decrypt", **request)["Plaintext"], "bGV0dGVy")
            request["SourceEncryptionContext"] = request.pop("EncryptionContext")
            moved = self.call("ReEncrypt", **request, DestinationKeyId="alias/letters")["CiphertextBlob"]
            self.assertEqual(self.call("Decrypt", CiphertextBlob=moved)["Plaintext"], "bGV0dGVy")

    def test_tags_and_policies_that_aws_refuses_stay(self):
        key = self.call("DescribeKey", KeyId="alias/letters")["KeyMetadata"]["KeyId"]
        policy = json.loads(self.call("GetKeyPolicy", KeyId=key)["Policy"])
        self.assertEqual(policy["Statement"][1]["Principal"], {"AWS": []})

        old, new = {"TagKey": "R & D", "TagValue": "*"}, {"TagKey": "team", "TagValue": "north"}
        self.call("TagResource", KeyId=key, Tags=[new])
        self.assertEqual(self.call("ListResourceTags", KeyId=key)["Tags"], [old, new])
        self.call("UntagResource", KeyId=key, TagKeys=["R & D"])
        self.assertEqual(self.call("ListResourceTags", KeyId=key)["Tags"], [new])


if __name__ == "__main__":
    main()
