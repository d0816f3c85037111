"""What the servers in Python share. A connection is a request, and its answer is the line `ok` or `failed`."""

import contextlib
import os
import socket


def serve(handle):
    with socket.create_server(("127.0.0.1", int(os.environ["STRONGROOM_PORT"]))) as listener:
        while True:
            connection, _ = listener.accept()
            with connection, contextlib.suppress(ConnectionError):
                connection.sendall(b"ok\n" if handle() else b"failed\n")
