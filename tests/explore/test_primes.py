"""RSA keys of parallel clusters, and of the copies that `explore` makes, have nothing in common."""

import math
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from sandbox import BIN, LIMIT, Case, main

KEYS = 2000
# The pauses let the daemon prepare keys. The last ones are still there when the set-up ends.
PROGRAM = f"""#!{sys.executable}
import os, pkcs11, time
token = pkcs11.lib(os.environ["PKCS11_MODULE"]).get_slots()[0].get_token()
with token.open(rw=True, user_pin=os.environ["PKCS11_PIN"]) as session:
    for _ in range({KEYS // 20}):
        public, _ = session.generate_keypair(pkcs11.KeyType.RSA, 1024)
        with open(os.environ["ROOT"] + "/moduli", "a") as moduli:
            print(public[pkcs11.Attribute.MODULUS].hex(), file=moduli)
        time.sleep(0.04)
    session.generate_random(64)
"""


class Primes(Case):
    def test_keys_of_parallel_clusters_and_copies_share_no_prime(self):
        program = self.box.work / "keys"
        program.write_text(PROGRAM)
        program.chmod(0o755)
        options = ["--quick", "--jobs", "2", "--calls", "C_GenerateRandom", "--failures", "error"]
        self.explore(*options, "--setup", program, "--", program)
        copies = len(self.box.lines("moduli")) // (KEYS // 20)
        self.assertGreaterEqual(copies, 5)

        def run(_):
            subprocess.run([BIN / "strongroom", "run", program], env=self.box.environment, timeout=LIMIT, check=True)

        with ThreadPoolExecutor(3) as pool:
            list(pool.map(run, range(max(20 - copies, 6))))
        moduli = [int(line, 16) for line in self.box.lines("moduli")]
        self.assertGreaterEqual(len(moduli), KEYS)
        product = 1
        for modulus in moduli:
            self.assertEqual((modulus.bit_length(), math.gcd(modulus, product)), (1024, 1))
            product *= modulus


if __name__ == "__main__":
    main()
