"""NGINX with reference PEMs: a master that is root, and two workers of another user."""

import json
import os
import shutil
import signal

import keys
from cluster import BIN, LIBRARY, PASSWORD, PROVIDERS, USER, Cluster
from load import PAGE, Load
from servers import (
    WORKER_GROUP,
    WORKER_USER,
    Case,
    Server,
    children,
    impatient_configuration,
    main_as_root,
    network_configuration,
    program,
)

BOTH = ["engine", "provider-last"]
# A new binary gets only the variables that `env` lines name. An installed library needs only the first two.
VARIABLES = ["CLOUDHSM_PIN", "OPENSSL_CONF", "OPENSSL_ENGINES", "OPENSSL_MODULES", "STRONGROOM_CONFIG"]


class Nginx(Server):
    """NGINX in the background: only there can a new binary take over. `changes` change its environment."""

    quit = signal.SIGQUIT

    def __init__(self, cluster, setup, sites, variables=VARIABLES, **changes):
        super().__init__(cluster, sites, cluster.environment(None if setup == "engine" else setup, **changes))
        lines = ["ssl_engine cloudhsm;"] if setup == "engine" else []
        lines += [f"env {name};" for name in variables]
        lines += [f"user {WORKER_USER} {WORKER_GROUP};", "worker_processes 2;", f"pid {self.pid_file};"]
        lines += [f"error_log {self.log_file} notice;", "events { }", "http {", "access_log off;"]
        lines += [f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")]
        lines += ["ssl_protocols TLSv1.2 TLSv1.3;"]
        for key, port in self.ports.items():
            lines += ["server {", f"listen 127.0.0.1:{port} ssl;", f"return 200 {PAGE};"]
            lines += [f"ssl_certificate {key.certificate};", f"ssl_certificate_key {key.path};", "}"]
        configuration = cluster.file("\n".join([*lines, "}"]))
        self.line = [program("nginx"), "-p", self.folder, "-e", self.log_file, "-c", configuration]

    def is_ready(self):
        return len(self.workers()) == 2

    def reload(self):
        self.replace_workers(signal.SIGHUP)

    def upgrade(self):
        """Lets a new binary take over, and ends the old one."""
        old = self.master()
        os.kill(old, signal.SIGUSR2)
        self.wait_until(lambda: self.master() in children(old) and self.is_ready(), "the new master has workers")
        self.end(old)

    def kill_workers(self):
        """Makes the master fork new workers without reading its configuration again."""
        old = self.workers()
        for worker in old:
            os.kill(worker, signal.SIGKILL)
        self.wait_until(lambda: self.workers().isdisjoint(old) and self.is_ready(), "all workers are new")


class Serving(Case):
    # Under `cloudhsm`, two nodes must remain when one is lost.
    nodes = 3
    options = ("--listen",)

    def test_the_nodes_work_once_for_each_handshake_with_their_keys_and_software_keys_work_beside_them(self):
        for setup in ["engine", *PROVIDERS]:
            with self.subTest(setup), Nginx(self.cluster, setup, self.sites) as nginx:
                nginx.check_sites()

    def test_no_request_fails_during_reloads_a_new_binary_and_the_loss_of_a_node(self):
        for node, setup in enumerate(BOTH):
            with self.subTest(setup), Nginx(self.cluster, setup, [self.rsa, self.ec]) as nginx:
                ports, before = [*nginx.ports.values()] * 2, self.cluster.count()
                with Load(self.cluster, ports) as load:
                    load.go_on()
                    for event in (nginx.reload, nginx.upgrade, nginx.reload):
                        event()
                        load.go_on()
                self.assertEqual(self.cluster.count() - before, len(load.answered))

                with Load(self.cluster, ports) as load:
                    load.go_on()
                    self.cluster.stop_node(node)
                    try:
                        load.go_on()
                        nginx.reload()
                        load.go_on()
                    finally:
                        self.cluster.start_node(node)
                    load.go_on()

    def test_requests_fail_while_the_cluster_is_away_and_work_without_a_reload_when_it_is_back(self):
        config = impatient_configuration(self.cluster)
        for setup in BOTH:
            with self.subTest(setup), Nginx(self.cluster, setup, self.sites, STRONGROOM_CONFIG=config) as nginx:
                nginx.check_sites()
                workers = nginx.workers()
                self.cluster.stop()
                try:
                    nginx.check_handshakes_fail([self.rsa, self.ec], "can be reached")
                    nginx.get(self.software[0])
                    late = Nginx(self.cluster, setup, [self.ec], STRONGROOM_CONFIG=config)
                    self.assertIn("can be reached", late.refusal())
                finally:
                    self.cluster.start()
                nginx.check_sites()
                self.assertEqual(nginx.workers(), workers)

    def test_old_and_new_workers_log_in_again_when_the_login_has_ended_also_without_env_lines(self):
        for setup in BOTH:
            with self.subTest(setup), Nginx(self.cluster, setup, [self.rsa, self.ec], variables=[]) as nginx:
                nginx.check_sites()
                before = self.cluster.count("login")
                # Logins expire after 30 days.
                with self.cluster.plan('[[fault]]\nclock = "+31d"'):
                    nginx.check_sites()
                    self.assertGreater(self.cluster.count("login"), before)
                    for event in (nginx.kill_workers, nginx.reload):
                        event()
                        nginx.check_sites()

    def test_workers_do_not_lock_the_user_whose_password_was_changed(self):
        # Only this profile lets an officer change the password of a user who is logged in.
        with Cluster("--officer-password", "officer-secret", profile="standard", secure_hashes=True) as cluster:
            key = keys.generate(cluster, "secp256r1")
            for setup in BOTH:
                with self.subTest(setup), Nginx(cluster, setup, [key]) as nginx:
                    nginx.get(key)
                    before = refused_logins(cluster)
                    change_password(cluster, "another-password")
                    try:
                        for _ in range(4):
                            nginx.check_handshakes_fail([key] * 3, "the cluster rejects the PIN in CLOUDHSM_PIN")
                            nginx.kill_workers()
                        self.assertEqual(refused_logins(cluster) - before, 1)
                    finally:
                        change_password(cluster, PASSWORD)

    def test_nothing_is_signed_once_the_key_is_deleted(self):
        for setup in BOTH:
            sites = [keys.import_key(key) for key in self.software]
            with self.subTest(setup), Nginx(self.cluster, setup, sites) as nginx:
                nginx.check_sites()
                for key in sites:
                    key.delete()
                with self.cluster.expect(sign=0):
                    nginx.check_handshakes_fail(sites * 2, "has no private key for the reference PEM")

    def test_workers_need_no_rights_on_the_configuration(self):
        config = network_configuration(self.cluster)
        for setup in BOTH:
            with self.subTest(setup), Nginx(self.cluster, setup, [self.ec], STRONGROOM_CONFIG=config) as nginx:
                nginx.check_sites()

    def test_the_log_names_the_socket_that_workers_cannot_reach(self):
        config = impatient_configuration(self.cluster)
        sockets = self.cluster.home / "s"
        self.addCleanup(sockets.chmod, sockets.stat().st_mode)
        sockets.chmod(0o700)
        for setup in BOTH:
            with self.subTest(setup), Nginx(self.cluster, setup, [self.ec], STRONGROOM_CONFIG=config) as nginx:
                nginx.check_handshakes_fail([self.ec], f"{sockets}/")
                self.assertIn("permission denied", nginx.log())

    def test_workers_of_another_user_appear_in_the_recording(self):
        recording = self.cluster.file()
        with Nginx(self.cluster, "engine", [self.ec], STRONGROOM_TRACE=recording) as nginx:
            nginx.get(self.ec)
            calls = map(json.loads, recording.read_text().splitlines())
            signers = {call["process"] for call in calls if call["function"] == "C_Sign"}
            self.assertEqual(len(signers & nginx.workers()), 1, signers)

    def test_nginx_names_the_configuration_that_its_user_cannot_read(self):
        config = network_configuration(self.cluster)
        # That user may be unable to reach the folder of the build.
        modules = self.cluster.file()
        modules.mkdir()
        shutil.copy(LIBRARY, modules / "cloudhsm.so")
        changes = {"STRONGROOM_CONFIG": config, "OPENSSL_ENGINES": modules, "OPENSSL_MODULES": modules}
        for setup in BOTH:
            with self.subTest(setup):
                nginx = Nginx(self.cluster, setup, [self.ec], **changes)
                for path in (nginx.folder, nginx.log_file):
                    shutil.chown(path, WORKER_USER)
                user = ["--reuid", WORKER_USER, "--regid", WORKER_GROUP, "--clear-groups"]
                nginx.line = [program("setpriv"), *user, *nginx.line]
                self.assertIn(f"can't read {config}", nginx.refusal())

    def test_nginx_does_not_start_with_a_missing_or_wrong_pin(self):
        wrong = f"{USER}:{PASSWORD}2"
        for setup in BOTH:
            for pin, words in ((None, "CLOUDHSM_PIN isn't set"), (wrong, "rejects the PIN in CLOUDHSM_PIN")):
                with self.subTest(setup, words=words):
                    before = refused_logins(self.cluster)
                    self.assertIn(words, Nginx(self.cluster, setup, self.sites, CLOUDHSM_PIN=pin).refusal())
                    self.assertEqual(refused_logins(self.cluster) - before, int(pin is not None))

    def test_a_key_that_the_cluster_lacks_stops_the_start_with_the_provider_and_handshakes_with_the_engine(self):
        words = "has no private key for the reference PEM"
        for other, software in zip((self.rsa, self.ec), self.software):
            # The file's handle is that of another key.
            key = keys.Key(self.cluster, software.kind, software.public_path.read_bytes(), other.handle)
            with self.subTest(key):
                said = Nginx(self.cluster, "provider-last", [key]).refusal()
                self.assertIn(words, said)
                self.assertIn(f'"{key.path}"', said)
                with Nginx(self.cluster, "engine", [key]) as nginx:
                    nginx.check_handshakes_fail([key], words)

    def test_nginx_names_a_key_file_that_is_cut_short(self):
        for setup, whole in zip(BOTH, (self.rsa, self.ec)):
            key = keys.Key(self.cluster, whole.kind, whole.public_path.read_bytes(), whole.handle)
            lines = key.path.read_text().splitlines(keepends=True)
            for kept in (lines[:-2], [*lines[:-2], lines[-1]]):
                with self.subTest(setup, lines=len(kept)):
                    key.path.write_text("".join(kept))
                    self.assertIn(f'"{key.path}"', Nginx(self.cluster, setup, [key]).refusal())


def change_password(cluster, password):
    officer = {"STRONGROOM_HOME": str(cluster.home), "CLOUDHSM_ROLE": "admin", "CLOUDHSM_PIN": "admin:officer-secret"}
    line = ["user", "change-password", "--username", USER, "--role", "crypto-user", "--password", "-"]
    cluster.run(BIN / "strongroom", *line, env=cluster.plain | officer, stdin=password.encode())


def refused_logins(cluster):
    """Returns how many logins the audit logs of the nodes show as refused."""
    shown = cluster.run(BIN / "strongroom", "--home", cluster.home, "audit", "show", "--format", "json")
    records = map(json.loads, shown.stdout.splitlines())
    return sum(record["opcode"].startswith("CN_LOGIN") and "SUCCESS" not in record["response"] for record in records)


if __name__ == "__main__":
    main_as_root()
