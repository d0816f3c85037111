"""Logins, several clusters, profiles and faults. The tests are in clusters/."""

import suite
from jvm import JDKS, PASSWORD, main


class Clusters(suite.Case):
    folder = "clusters"
    options = ("--listen", "--crypto-user", f"second:{PASSWORD}:ä")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.write_config("default", cls.cluster.up)
        more = ("--listen", "--crypto-user", f"second:{PASSWORD}")
        clusters = [
            cls.cluster.up,
            cls.add_cluster("fips", "--profile", "cloudhsm", *more),
            cls.add_cluster("standard", *more),
        ]
        cls.add_cluster("strict", "--profile", "strict")
        cls.add_cluster("jca", "--profile", "cloudhsm", "--quirk", "vendor-exceptions=off")
        cls.hosts = [f"-Dtest.host.{up['cluster']}={up['nodes'][0]['address'].split(':')[0]}" for up in clusters]

    def test_all_pass_and_no_log_or_recording_has_the_password(self):
        trace = self.cluster.file()
        for jdk in JDKS:
            with self.subTest(java=jdk.version):
                self.junit(*self.hosts, jdk=jdk, HSM_USER=None, HSM_PASSWORD=None, STRONGROOM_TRACE=trace)
        logs = list(self.cluster.root.glob("provider.log*"))
        self.assertTrue(logs, "CloudHsmLoggingConfig made no file")
        self.assertIn('"C_Login"', trace.read_text())
        for file in [trace, self.cluster.root / "daemon.log", *logs]:
            self.assertNotIn(PASSWORD, file.read_text(), file)


if __name__ == "__main__":
    main()
