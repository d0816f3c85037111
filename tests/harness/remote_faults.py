"""The faults of remote clients stay in their cluster, and the audit log has each fault and each refusal."""

import json
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import Daemon, main

FULL_DISK = '[[fault]]\nfull = "disk"\n'
OF_MODULE = '[[fault]]\nfunction = "C_Initialize"\nreturn = "CKR_DEVICE_ERROR"\n'


class RemoteFaults(unittest.TestCase):
    def setUp(self):
        self.lab = self.enterContext(Daemon("--listen", "--remote-faults", profile="standard", nodes=1))
        self.config = self.lab.file()
        address = self.lab.up["nodes"][0]["address"]
        self.lab.strongroom(
            "configure", "--config", self.config, "-a", address, "--hsm-ca-cert", self.lab.up["hsm_ca_cert"]
        )

    def load_remotely(self, plan, ok=True):
        env = self.lab.plain | {"STRONGROOM_CONFIG": str(self.config)}
        return json.loads(self.lab.run("strongroom", "fault", "load", self.lab.file(plan), env=env, ok=ok).stdout)[
            "data"
        ]

    def test_plan_that_would_hit_another_cluster_needs_daemon_wide_faults(self):
        self.lab.strongroom("up", "--cluster", "prod", "--nodes", "1")
        self.load_remotely('[[fault]]\nfunction = "C_Sign"\nreturn = "CKR_DEVICE_ERROR"\n')
        for plan in (FULL_DISK, '[[fault]]\nfull = "audit-log"\n', OF_MODULE):
            self.assertIn("--daemon-wide-faults", self.load_remotely(plan, ok=False))
        self.assertIn("C_Sign", str(self.lab.strongroom("fault", "list")))
        self.assertNotIn("--daemon-wide-faults", str(self.lab.strongroom("status")["troubles"]))
        self.lab.stop()
        self.lab.options.append("--daemon-wide-faults")
        self.lab.start()
        self.assertIn("--daemon-wide-faults", str(self.lab.strongroom("status")["troubles"]))
        self.load_remotely(FULL_DISK)

    def test_remote_client_sees_hidden_faults_and_those_of_nodes(self):
        (problem,) = self.load_remotely('[[fault]]\ndelay = "1ms"\n[[fault]]\nnth = 2\nhang = "1s"\n')["problems"]
        self.assertRegex(problem, "line 3 never fires.*line 1")

        self.lab.strongroom("fault", "node", "stop", "0")
        env = self.lab.plain | {"STRONGROOM_CONFIG": str(self.config)}
        listed = json.loads(self.lab.run("strongroom", "fault", "list", env=env).stdout)["data"]
        self.assertEqual(listed["node_faults"], [{"node": 0, "faults": ["is stopped"]}])

    def test_new_cluster_ends_a_plan_that_would_hit_it(self):
        self.load_remotely(OF_MODULE)
        self.lab.strongroom("up", "--cluster", "prod", "--nodes", "1")
        self.assertEqual(self.lab.strongroom("fault", "list")["faults"], [])

    def test_audit_log_has_faults_permissions_and_refusals(self):
        self.load_remotely(OF_MODULE)
        self.lab.strongroom("fault", "clear")
        self.lab.strongroom("fault", "node", "delay", "0", "1")
        self.lab.strongroom("backup", "delete", "--id", "backup-aaaaaaaaaaa", ok=False)
        self.lab.strongroom("audit", "verify")
        lines = self.lab.run("strongroom", "audit", "export", "--home", self.lab.home).stdout.decode().splitlines()
        for opcode, text in [
            ("SR_OWNER_ACTION", "allow remote faults"),
            ("SR_INJECT_FAULT", "was loaded"),
            ("SR_INJECT_FAULT", "was cleared"),
            ("SR_INJECT_FAULT", "fault node"),
            ("SR_OWNER_ACTION_FAILED", "tried to delete backup-a"),
        ]:
            self.assertTrue(any(opcode in line and text in line for line in lines), (opcode, text, lines))


if __name__ == "__main__":
    main()
