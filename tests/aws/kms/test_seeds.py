"""Keys that a seed file or LocalStack's tags declare."""

import base64
import contextlib
import hmac
import json
import subprocess
import sys
from pathlib import Path

import yaml
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
from daemon import BIN, LIMIT, Daemon, DaemonCase, end, free_port, main, wait_until
from raw_client import post

ID = "00000000-0000-0000-0000-000000000001"
OLD, NEW = "12" * 32, "34" * 32


def key(name, *backing_keys, **metadata):
    return {"Metadata": {"KeyId": name, **metadata}} | ({"BackingKeys": list(backing_keys)} if backing_keys else {})


def encoded(data):
    return base64.b64encode(data).decode()


def tags(**values):
    return [{"TagKey": name, "TagValue": value} for name, value in values.items()]


def client(endpoint, **signature):
    return lambda operation, **request: post(int(endpoint.rpartition(":")[2]), operation, request, **signature)


class Seeds(DaemonCase):
    profile = "standard"
    options = ("--aws", "127.0.0.1:0")

    def setUp(self):
        self.kms = client(self.cluster.up["aws_endpoint"])

    def seed(self, keys, **aliases):
        aliases = [{"AliasName": f"alias/{name}", "TargetKeyId": target} for name, target in aliases.items()]
        return self.cluster.file(yaml.dump({"Keys": keys, "Aliases": aliases}, sort_keys=False))

    def up(self, seed, ok=True):
        return self.cluster.strongroom("up", "--cluster", "second", "--kms-seed", seed, ok=ok)

    @contextlib.contextmanager
    def temporary(self, seed):
        """Yields a client of a new `strongroom run`. Its access key names no account."""
        env = self.cluster.plain | {"AWS_ACCESS_KEY_ID": "111122223333", "AWS_DEFAULT_REGION": "eu-west-2"}
        line = ["timeout", str(LIMIT), BIN / "strongroom", "run", "--kms-seed", seed]
        with subprocess.Popen(line, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as held:
            yield client(json.loads(held.stdout.readline())["data"]["aws_endpoint"], region="eu-west-2")

    def test_ciphertext_of_one_run_decrypts_in_the_next(self):
        seed = self.seed([key(ID, OLD) | {"NextKeyRotation": "2019-09-12T15:19:21+00:00"}], orders=ID)
        with self.temporary(seed) as kms:
            made = kms("GenerateDataKey", KeyId="alias/orders", KeySpec="AES_256")
            self.assertTrue(kms("GetKeyRotationStatus", KeyId=ID)["KeyRotationEnabled"])
        self.assertEqual(made["KeyId"], f"arn:aws:kms:eu-west-2:111122223333:key/{ID}")

        for later, is_current in (seed, True), (self.seed([key(ID, OLD, NEW)]), False):
            with self.temporary(later) as kms:
                self.assertEqual(kms("Decrypt", CiphertextBlob=made["CiphertextBlob"])["Plaintext"], made["Plaintext"])
                current = kms("DescribeKey", KeyId=ID)["KeyMetadata"]["CurrentKeyMaterialId"]
                self.assertEqual(current == made["KeyMaterialId"], is_current)

        # The tags declare the same key as the file.
        material = encoded(bytes.fromhex(OLD))
        self.kms("CreateKey", Tags=tags(_custom_id_=ID, _custom_key_material_=material))
        self.assertEqual(self.kms("CreateKey", Tags=tags(_custom_id_=ID))["__type"], "AlreadyExistsException")
        self.assertEqual(self.kms("Decrypt", CiphertextBlob=made["CiphertextBlob"])["Plaintext"], made["Plaintext"])
        self.assertEqual(self.kms("ListResourceTags", KeyId=ID)["Tags"], tags(_custom_id_=ID))
        self.assertNotIn(material, (self.cluster.home / "cloudtrail.jsonl").read_text())

    def test_each_kind_of_key_has_its_material(self):
        private = {
            "RSA_2048": rsa.generate_private_key(65537, 2048),
            "ECC_NIST_P384": ec.generate_private_key(ec.SECP384R1()),
            "ECC_SECG_P256K1": ec.generate_private_key(ec.SECP256K1()),
            "ECC_NIST_EDWARDS25519": ed25519.Ed25519PrivateKey.generate(),
        }
        pairs = []
        for spec, half in private.items():
            form = PrivateFormat.TraditionalOpenSSL if "P384" in spec else PrivateFormat.PKCS8
            pem = half.private_bytes(Encoding.PEM, form, NoEncryption()).decode()
            pairs.append(key(spec, KeyUsage="SIGN_VERIFY") | {"PrivateKeyPem": pem})
        pairs.append(key("generated", KeySpec="ECC_NIST_P256", KeyUsage="KEY_AGREEMENT"))
        aes = [key("waits", Origin="EXTERNAL"), key("imported", OLD, Origin="EXTERNAL"), key("off", Enabled=False)]
        symmetric = {"Aes": aes, "Hmac": [key("mac", OLD)]}
        seed = self.seed({"Symmetric": symmetric, "Asymmetric": {"Rsa": pairs[:1], "Ecc": pairs[1:]}})
        self.up(seed)
        self.up(seed)

        for spec, half in private.items():
            public = half.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
            found = self.kms("GetPublicKey", KeyId=spec)
            self.assertEqual((found["KeySpec"], found["PublicKey"]), (spec, encoded(public)))
        request = {"KeyId": "ECC_NIST_P384", "Message": "AAAA", "SigningAlgorithm": "ECDSA_SHA_384"}
        signature = self.kms("Sign", **request)["Signature"]
        self.assertTrue(self.kms("Verify", **request, Signature=signature)["SignatureValid"])
        private["ECC_NIST_P384"].public_key().verify(base64.b64decode(signature), bytes(3), ec.ECDSA(hashes.SHA384()))
        mac = self.kms("GenerateMac", KeyId="mac", Message="AAAA", MacAlgorithm="HMAC_SHA_256")["Mac"]
        self.assertEqual(mac, encoded(hmac.digest(bytes.fromhex(OLD), bytes(3), "sha256")))

        states = {"waits": "PendingImport", "imported": "Enabled", "off": "Disabled", "generated": "Enabled"}
        for name, state in states.items():
            self.assertEqual(self.kms("DescribeKey", KeyId=name)["KeyMetadata"]["KeyState"], state)
        self.cluster.strongroom("status", "--check")

    def test_seed_replaces_nothing_and_creates_all_or_nothing(self):
        self.up(self.seed([key("kept", OLD)], kept="kept"))
        blob = self.kms("Encrypt", KeyId="kept", Plaintext="AAAA")["CiphertextBlob"]
        client(self.cluster.up["aws_endpoint"], region="eu-west-1")("CreateKey", Tags=tags(_custom_id_="abroad"))

        for wrong, words in [
            (key("kept", NEW), "line 4: a key with this KeyId exists with other key material"),
            (key("kept", OLD, Origin="EXTERNAL"), "line 4: a key with this KeyId exists as"),
            (key("abroad"), "line 4: a key with this KeyId exists outside of"),
            (key("short", NEW[2:]), "line 7: the backing key has 31 bytes"),
        ]:
            self.assertIn(words, self.up(self.seed([key("added"), wrong]), ok=False))
            self.assertEqual(self.kms("DescribeKey", KeyId="added")["__type"], "NotFoundException")

        self.assertEqual(self.up(self.seed([key("added")], kept="added"))["kms_seed"]["moved_aliases"], ["alias/kept"])
        self.assertEqual(self.kms("Decrypt", KeyId="alias/kept", CiphertextBlob=blob)["Plaintext"], "AAAA")

    def test_daemon_for_real_keys_declares_none(self):
        address, home = f"127.0.0.1:{free_port()}", self.cluster.file()
        env = self.cluster.plain | {"AWS_ACCESS_KEY_ID": "ANN", "AWS_SECRET_ACCESS_KEY": "example"}
        line = [BIN / "strongroom", "serve", "--home", home, "--aws", address, "--aws-env-credentials"]
        self.addCleanup(end, subprocess.Popen(line, env=env, stderr=subprocess.DEVNULL))
        check = [BIN / "strongroom", "status", "--check", "--home", home]
        wait_until(lambda: self.cluster.run(*check, ok=None).returncode == 0, lambda: "no daemon")

        self.assertEqual(client(address, secret_key="wrong")("ListKeys")["__type"], "InvalidSignatureException")
        self.assertNotEqual(client(address)("CreateKey", Tags=tags(_custom_id_=ID))["KeyMetadata"]["KeyId"], ID)
        refusal = self.cluster.strongroom("up", "--home", home, "--kms-seed", self.seed([key(ID)]), ok=False)
        self.assertIn("seed files are for tests", refusal)

    def test_first_cluster_keeps_its_slot_and_the_seed_outlasts_a_restart(self):
        with Daemon(*self.options, "--kms-seed", self.seed([key(ID)]), profile="standard") as daemon:
            self.assertEqual(daemon.up["slot"], 0)
            blob = client(daemon.up["aws_endpoint"])("Encrypt", KeyId=ID, Plaintext="AAAA")["CiphertextBlob"]
            daemon.stop()
            daemon.start()
            self.assertEqual(client(daemon.up["aws_endpoint"])("Decrypt", CiphertextBlob=blob)["Plaintext"], "AAAA")


if __name__ == "__main__":
    main()
