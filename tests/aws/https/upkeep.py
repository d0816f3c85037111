"""HTTPS keeps working while years pass, keys change, backups are restored and clients misbehave."""

import contextlib
import shutil
import ssl
import time
import unittest
from pathlib import Path

from common import Service, main, strict
from cryptography.hazmat.primitives.serialization import Encoding


class Upkeep(unittest.TestCase):
    def setUp(self):
        self.service = self.enterContext(Service())
        # It keeps trusting the first CA, whatever happens to the file.
        self.context = strict(self.service.ca)

    def assert_trusted(self, service=None):
        found = (service or self.service).certificate(context=self.context)
        self.assertIn("CN=Strongroom AWS APIs", found.subject.rfc4514_string())

    def assert_closed(self, connection):
        """Fails with a timeout unless the server closes the connection, after at most a TLS alert."""
        with contextlib.suppress(ConnectionError), connection.makefile("rb") as stream:
            self.assertIn(stream.read()[:1], [b"", b"\x15"])

    def restart_with_clock(self, **variables):
        [library] = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
        usual = self.service.plain
        self.service.plain = usual | {"LD_PRELOAD": str(library)} | variables
        self.service.restart()
        self.service.plain = usual

    def back_up(self):
        self.service.strongroom("up")
        return self.service.strongroom("backup", "create")["id"]

    def test_running_daemon_renews_the_certificate(self):
        service, clock = self.service, self.service.file("+0d")
        self.restart_with_clock(
            FAKETIME_TIMESTAMP_FILE=str(clock), FAKETIME_NO_CACHE="1", FAKETIME_DONT_FAKE_MONOTONIC="1"
        )
        self.assertEqual(service.certificate(), service.certificate())
        # OpenSSL's command verifies instead, at the daemon's time.
        self.context.check_hostname = False
        self.context.verify_mode = ssl.CERT_NONE
        for days in [45, 15 * 365, 0]:
            service.file(f"+{days}d").replace(clock)
            found = service.file(service.certificate(context=self.context).public_bytes(Encoding.PEM))
            checks = ["-x509_strict", "-purpose", "sslserver", "-attime", int(time.time()) + days * 86400]
            service.run("openssl", "verify", *checks, "-untrusted", service.chain, "-CAfile", service.ca, found)

    def test_ca_outlasts_a_rotation_of_the_root_keys(self):
        self.service.strongroom("up")
        self.service.strongroom("root-keys", "rotate")
        self.assert_trusted()
        self.service.restart()
        self.assert_trusted()

    def test_restore_brings_the_ca_to_another_running_daemon(self):
        safe = self.service.file()
        safe.mkdir(0o700)
        self.service.strongroom("backup", "copy", "--id", self.back_up(), "--to", safe / "image")
        for name in ["root.key", "maker.key"]:
            shutil.copy(self.service.home / name, safe)
        self.service.stop()
        with Service() as other:
            self.assertRaises(ssl.SSLCertVerificationError, self.assert_trusted, other)
            other.strongroom("backup", "restore", "--file", safe / "image", "--keys", safe)
            self.assert_trusted(other)

    def test_damaged_ca_stops_only_https_until_its_restore(self):
        service = self.service
        self.back_up()
        service.ca.with_name("customerCA.key").write_bytes(b"damaged")
        service.restart()
        self.assertRaises((ssl.SSLError, ConnectionError), self.assert_trusted)
        self.assertEqual(service.client("kms", service.endpoint).list_keys()["Keys"], [])
        [trouble] = [found for found in service.strongroom("status")["troubles"] if "CA" in found["text"]]
        service.strongroom(*trouble["cause"].split("`")[1].split()[1:])
        self.assert_trusted()

    def test_damaged_chain_is_not_replaced_and_comes_back(self):
        service, root = self.service, self.service.ca.read_text()
        self.back_up()
        service.chain.write_text("")
        service.restart()
        self.assertEqual(service.ca.read_text(), root)
        service.certificate(context=strict(service.ca.with_name("customerCA.crt")))
        [trouble] = [found for found in service.strongroom("status")["troubles"] if "HTTPS" in found["text"]]
        service.strongroom(*trouble["cause"].split("`")[1].split()[1:])
        self.assert_trusted()

    def test_bad_handshakes_are_closed(self):
        huge_record, huge_hello = b"\x16\x03\x01\xff\xff", b"\x16\x03\x01\x00\x04\x01\xff\xff\xff"
        for start in [huge_record, huge_hello, b"\x16" + bytes(range(256))]:
            with self.subTest(start[:9]), self.service.connect() as connection:
                # After 20 seconds, the server would close any connection.
                connection.settimeout(15)
                connection.sendall(start)
                self.assert_closed(connection)
        self.assert_trusted()

    def test_stalled_handshakes_count_as_connections(self):
        for _ in range(250):
            self.enterContext(self.service.connect()).sendall(b"\x16\x03")

        # It stays open. A busy server could free its slot only after it has refused the next ones.
        served = self.enterContext(self.context.wrap_socket(self.service.connect(), server_hostname="localhost"))
        self.assertIn((("commonName", "Strongroom AWS APIs"),), served.getpeercert()["subject"])

        for _ in range(10):
            self.enterContext(self.service.connect()).sendall(b"\x16\x03")
        self.assertRaises((ssl.SSLError, ConnectionError), self.assert_trusted)

    def test_stalled_handshakes_time_out(self):
        # The daemon's 20 seconds take two.
        self.restart_with_clock(FAKETIME="+0 x10")
        silent, stalled = (self.enterContext(self.service.connect()) for _ in range(2))
        stalled.sendall(b"\x16\x03\x01\x02\x00\x01")
        self.assert_closed(silent)
        self.assert_closed(stalled)


if __name__ == "__main__":
    main()
