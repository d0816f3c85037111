"""The pages on users, their keys and their approvals."""

from reader import OFFICER, Reader, main


class UsersAndQuorum(Reader):
    page = "docs/guides/users-and-quorum.md"

    def follow(self):
        self.terminal.password = OFFICER
        self.through("user list", "app_user", "bob +crypto-user")
        self.type("strongroom user reset-password --username admin --role admin", "quorum", ok=False)

        self.through("quorum register")
        self.type("strongroom quorum request next.json")
        self.type("strongroom quorum approve next.json --approver olga", "--private-key", ok=False)
        self.type("strongroom quorum approve next.json --approver olga --private-key olga.pem")
        self.type("strongroom quorum approve next.json --approver peter")
        self.type("strongroom user delete --username bob --role crypto-user --approval next.json")

        self.through("cluster activate", "Activated")
        values = self.through("list-quorum-values")
        for service in ("user", "quorum"):
            self.assertRegex(values, rf"(?m)^ *{service} +2\b")
        error = self.type("user create --username mia --role crypto-user", "approval is required", ok=False)
        self.assertNotIn("password", error)
        self.assertNotIn("mia", self.type("user list"))
        self.through("--approval token.json")
        self.type("user list", "mia")
        # The session exits with an error, because one of its commands failed.
        self.through("quit", ok=False)
        self.through("--dry-run", "olga")

        signed = ("file", lambda: self.in_second_terminal("token-sign sign"))
        self.through("user change-mfa", answers=[signed, ("public key", "mia.pub")])
        self.through("mfa-token-sign", "Logged in", answers=[signed])
        self.through("reset-password", "Reset")


class KeysAndSharing(Reader):
    page = "docs/guides/keys-and-sharing.md"

    def follow(self):
        self.through("bobs-secret strongroom key list", "payments")
        self.assertNotIn("payments", self.type("STRONGROOM_PIN=carol:carols-secret strongroom key list"))

        for label in ("web", "client"):
            imported = self.through(f"--label {label}")
            for object_class in ("private-key", "public-key", "certificate"):
                self.assertIn(object_class, imported)
        self.type("strongroom key import file --path web.key web.crt --label web", "Nothing was imported")
        self.through("--label orders", "secret-key")

        self.through("key list --verbose", "payments", "bob")
        self.through("key unshare")
        self.assertNotIn("payments", self.type("STRONGROOM_PIN=bob:bobs-secret strongroom key list"))

        self.terminal.password = "alices-secret"
        self.type("strongroom interactive")
        self.type("login --username alice --role crypto-user")
        self.through("--name token")
        self.type("quit")
        self.type("strongroom key list", "draft")

        self.through("--name wrap-with-trusted")
        wrap = "strongroom key wrap aes-zero-pad --payload-filter attr.label=payments --wrapping-filter attr.label=kek"
        self.type(wrap, "(?i)trust", ok=False)
        self.through("--name trusted")
        self.type(wrap)

        self.through("--approval use.json", "The signature in base64")


if __name__ == "__main__":
    main()
