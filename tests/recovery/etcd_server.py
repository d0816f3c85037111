"""A member of etcd on the loopback, and its snapshots. The tests use the `etcd` that comes first in `PATH`."""

import contextlib
import json
import shutil
import subprocess

from installation import LIMIT, OPENER, Case, end, free_port, wait_until

# A single member never connects to its own peer address, from which etcd derives its cluster ID.
PEER = "http://127.0.0.1:1"
MEMBER = ["--name=default", f"--initial-cluster=default={PEER}", f"--initial-advertise-peer-urls={PEER}"]


class EtcdCase(Case):
    def setUp(self):
        super().setUp()
        self.etcd, self.peer = f"127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}"
        self.start_etcd()

    def start_etcd(self):
        line = ["etcd", f"--data-dir={self.folder}/etcd", f"--listen-peer-urls={self.peer}", *MEMBER]
        line += [f"--{name}-client-urls=http://{self.etcd}" for name in ("listen", "advertise")]
        log = self.folder / "etcd.log"
        with log.open("w") as output:
            self.process = subprocess.Popen(line, stdout=output, stderr=output)
            self.addCleanup(end, self.process)

        def is_healthy():
            with contextlib.suppress(OSError), OPENER.open(f"http://{self.etcd}/health", timeout=LIMIT) as answer:
                return b"true" in answer.read()

        wait_until(is_healthy, log.read_text)

    def kv(self, operation, **members):
        with OPENER.open(f"http://{self.etcd}/v3/kv/{operation}", json.dumps(members).encode(), LIMIT) as answer:
            return json.load(answer)

    def etcd_tool(self, *line):
        ended = subprocess.run(line, cwd=self.folder, capture_output=True, text=True, timeout=LIMIT, check=False)
        self.assertEqual(ended.returncode, 0, ended.stderr)

    def save_snapshot(self, file="snapshot"):
        self.etcd_tool("etcdctl", f"--endpoints={self.etcd}", "snapshot", "save", file)

    def restore_snapshot(self, *options, file="snapshot"):
        self.process.kill()
        self.process.wait(LIMIT)
        shutil.rmtree(self.folder / "etcd")

        # From version 3.6 on, only etcdutl restores snapshots.
        tool = shutil.which("etcdutl") or "etcdctl"
        self.etcd_tool(tool, "snapshot", "restore", file, "--data-dir=etcd", *MEMBER, *options)
        self.start_etcd()
