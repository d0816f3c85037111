"""When a daemon prepares RSA keys, and how its search for primes ends."""

import contextlib
import os
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pkcs11

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import BIN, LIMIT, PIN, Daemon, main, wait_until


def generate(cluster, bits, ok=True):
    line = f"key generate-asymmetric-pair rsa --public-label a --private-label b --modulus-size-bits {bits}"
    return cluster.strongroom(*line.split(), "--public-exponent", 65537, ok=ok)


def process(cluster):
    return Path("/proc", str(cluster.strongroom("status")["pid"]))


def idle_threads(daemon):
    """Returns the number of a daemon's threads with idle priority."""
    count = 0
    for thread in (daemon / "task").iterdir():
        with contextlib.suppress(ProcessLookupError):
            count += os.sched_getscheduler(int(thread.name)) == os.SCHED_IDLE
    return count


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


class Prepared(unittest.TestCase):
    """These need two cores without a CPU quota, and one of them idle for some seconds."""

    def test_keys_are_prepared_only_after_a_request_and_are_usable(self):
        with Daemon(profile="standard") as cluster:
            daemon = process(cluster)
            os.environ["STRONGROOM_CONFIG"] = str(cluster.config)
            token = pkcs11.lib(str(BIN / "libstrongroom_pkcs11.so")).get_slots()[0].get_token()
            with token.open(rw=True, user_pin=PIN) as session:
                session.generate_key(pkcs11.KeyType.AES, 256)
                self.assertEqual(idle_threads(daemon), 0)

                def next_key_is_ready():
                    begun = time.monotonic()
                    public, private = session.generate_keypair(pkcs11.KeyType.RSA, 4096)
                    # Confirming one prime takes longer than this.
                    is_ready = time.monotonic() - begun < 0.015
                    wait_until(lambda: idle_threads(daemon), lambda: "no worker begins")
                    self.assertTrue(public.verify(b"data", private.sign(b"data")))
                    wait_until(lambda: is_ready or not idle_threads(daemon), lambda: "the workers don't end")
                    return is_ready

                wait_until(next_key_is_ready, lambda: "no key was prepared")

    def test_daemon_with_secure_hashes_prepares_nothing(self):
        with Daemon(profile="standard", secure_hashes=True) as cluster:
            generate(cluster, 4096)
            self.assertEqual(idle_threads(process(cluster)), 0)

    def test_daemon_with_one_core_prepares_nothing(self):
        cores = os.sched_getaffinity(0)
        os.sched_setaffinity(0, {min(cores)})
        self.addCleanup(os.sched_setaffinity, 0, cores)
        with Daemon(profile="standard") as cluster:
            generate(cluster, 4096)
            self.assertEqual(idle_threads(process(cluster)), 0)


if __name__ == "__main__":
    main()
