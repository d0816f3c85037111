"""A token that a released build wrote in SoftHSM's place. Users commit such tokens as fixtures."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "softhsm"))
import project

ARCHIVE = Path(__file__).resolve().with_name("token-log-1") / "token.tar.gz"


class Token(project.Project):
    def test_released_token_is_whole_and_takes_changes(self):
        self.sh(f"tar --no-same-owner -xzf {ARCHIVE}")
        self.assertEqual(self.keys(), ["01", "02"])
        self.sh("""
            user a --sign -m SHA256-RSA-PKCS --id 02 -i message -o now && cmp now rsa.sig
            user a --sign -m ECDSA --id 01 -f openssl -i message -o now
            openssl pkeyutl -verify -pubin -keyform DER -inkey ec.der -in message -sigfile now
            user a --decrypt -m AES-ECB --id 03 -i aes.bin -o now && cmp now message
            user a --read-object --type data --label note -o now && cmp now message
            keygen a 05
        """)

        self.stop_daemons()
        self.assertEqual(self.keys(), ["01", "02", "05"])


if __name__ == "__main__":
    project.main()
