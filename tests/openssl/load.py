"""Requests to servers, by an OpenSSL without the library. Each has a full handshake, whose signature it checks."""

import socket
import ssl
import threading

import keys
from cluster import LIMIT, wait_until

PAGE = "hello"
TLS13, TLS12, RSA_KEY_EXCHANGE = "TLS 1.3", "TLS 1.2", "TLS 1.2 with RSA key exchange"
# So many answers follow each event under load.
ANSWERS = 40


class Client:
    """A client that trusts only the CA of the tests."""

    def __init__(self, cluster, protocol=TLS13):
        self.context = ssl.create_default_context(cafile=keys.authority(cluster))
        version = ssl.TLSVersion.TLSv1_3 if protocol == TLS13 else ssl.TLSVersion.TLSv1_2
        self.context.minimum_version = self.context.maximum_version = version
        self.context.set_ciphers("AES128-GCM-SHA256" if protocol == RSA_KEY_EXCHANGE else "ECDHE+AESGCM")

    def get(self, port):
        """Requests the page. Raises `OSError` if the handshake or the request fails."""
        with (
            socket.create_connection(("127.0.0.1", port), LIMIT) as connection,
            self.context.wrap_socket(connection, server_hostname="localhost") as tls,
            tls.makefile("rb") as stream,
        ):
            tls.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            tls.sendall(b"GET / HTTP/1.0\r\nHost: localhost\r\n\r\n")
            answer = stream.read().decode()
        if " 200 " not in answer or not answer.endswith(PAGE):
            raise OSError(f"the answer is {answer!r}")


class Load:
    """One thread for each port, which makes requests during a block. The block fails if a request does."""

    def __init__(self, cluster, ports):
        self.answered, self.failures, self.ended = [], [], threading.Event()
        self.threads = [threading.Thread(target=self.request, args=(Client(cluster), port)) for port in ports]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        for thread in self.threads:
            thread.join()
        assert not self.failures, f"after {len(self.answered)} answers, requests failed: {self.failures}"

    def go_on(self):
        """Waits for further answers."""
        goal = len(self.answered) + ANSWERS
        wait_until(lambda: self.failures or len(self.answered) >= goal, lambda: "the server is too slow")
        assert not self.failures

    def request(self, client, port):
        while not self.ended.is_set() and not self.failures:
            try:
                client.get(port)
                self.answered.append(port)
            except OSError as error:
                self.failures.append(error)
