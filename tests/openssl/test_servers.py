"""Apache, HAProxy and stunnel with reference PEMs."""

import contextlib
import os
import signal
import socket
from pathlib import Path

from cluster import LIMIT
from load import PAGE, Load
from servers import WORKER_GROUP, WORKER_USER, Case, Server, main_as_root, network_configuration, program

APACHE_MODULES = Path("/usr/lib/apache2/modules")


class Apache(Server):
    """Apache in the background, with two processes of the module `mpm`."""

    def __init__(self, cluster, setup, sites, mpm="event", **changes):
        super().__init__(cluster, sites, cluster.environment(None if setup == "engine" else setup, **changes))
        (self.folder / "page").write_text(PAGE)
        modules = [f"mpm_{mpm}", "authz_core", "alias", "ssl"]
        lines = [f"LoadModule {name}_module {APACHE_MODULES}/mod_{name}.so" for name in modules]
        lines += ["SSLCryptoDevice cloudhsm"] if setup == "engine" else []
        lines += ["ServerName localhost", f"User {WORKER_USER}", f"Group {WORKER_GROUP}", "StartServers 2"]
        lines += [f"PidFile {self.pid_file}", f"ErrorLog {self.log_file}", f"DefaultRuntimeDir {self.folder}"]
        lines += [f"AliasMatch ^/$ {self.folder}/page", "SSLCipherSuite HIGH"]
        for key, port in self.ports.items():
            lines += [f"Listen 127.0.0.1:{port}", f"<VirtualHost 127.0.0.1:{port}>", "SSLEngine on"]
            lines += [f"SSLCertificateFile {key.certificate}", f"SSLCertificateKeyFile {key.path}", "</VirtualHost>"]
        self.line = [program("apache2"), "-d", self.folder, "-f", cluster.file("\n".join(lines))]

    def is_ready(self):
        return "resuming normal operations" in self.log() and super().is_ready()

    def reload(self):
        self.replace_workers(signal.SIGUSR1)


class HaProxy(Server):
    """HAProxy as its service runs it: a master in the foreground, and a worker with two threads."""

    quit = signal.SIGUSR1

    def __init__(self, cluster, setup, sites, chroot=False, **changes):
        # Debian's build has no `ssl-engine`, so openssl.cnf loads the engine.
        super().__init__(cluster, sites, cluster.environment(None if setup == "provider" else setup, **changes))
        lines = ["global", f"user {WORKER_USER}", f"group {WORKER_GROUP}", "nbthread 2", "maxconn 100"]
        lines += ["ssl-provider cloudhsm"] if setup == "provider" else []
        lines += [f"chroot {self.folder}"] if chroot else []
        lines += ["frontend sites", "mode http", "timeout client 60s"]
        lines += [f"http-request return content-type text/plain string {PAGE}"]
        for key, port in self.ports.items():
            combined = cluster.file(key.certificate.read_bytes() + key.path.read_bytes())
            lines += [f"bind 127.0.0.1:{port} ssl crt {combined}"]
        self.socket = self.folder / "master"
        self.line = [program("haproxy"), "-W", "-S", self.socket, "-p", self.pid_file]
        self.line += ["-f", cluster.file("\n".join([*lines, ""]))]
        self.reloads = 0

    def is_ready(self):
        # The master writes this line before it installs its signal handlers, and answers on its socket after that.
        if self.log().count("Loading success") > self.reloads:
            with contextlib.suppress(ConnectionError, FileNotFoundError), socket.socket(socket.AF_UNIX) as master:
                master.settimeout(LIMIT)
                master.connect(str(self.socket))
                master.sendall(b"show proc\n")
                return bool(master.recv(1))
        return False

    def reload(self):
        self.reloads += 1
        self.replace_workers(signal.SIGUSR2)


