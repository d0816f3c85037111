"""Signs documents with a key in an HSM: `python signer.py FILE...` writes FILE.sig.

PKCS11_MODULE names the HSM's PKCS#11 module, PKCS11_TOKEN_LABEL the token, and PKCS11_PIN the PIN.
"""

import os
import sys
from contextlib import ExitStack
from pathlib import Path

import pkcs11

LABEL = "documents"


class Signer:
    """An open session with the key for documents. The first one creates the key."""

    def __init__(self):
        module = pkcs11.lib(os.environ["PKCS11_MODULE"])
        with ExitStack() as cleanup:
            # This ends the login even if the HSM fails. Otherwise the next Signer couldn't log in.
            cleanup.callback(module.finalize)
            token = module.get_token(token_label=os.environ["PKCS11_TOKEN_LABEL"])
            self.session = cleanup.enter_context(token.open(rw=True, user_pin=os.environ["PKCS11_PIN"]))
            try:
                self.private = self._key(pkcs11.ObjectClass.PRIVATE_KEY)
                self.public = self._key(pkcs11.ObjectClass.PUBLIC_KEY)
            except pkcs11.NoSuchKey:
                pair = self.session.generate_keypair(pkcs11.KeyType.RSA, 2048, label=LABEL, store=True)
                self.public, self.private = pair
            self._cleanup = cleanup.pop_all()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._cleanup.close()

    def sign(self, document):
        return self.private.sign(document, mechanism=pkcs11.Mechanism.SHA256_RSA_PKCS)

    def is_valid(self, document, signature):
        return self.public.verify(document, signature, mechanism=pkcs11.Mechanism.SHA256_RSA_PKCS)

    def _key(self, kind):
        return self.session.get_key(label=LABEL, object_class=kind)


def main(names):
    with Signer() as signer:
        for name in names:
            document = Path(name)
            document.with_name(document.name + ".sig").write_bytes(signer.sign(document.read_bytes()))


if __name__ == "__main__":
    main(sys.argv[1:])
