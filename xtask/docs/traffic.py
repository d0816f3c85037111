"""The application in the picture of the console: it signs and encrypts until it's terminated.

`pictures.py` runs it with `strongroom run`. It prints the data directory of the cluster when its keys exist.
"""

import contextlib
import os
import random
import time

import pkcs11


def main() -> None:
    token = pkcs11.lib(os.environ["PKCS11_MODULE"]).get_token(token_label=os.environ["PKCS11_TOKEN_LABEL"])
    with token.open(rw=True, user_pin=os.environ["PKCS11_PIN"]) as session:
        _, receipts = session.generate_keypair(pkcs11.KeyType.RSA, 2048, label="receipts", store=True)
        cards = session.generate_key(pkcs11.KeyType.AES, 256, label="cards", store=True)
        print(os.environ["STRONGROOM_HOME"], flush=True)
        while True:
            # The failed calls are what the picture is about.
            with contextlib.suppress(pkcs11.DeviceError):
                cards.encrypt(os.urandom(16), mechanism_param=os.urandom(16))
                receipts.sign(os.urandom(64))
            time.sleep(random.expovariate(60))


if __name__ == "__main__":
    main()