class Stunnel(Server):
    """stunnel, whose threads have stacks of 64 KiB. In the background they are those of a forked child."""

    def __init__(self, cluster, setup, sites, foreground=False):
        super().__init__(cluster, sites, cluster.environment(None if setup == "engine" else setup))
        # It removes the file of its process id as the other user.
        self.folder.chmod(0o777)
        lines = ["engine = cloudhsm", "engineDefault = ALL"] if setup == "engine" else []
        lines += [f"foreground = {'quiet' if foreground else 'no'}", f"pid = {self.pid_file}", "syslog = no"]
        lines += [f"output = {self.log_file}", f"setuid = {WORKER_USER}", f"setgid = {WORKER_GROUP}"]
        self.log_file.chmod(0o666)
        answer = cluster.file(f"head -n 3 >/dev/null; printf 'HTTP/1.0 200 OK\\r\\n\\r\\n{PAGE}'")
        for key, port in self.ports.items():
            lines += [f"[site-{port}]", f"accept = 127.0.0.1:{port}", "exec = /bin/sh", f"execArgs = sh {answer}"]
            lines += [f"cert = {key.certificate}", f"key = {key.path}", "ciphers = HIGH:!aNULL:!DH"]
        self.line = [program("stunnel4"), cluster.file("\n".join([*lines, ""]))]

    def is_ready(self):
        return "Configuration successful" in self.log()

    def reload(self):
        before = self.log().count("Configuration successful")
        os.kill(self.master(), signal.SIGHUP)
        self.wait_until(lambda: self.log().count("Configuration successful") > before, "it has reloaded")


class Servers(Case):
    options = ("--listen",)

    def test_apache_serves_and_loses_no_request_in_a_graceful_restart(self):
        for setup, mpm in (("engine", "event"), ("engine", "prefork"), ("provider-last", "event")):
            with self.subTest(setup, mpm=mpm), Apache(self.cluster, setup, self.sites, mpm) as apache:
                apache.check_sites()
                self.check_reload_under_load(apache)

    def test_apache_does_not_start_without_the_pin(self):
        apache = Apache(self.cluster, "engine", [self.ec], CLOUDHSM_PIN=None)
        self.assertIn("CLOUDHSM_PIN isn't set", apache.refusal())

    def test_haproxy_serves_and_loses_no_request_in_a_reload(self):
        for setup in ("provider", "engine"):
            with self.subTest(setup), HaProxy(self.cluster, setup, self.sites) as haproxy:
                haproxy.check_sites()
                self.check_reload_under_load(haproxy)

    def test_haproxy_in_a_chroot_reaches_the_nodes_over_tcp(self):
        config = network_configuration(self.cluster)
        with HaProxy(self.cluster, "provider", [self.rsa, self.ec], chroot=True, STRONGROOM_CONFIG=config) as haproxy:
            haproxy.check_sites()
            self.check_reload_under_load(haproxy)

    def test_haproxy_names_the_missing_pin_and_sends_no_wrong_signature(self):
        words, sites = "CLOUDHSM_PIN isn't set", [self.rsa, self.ec]
        self.assertIn(words, HaProxy(self.cluster, "provider", sites, CLOUDHSM_PIN=None).refusal())
        # By default a program goes on if an engine of openssl.cnf fails.
        with HaProxy(self.cluster, "engine", sites, CLOUDHSM_PIN=None) as haproxy:
            haproxy.check_handshakes_fail(sites, words)

    def test_stunnel_serves_in_the_foreground_and_as_a_daemon_also_after_a_reload(self):
        for setup, foreground in (("engine", True), ("engine", False), ("provider-last", False)):
            stunnel = Stunnel(self.cluster, setup, self.sites, foreground)
            with self.subTest(setup, foreground=foreground), stunnel:
                stunnel.check_sites()
                stunnel.reload()
                stunnel.check_sites()

    def check_reload_under_load(self, server):
        before = self.cluster.count()
        with Load(self.cluster, [server.ports[self.rsa], server.ports[self.ec]] * 2) as load:
            load.go_on()
            server.reload()
            load.go_on()
        self.assertEqual(self.cluster.count() - before, len(load.answered))


if __name__ == "__main__":
    main_as_root()
