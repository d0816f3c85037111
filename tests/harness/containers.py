"""A daemon with the image's configuration, and clients in other namespaces. This needs a network namespace."""

import json
import os
import shutil
import socket
import subprocess
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import BIN, LIMIT, PIN, Daemon, end, main, wait_until

HOST = "192.0.2.5"
# Signs 200 times at the start and after each command of its arguments.
APPLICATION = """
import os, subprocess, sys, pkcs11
with pkcs11.lib(os.environ["MODULE"]).get_token().open(rw=True, user_pin=os.environ["PIN"]) as session:
    key = session.generate_key(pkcs11.KeyType.AES, 256, store=True)
    for command in ["true", *sys.argv[1:]]:
        subprocess.run(command, shell=True, check=True)
        assert len({key.sign(b"letter", mechanism=pkcs11.Mechanism.AES_CMAC) for _ in range(200)}) == 1
"""
# Root without capabilities obeys the modes of files, as another user does.
UNPRIVILEGED = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"]


class Image(Daemon):
    def __init__(self, *options):
        super().__init__("--listen", *options, profile="standard")

    def start(self):
        self.home.mkdir(0o711, exist_ok=True)
        shutil.copy(Path(__file__).parents[2] / "packaging/image.toml", self.home / "config.toml")
        super().start()

    def configure(self, address=HOST):
        config = self.file()
        self.strongroom("configure", "--config", config, "-a", address, "--hsm-ca-cert", self.up["hsm_ca_cert"])
        return config

    def client(self, config, *line, ok=True):
        variables = {"STRONGROOM_CONFIG": str(config), "MODULE": str(BIN / "libstrongroom_pkcs11.so"), "PIN": PIN}
        return self.run(*line, env=self.plain | variables, ok=ok)


class Containers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        assert not Path("/proc/net/route").read_text().splitlines()[1:], "run this with `unshare --net`"
        other = subprocess.Popen(["unshare", "--net", "cat"], stdin=subprocess.PIPE)
        cls.addClassCleanup(end, other)
        namespace = Path(f"/proc/{other.pid}/ns/net")
        wait_until(lambda: namespace.readlink() != Path("/proc/self/ns/net").readlink(), lambda: "no namespace")
        cls.far = ["nsenter", f"--net={namespace}"]
        there = " ".join(cls.far)
        script = f"""
            ip link add hsm type veth peer name app netns {other.pid}
            ip address add {HOST}/24 dev hsm; ip link set hsm up
            {there} sh -ec 'ip address add 192.0.2.6/24 dev app; ip link set app up; ip link set lo up'
        """
        subprocess.run(
            ["sh", "-ec", script], env={"PATH": f"{os.environ['PATH']}:/usr/sbin"}, check=True, timeout=LIMIT
        )

    def fault(self, image, config, *words, ok=True):
        return json.loads(image.client(config, *self.far, "strongroom", "fault", *words, ok=ok).stdout)["data"]

    def test_no_call_fails_when_the_configured_node_stops(self):
        with Image("--remote-faults") as image:
            steps = [f"strongroom fault node {step}" for step in ("stop 0", "start 0", "stop 1")]
            image.client(image.configure(), *self.far, sys.executable, "-c", APPLICATION, *steps)
            self.assertEqual(
                [node["state"] for node in image.strongroom("node", "list")["nodes"]], ["running", "stopped"]
            )

    def test_remote_client_loads_a_plan_and_starts_the_last_node(self):
        with Image("--remote-faults") as image:
            config = image.configure()
            for step in ("stop 0", "stop 1", "start 0"):
                self.fault(image, config, "node", *step.split())
            self.fault(image, config, "load", image.file('[[fault]]\nfunction = "C_Sign"\nreturn = "CKR_HOST_MEMORY"'))
            self.assertIn(
                "HostMemory", image.client(config, *self.far, sys.executable, "-c", APPLICATION, ok=False).stderr
            )
            self.assertEqual(self.fault(image, config, "list")["faults"][0]["happened"], 1)
            self.assertEqual(self.fault(image, config, "clear")["faults"], [])

    def test_permission_holds_for_one_cluster_until_it_or_the_daemon_ends(self):
        with Image() as image:
            config = image.configure()
            self.assertIn("--remote-faults", self.fault(image, config, "node", "stop", "0", ok=False))
            other = image.strongroom("up", "--cluster", "other", "--listen", "--remote-faults")
            allowed = image.configure(other["nodes"][0]["address"].replace("0.0.0.0", HOST))
            self.assertIn("another cluster", self.fault(image, config, "node", "stop", "0", ok=False))
            self.fault(image, allowed, "list")
            image.stop()
            image.start()
            self.fault(image, allowed, "list", ok=False)
            image.strongroom("up", "--cluster", "other", "--remote-faults")
            image.strongroom("up", "--cluster", "other", "--remote-faults")
            image.strongroom("cluster", "delete", "--cluster", "other", "--yes")
            image.strongroom("up", "--cluster", "other", "--listen")
            self.fault(image, allowed, "list", ok=False)
            self.assertEqual(list(image.home.glob("s/*.faults")), [])

    def test_garbage_and_idle_connections_delay_nobody(self):
        with Image("--remote-faults") as image, socket.create_connection((HOST, 2222), LIMIT):
            for family, address in (
                (socket.AF_INET, (HOST, 2222)),
                (socket.AF_UNIX, str(image.home / "s/default.faults")),
            ):
                with socket.socket(family) as connection:
                    connection.settimeout(LIMIT)
                    connection.connect(address)
                    connection.sendall(b"POST / HTTP/1.1\r\n\r\n")
                    self.assertLess(len(connection.recv(100)), 10, "at most an alert")
            self.fault(image, image.configure(), "list")

    def test_volume_works_at_another_path_without_the_control_socket(self):
        with Image() as image:
            volume, control = image.file(), image.home / "control.sock"
            volume.mkdir()
            mount = f'mount --bind {image.home} {volume} && mount -t tmpfs none {image.home} && exec "$@"'
            inside = [*self.far, "unshare", "--mount", "sh", "-c", mount, "sh", *UNPRIVILEGED]
            line = [volume / "client.toml", *inside, sys.executable, "-c", APPLICATION, "strongroom fault node stop 0"]
            control.chmod(0)
            self.assertIn(b"--remote-faults", image.client(*line, ok=False).stdout)
            image.stop()
            image.options.append("--remote-faults")
            image.start()
            control.chmod(0)
            image.client(*line)
            self.assertEqual(image.strongroom("node", "list")["nodes"][0]["state"], "stopped")

    def test_closed_folder_is_named_with_its_remedy(self):
        with Image() as image:
            folder = image.file()
            folder.mkdir()
            config = Path(shutil.copy(image.config, folder))
            for closed, remedy in (config, f"chmod o+r {config}`"), (folder, f"chmod o+x {folder}`"):
                closed.chmod(0)
                said = image.client(config, *UNPRIVILEGED, "strongroom", "user", "list", ok=False).stdout.decode()
                self.assertIn(remedy, said)
                self.assertNotIn("strongroom up", said)
            slots = image.client(config, *UNPRIVILEGED, "pkcs11-tool", "--module", image.up["module"], "-L", ok=None)
            self.assertIn(b"can't read client.toml: Permission denied", slots.stdout)


if __name__ == "__main__":
    main()
