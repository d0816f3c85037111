"""When a daemon prepares RSA keys, and how its search for primes ends."""

import contextlib
import os
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import boto3
import pkcs11
from botocore.config import Config
from botocore.exceptions import ClientError

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import BIN, LIMIT, PIN, AwsDaemon, Daemon, main, wait_until


def generate(cluster, bits, ok=True):
    line = f"key generate-asymmetric-pair rsa --public-label a --private-label b --modulus-size-bits {bits}"
    return cluster.strongroom(*line.split(), "--public-exponent", 65537, ok=ok)


def process(cluster):
    return Path("/proc", str(cluster.strongroom("status")["pid"]))


def worker_policies(daemon):
    """Returns the scheduling policy of each thread that prepares keys."""
    policies = []
    for thread in (daemon / "task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if (thread / "comm").read_text() == "prepared keys\n":
                policies.append(os.sched_getscheduler(int(thread.name)))
    return policies


def cpu_seconds(daemon):
    return int((daemon / "stat").read_text().rpartition(")")[2].split()[11]) / os.sysconf("SC_CLK_TCK")


class Stop(unittest.TestCase):
    def test_stop_cancels_the_search_and_creates_no_key(self):
        with Daemon(profile="standard") as cluster, ThreadPoolExecutor() as pool:
            daemon = process(cluster)
            before = cpu_seconds(daemon)
            call = pool.submit(generate, cluster, 8192, ok=False)
            wait_until(lambda: cpu_seconds(daemon) > before + 0.2, lambda: "the search doesn't begin")
            cluster.stop()
            self.assertIn("stopped before it found a prime", call.result(LIMIT))
            cluster.start()
            self.assertEqual(cluster.strongroom("key", "list")["total_key_count"], 0)

    def test_stop_cancels_the_searches_of_kms(self):
        with AwsDaemon() as cluster, ThreadPoolExecutor(8) as pool:
            os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
            once = Config(retries={"total_max_attempts": 1}, read_timeout=LIMIT)
            session = boto3.Session("test", "test", region_name="us-east-1")
            kms = session.client("kms", endpoint_url=cluster.endpoint, config=once)
            kms.create_key()
            daemon = process(cluster)
            before = cpu_seconds(daemon)
            calls = [pool.submit(kms.create_key, KeySpec="RSA_4096", KeyUsage="SIGN_VERIFY") for _ in range(8)]
            wait_until(lambda: cpu_seconds(daemon) > before + 0.2, lambda: "the searches don't begin")
            cluster.stop()
            errors = [call.exception(LIMIT) for call in calls]
            codes = {error.response["Error"]["Code"] for error in errors if isinstance(error, ClientError)}
            self.assertEqual(codes, {"DependencyTimeoutException"})
            cluster.start()
            self.assertEqual(len(kms.list_keys()["Keys"]), 1 + errors.count(None))


class Prepared(unittest.TestCase):
    """These need two cores without a CPU quota, and one of them idle for some seconds."""

    def test_keys_are_prepared_only_after_a_request_and_are_usable(self):
        with Daemon(profile="standard") as cluster:
            daemon = process(cluster)
            os.environ["STRONGROOM_CONFIG"] = str(cluster.config)
            token = pkcs11.lib(str(BIN / "libstrongroom_pkcs11.so")).get_slots()[0].get_token()
            with token.open(rw=True, user_pin=PIN) as session:
                session.generate_key(pkcs11.KeyType.AES, 256)
                self.assertEqual(worker_policies(daemon), [])

                seen_policies = set()

                def has_workers():
                    policies = worker_policies(daemon)
                    seen_policies.update(policies)
                    return bool(policies)

                def next_key_is_ready():
                    begun = time.monotonic()
                    public, private = session.generate_keypair(pkcs11.KeyType.RSA, 4096)
                    # Confirming one prime takes longer than this.
                    is_ready = time.monotonic() - begun < 0.015
                    wait_until(has_workers, lambda: "no worker begins")
                    self.assertTrue(public.verify(b"data", private.sign(b"data")))
                    wait_until(lambda: is_ready or not has_workers(), lambda: "the workers don't end")
                    return is_ready

                wait_until(next_key_is_ready, lambda: "no key was prepared")
                # A worker with a lower priority can hold the allocator's lock for seconds, which blocks requests.
                self.assertEqual(seen_policies, {os.sched_getscheduler(int(daemon.name))})

                wait_until(lambda: not has_workers(), lambda: "the workers don't end")
                with cluster.plan('[[fault]]\nfunction = "C_GenerateKeyPair"\nreturn = "CKR_DEVICE_MEMORY"'):
                    self.assertRaises(pkcs11.DeviceMemory, session.generate_keypair, pkcs11.KeyType.RSA, 4096)

    def test_daemon_with_secure_hashes_prepares_nothing(self):
        with Daemon(profile="standard", secure_hashes=True) as cluster:
            generate(cluster, 4096)
            self.assertEqual(worker_policies(process(cluster)), [])

    def test_daemon_with_one_core_prepares_nothing(self):
        cores = os.sched_getaffinity(0)
        os.sched_setaffinity(0, {min(cores)})
        self.addCleanup(os.sched_setaffinity, 0, cores)
        with Daemon(profile="standard") as cluster:
            generate(cluster, 4096)
            self.assertEqual(worker_policies(process(cluster)), [])


if __name__ == "__main__":
    main()
