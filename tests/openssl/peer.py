"""A client and a server with Python's `ssl`, which know nothing of the library.

peer.py get PORT CERTIFICATE KEY AUTHORITY     requests the page from several threads, with a client certificate
peer.py serve PORT CERTIFICATE KEY PID_FILE    answers each request in a thread of its own, until SIGTERM
"""

import os
import signal
import socket
import socketserver
import ssl
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

REQUESTS, THREADS, LIMIT = 16, 8, 60


class Server(socketserver.ThreadingTCPServer):
    """A server that runs in a thread during a block. It answers with the page."""

    allow_reuse_address = True
    request_queue_size = REQUESTS

    def __init__(self, port, certificate, key, clients=None):
        """With `clients`, the certificate of a CA, it demands a certificate of each client."""
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(certificate, key)
        self.context.set_ciphers("HIGH:!aNULL")
        if clients:
            self.context.load_verify_locations(clients)
            self.context.verify_mode = ssl.CERT_REQUIRED
        self.failures = []
        super().__init__(("127.0.0.1", port), None)

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.02,)).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def finish_request(self, connection, _address):
        connection.settimeout(LIMIT)
        try:
            with self.context.wrap_socket(connection, server_side=True) as tls:
                tls.recv(4096)
                tls.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: 5\r\n\r\nhello")
        except OSError as error:
            self.failures.append(error)


def serve(port, certificate, key, pid_file):
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    with Server(port, certificate, key) as server:
        Path(pid_file).write_text(str(os.getpid()))
        signal.sigwait([signal.SIGTERM])
    assert not server.failures, server.failures


def get(port, certificate, key, authority):
    context = ssl.create_default_context(cafile=authority)
    context.load_cert_chain(certificate, key)

    def request(_number):
        connection = socket.create_connection(("127.0.0.1", port), LIMIT)
        with context.wrap_socket(connection, server_hostname="localhost") as tls:
            tls.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return tls.recv(4096).split()[-1].decode()

    with ThreadPoolExecutor(THREADS) as pool:
        print(*pool.map(request, range(REQUESTS)))


if __name__ == "__main__":
    {"serve": serve, "get": get}[sys.argv[1]](int(sys.argv[2]), *sys.argv[3:])
