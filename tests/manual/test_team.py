"""The walkthrough, typed by an ordinary user."""

import re

import pages
from reader import Reader, main

MAX_COMMANDS = 40


class Team(Reader):
    page = "docs/start/team.md"
    as_root = False

    def follow(self):
        self.assertLessEqual(len(pages.commands(self.page)), MAX_COMMANDS)
        self.assertEqual([command for command in pages.commands(self.page) if "&&" in command.text], [])
        self.type("test $(id -u) != 0")
        self.type("export JAVA_TOOL_OPTIONS='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData'")

        self.through("strongroom up", "3 nodes", "admin, olga, peter")
        self.through("user create", "quorum request", "quorum approve", "quorum approve", ok=False)
        self.through("ci-secret --approval")
        self.type("strongroom user list", "ci +crypto-user", "web +crypto-user")

        self.through("openssl req")
        self.type("openssl verify -check_ss_sig -CAfile tls.pem tls.pem", "OK")

        self.through("jarsigner -verify")
        self.assertNotIn("private-key", self.keys_of("web:web-secret", "attr.id=0x72656c65617365"))
        self.assertNotIn("private-key", self.keys_of("ci:ci-secret", "attr.label=tls"))
        self.through("web:web-secret app.jar", "jar signed")
        self.through("strongroom interactive", "The signature in base64")

        self.through("--change-pin")
        self.type("STRONGROOM_PIN=ci:ci-secret strongroom key list", "ci in cluster default", ok=False)
        self.through("node stop")
        self.type("strongroom node list", r"^0 +stopped")

        self.through("key delete")
        self.assertNotIn("private-key", self.keys_of("ci:new-secret", "attr.id=0x72656c65617365"))
        self.type("rm app.jar && jar --create --file app.jar hsm.cfg")
        self.through("ci:new-secret app.jar")
        self.type("jarsigner -verify app.jar", re.escape("jar verified."))

    def keys_of(self, pin, condition):
        return self.type(f"STRONGROOM_PIN={pin} strongroom key list --filter {condition}")


if __name__ == "__main__":
    main()
