"""A server signs requests, and a client in another process sends eight. The exit code says whether all were signed.

After an error the server refuses that request, and connects to the HSM again for the next. The mistake: it keeps its session.
"""

import contextlib
import os
import socket
import sys
import time

from hsm import MISTAKEN, library, open_session
from pkcs11 import Mechanism, ObjectClass, PKCS11Error

ADDRESS = ("127.0.0.1", int(os.environ["STRONGROOM_PORT"]))
REQUESTS = 8


def serve(listener):
    key = None
    for _ in range(REQUESTS):
        connection, _ = listener.accept()
        with connection:
            request = connection.recv(100)
            try:
                if key is None:
                    library().initialize()
                    key = open_session().get_key(ObjectClass.PRIVATE_KEY, label="signing")
                connection.sendall(key.sign(request, mechanism=Mechanism.ECDSA_SHA256))
            except PKCS11Error as error:
                print(f"server: {error!r}", file=sys.stderr)
                if not MISTAKEN:
                    key = None
                    with contextlib.suppress(PKCS11Error):
                        library().finalize()


def ask(number):
    with socket.create_connection(ADDRESS) as connection:
        connection.sendall(b"request %d" % number)
        signature = connection.recv(100)
    print(f"request {number} to port {ADDRESS[1]}: {signature.hex() or 'refused'}")
    time.sleep(0.01)
    return bool(signature)


with socket.create_server(ADDRESS) as listener:
    server = os.fork()
    if server == 0:
        serve(listener)
        sys.exit()
answers = [ask(number) for number in range(REQUESTS)]
_, status = os.waitpid(server, 0)
sys.exit(0 if all(answers) and status == 0 else 1)
