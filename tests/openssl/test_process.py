"""The library is a good guest in a process: few symbols, no libraries of its own, threads, forks and a clean end."""

import re
import sys
from pathlib import Path

import keys
from cluster import DEBIAN, LIBRARY, V1_1_1, V3_5, V4_0, Case, main
from ways import MESSAGE, Way, at_this_level, verify

# What threads_and_forks.py signs with each key: in 16 threads, in 3 children, and in the parent.
SIGNATURES = 16 * 5 + 3 + 2


class Process(Case):
    def test_the_library_exports_only_what_openssl_asks_for(self):
        symbols = self.cluster.run("nm", "--dynamic", "--defined-only", "--format=just-symbols", LIBRARY).stdout
        self.assertEqual(set(symbols.decode().split()), {"OSSL_provider_init", "bind_engine", "v_check"})

    def test_the_library_needs_only_libc(self):
        needed = re.findall(r"\(NEEDED\).*\[(.*)\]", self.cluster.run("readelf", "--dynamic", LIBRARY).stdout.decode())
        # The loader is a part of libc.
        self.assertEqual([name for name in needed if not name.startswith("ld-linux")], ["libc.so.6"])

    def test_threads_and_children_sign_with_one_login_and_end_cleanly(self):
        pair = [keys.generate(self.cluster), keys.generate(self.cluster, "secp256r1")]
        ways = [Way(V1_1_1, "engine"), Way(DEBIAN, "engine"), Way(DEBIAN, "provider-last")]
        ways += [Way(V3_5, "both"), Way(V4_0, "provider-first")]
        program = [sys.executable, "-IS", Path(__file__).resolve().with_name("threads_and_forks.py")]
        for way in at_this_level(*ways):
            with self.subTest(way=way), self.cluster.expect(sign=2 * SIGNATURES, login=1):
                line = [*program, way.version.libcrypto, MESSAGE.decode(), *(key.path for key in pair)]
                ended = self.cluster.run(*line, env=way.environment(self.cluster))
                self.assertEqual(ended.stderr, "")
                lines = ended.stdout.decode().splitlines()
                self.assertEqual(len(lines), 2 * SIGNATURES)
                for number, signature in map(str.split, lines):
                    verify(pair[int(number)], bytes.fromhex(signature))


if __name__ == "__main__":
    main()
