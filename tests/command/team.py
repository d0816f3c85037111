"""The command's defaults and remedies with a second officer, user, key and cluster."""

import json
import re
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import BIN, PIN, Daemon, main

OFFICERS = ["--officer", "olga", "--officer", "peter:peters-secret", "--quorum", "2"]
SECOND_USER = ["--crypto-user", "bob:bobs-secret"]
PAIR = "key generate-asymmetric-pair ec --curve secp256r1 --private-attributes sign=true"
MODULE = BIN / "libstrongroom_pkcs11.so"


class Case(unittest.TestCase):
    options = ()

    def setUp(self):
        self.cluster = self.enterContext(Daemon(*self.options, profile="standard"))
        self.env = self.cluster.plain | {"STRONGROOM_HOME": str(self.cluster.home)}

    def shell(self, script, ok=True, **variables):
        ended = self.cluster.run("sh", "-ec", script, env=self.env | variables, ok=ok)
        return ended.stdout.decode() + ended.stderr

    def strongroom(self, line, ok=True):
        return json.loads(self.cluster.run("sh", "-ec", f"strongroom {line}", env=self.env, ok=ok).stdout)

    def follow_remedy(self, line):
        """Types a refused command, the commands of its remedy, and the command again as the remedy says."""
        sentence, *commands = self.strongroom(line, ok=False)["remedy"].splitlines()
        self.shell("\n".join(commands))
        self.strongroom(" ".join([line, *re.findall("`(.*)`", sentence)]))


class Officers(Case):
    options = OFFICERS

    def test_remedy_works_as_printed_for_each_service(self):
        self.shell("openssl req -x509 -newkey ec -pkeyopt group:P-256 -nodes -subj /CN=ca -keyout k.pem -out ca.pem")
        self.strongroom(f"up --cluster second --profile cloudhsm {' '.join(OFFICERS)}")
        elsewhere = f"--home {self.env.pop('STRONGROOM_HOME')}"

        for place in elsewhere, f"{elsewhere} --cluster second --login-username peter":
            self.follow_remedy(f"user create --username bob --role crypto-user --password bobs-secret {place}")
            self.follow_remedy(f"cluster mtls register-trust-anchor --path ca.pem {place}")
            self.follow_remedy(f"quorum token-sign set-quorum-value --service user --value 3 {place}")
            self.follow_remedy(f"user delete --username bob --role crypto-user {place}")

    def test_one_approval_is_too_few(self):
        delete = "user delete --username web --role crypto-user --approval r.json"
        self.strongroom("quorum request r.json")
        refusal = self.strongroom(delete, ok=False)
        self.assertEqual(refusal["data"], "No token signatures provided")
        self.assertEqual(re.findall("--approver (.*)", refusal["remedy"]), ["admin", "olga"])

        self.strongroom("quorum approve r.json --approver admin")
        refusal = self.strongroom(delete, ok=False)
        self.assertIn("currently 1 approvals, but 2 approvals required", refusal["data"])
        self.assertEqual(re.findall("--approver (.*)", refusal["remedy"]), ["olga"])

    def test_remedy_for_missing_approvals_works_as_printed(self):
        self.strongroom(f"up --cluster second {' '.join(OFFICERS)}")
        place = f"--home {self.env.pop('STRONGROOM_HOME')} --cluster second"

        for user, approvers in ("ann", []), ("bob", ["peter"]):
            request = f"'for {user}.json' {place}"
            self.strongroom(f"quorum request {request}")
            for approver in approvers:
                self.strongroom(f"quorum approve {request} --approver {approver}")
            self.follow_remedy(
                f"user create --username {user} --role crypto-user --password a-secret --approval {request}"
            )

    def test_suggested_commands_have_the_home_and_the_cluster_of_the_command(self):
        self.strongroom("up --cluster second")
        place = f"--home {self.env.pop('STRONGROOM_HOME')} --cluster second"

        for line in "key delete --filter attr.label=none", "cluster mtls set-enforcement --level cluster":
            [suggested] = re.findall("`strongroom (.*?)`", self.strongroom(f"{line} {place}", ok=False)["data"])
            self.assertTrue(suggested.endswith(place), suggested)

    def test_up_accepts_the_same_options_again_and_refuses_others(self):
        for _ in range(2):
            up = self.strongroom(f"up --cluster team {' '.join(OFFICERS)}")
            self.assertEqual(up["data"]["approvers"], ["admin", "olga", "peter"])

        for options, reason in [
            ("--quorum 3", "quorum value for user is 2, not 3"),
            ("--officer otto", "has no admin otto"),
            ("--officer peter:wrong-secret", "peter has a different password"),
            ("--cluster new --quorum 2", "add --officer NAME"),
            ("--cluster new --officer olga --quorum 0", "1 to 8"),
            ("--cluster new --officer app", "more than one user app"),
        ]:
            self.assertIn(reason, self.strongroom(f"up {options}", ok=False)["data"])
        self.assertNotIn("new", json.loads((self.cluster.home / "secrets.json").read_text()))

    def test_up_line_works_after_officers_have_taken_their_secrets(self):
        line = f"up --cluster team {' '.join(OFFICERS)}"
        file = self.cluster.home / "secrets.json"
        self.assertTrue(self.strongroom(line)["data"]["saved_quorum"])

        for name, is_quorum in ("olga", True), ("peter", False):
            self.shell(f"openssl genrsa -out {name}.pem 2048")
            self.strongroom(f"quorum register --private-key {name}.pem --login-username {name} --cluster team")
            user = f"--username {name} --role admin --login-username {name} --cluster team"
            self.strongroom(f"user change-password {user} --password own-secret")
            saved = json.loads(file.read_text())
            del saved["team"]["other_officers"][0]
            file.write_text(json.dumps(saved))
            self.assertEqual(self.strongroom("status")["data"]["clusters"][1]["saved_quorum"], is_quorum)

        # As logins, these attempts with peter's first password would lock him out.
        for _ in range(6):
            [warning] = self.strongroom(line)["data"]["warnings"]
            self.assertIn("password for the officer peter is wrong", warning)
        self.assertNotIn("peter", str(json.loads(file.read_text())["team"]))
        request = "strongroom quorum request r.json --cluster team"
        self.shell(request, STRONGROOM_PIN="peter:own-secret", STRONGROOM_ROLE="admin")

    def test_restore_brings_back_the_approval_keys_of_its_time(self):
        self.strongroom("backup create --to before.image")
        self.strongroom("cluster delete --cluster default --yes")
        self.strongroom(f"up {' '.join(OFFICERS)}")
        self.strongroom("cluster delete --cluster default --yes")

        self.strongroom("backup restore --file before.image --name default")
        self.follow_remedy("user create --username bob --role crypto-user --password bobs-secret")

    def test_crypto_user_of_run_is_told_how_to_be_the_officer(self):
        create = "strongroom user create --username bob --role crypto-user --password bobs-secret"
        del self.env["STRONGROOM_HOME"]
        refusal = json.loads(self.shell(f"strongroom run -- {create}", ok=False).splitlines()[0])

        option, variables = re.findall("`(.*?)`", refusal["remedy"])
        self.shell(f"strongroom run -- {create} {option}")
        self.shell(f"strongroom run -- sh -c '{variables} {create}'")


class ProtectedKeys(Case):
    options = SECOND_USER

    def test_remedy_works_as_printed_for_protected_keys(self):
        terms = "--share-crypto-users bob --manage-key-quorum-value 2"
        for label in "data", "kek":
            generate = f"key generate-symmetric aes --label {label} --key-length-bytes 32"
            self.strongroom(f"{generate} --attributes wrap=true unwrap=true {terms}")
        terms = "--share-crypto-users bob --use-private-key-quorum-value 2"
        self.strongroom(f"{PAIR} --public-label root --private-label root {terms}")

        # The first remedy needs two tokens. It also registers web's key, and creates one for bob.
        self.shell("openssl genrsa -out web.pem 2048 && cp web.pem before.pem")
        for payload in "attr.label=data", "attr.label=root attr.class=private-key":
            wrap = f"key wrap aes-zero-pad --payload-filter {payload} --wrapping-filter attr.label=kek"
            self.follow_remedy(wrap)
        self.shell("cmp web.pem before.pem")

        self.follow_remedy("crypto sign ecdsa --key-filter attr.label=root --hash-function sha256 --data aGk=")
        self.follow_remedy("key set-attribute --filter attr.label=data --name encrypt --value true")

        # Each of two tokens lacks another approval.
        for label, approver in ("data", "web"), ("kek", "bob"):
            self.strongroom(f"quorum request {label}.json --service key-management --filter attr.label={label}")
            self.strongroom(f"quorum approve {label}.json --approver {approver} --private-key {approver}.pem")
        wrap = "key wrap aes-zero-pad --payload-filter attr.label=data --wrapping-filter attr.label=kek"
        self.follow_remedy(f"{wrap} --payload-approval data.json --wrapping-approval kek.json")


class Keys(Case):
    options = SECOND_USER

    def test_each_pair_gives_a_valid_request(self):
        self.shell("openssl genpkey -algorithm EC -pkeyopt group:P-256 | tee k.pem | openssl pkey -pubout > k.pub")
        for user in "web", "bob":
            for label in "one", "two":
                login = f"--login-username {user}"
                self.strongroom(f"{PAIR} --public-label {label} --private-label {label} {login}")
        self.strongroom("key import pem --path k.pem --label three --attributes sign=true")
        self.strongroom("key import pem --path k.pub --label three")

        request = "openssl req -engine pkcs11 -keyform engine -new -subj /CN=a -out a.csr"
        for pin, labels in (PIN, ["one", "two", "three"]), ("bob:bobs-secret", ["one", "two"]):
            for label in labels:
                key = f"pkcs11:object={label}?pin-source=file:{self.cluster.file(pin)}"
                self.shell(f"{request} -key '{key}'", PKCS11_MODULE_PATH=str(MODULE))
                self.assertIn("verify OK", self.shell("openssl req -in a.csr -verify -noout"))

    def test_new_keys_get_ids_unless_the_user_sets_one(self):
        def id_of(line, half="key"):
            return self.strongroom(line)["data"][half]["attributes"]["id"]

        secret = "key generate-symmetric aes --key-length-bytes 32 --label"
        kek = id_of(f"{secret} kek --attributes wrap=true unwrap=true encrypt=true")
        self.assertRegex(kek, "^0x[0-9a-f]{16}$")
        self.assertEqual(id_of(f"{secret} plain --attributes id=0x"), "0x")
        half_given = f"{PAIR} id=0x07 --public-label a --private-label a"
        self.assertEqual(id_of(half_given, "public_key"), "0x07")

        self.shell("openssl genpkey -algorithm EC -pkeyopt group:P-256 | tee k.pem | openssl pkey -pubout > k.pub")
        public = id_of("key import pem --path k.pub --label b")
        self.assertEqual(id_of("key import pem --path k.pem --label c --wrapping-filter attr.label=kek"), public)
        self.strongroom("key wrap aes-zero-pad --payload-filter attr.label=c --wrapping-filter attr.label=kek --path w")
        unwrap = "key unwrap aes-zero-pad --filter attr.label=kek --data-path w --key-type-class ec-private --label d"
        self.assertEqual(id_of(unwrap), public)
        self.assertEqual(id_of(f"{unwrap} --attributes modifiable=false"), "0x")

    def test_commands_choose_the_half_of_a_pair_that_they_can_use(self):
        self.strongroom(f"{PAIR} --public-label tls --private-label tls")
        self.strongroom("key share --filter attr.label=tls --username bob")
        for encoding in "pem", "pkcs11-uri-pem":
            self.strongroom(f"key generate-file --filter attr.label=tls --encoding {encoding} --path {encoding}")
        self.assertIn("2 keys match", self.strongroom("key delete --filter attr.label=tls", ok=False)["data"])

    def test_two_users_keep_their_key_stores_with_one_alias(self):
        self.cluster.file(f"name = S\nlibrary = {MODULE}\nslotListIndex = 0\n", "s.cfg")
        keytool = "keytool -J-XX:TieredStopAtLevel=1 -keystore NONE -storetype PKCS11 -addprovider SunPKCS11"
        keytool += " -providerArg s.cfg -alias java -storepass:env PIN"
        users = {"web": PIN, "bob": "bob:bobs-secret"}
        for user, pin in users.items():
            self.shell(f"{keytool} -genkeypair -keyalg EC -groupname secp256r1 -dname CN={user}", PIN=pin)
        for user, pin in users.items():
            self.assertRegex(self.shell(f"{keytool} -list -v", PIN=pin), f"(?s)PrivateKeyEntry.*Owner: CN={user}")


class Settings(Case):
    def test_daemon_and_module_agree_about_log_levels(self):
        self.cluster.stop()
        for value, is_known in ("warning", True), ("off", True), ("strongroom_node=debug", True), ("verbose", False):
            self.env["STRONGROOM_HOME"] = str(home := self.cluster.file())
            try:
                self.shell("strongroom up --insecure-fast-password-hashes", STRONGROOM_LOG=value)
                printed = self.shell(f"pkcs11-tool --module {MODULE} --list-slots", STRONGROOM_LOG=value)
            finally:
                self.shell("strongroom down")
            for log in printed, (home / "daemon.log").read_text():
                self.assertEqual("STRONGROOM_LOG" not in log, is_known, f"{value}: {log}")

    def test_up_warns_of_what_would_fail_later(self):
        def warnings(options, **variables):
            return " ".join(json.loads(self.shell(f"strongroom up {options}", **variables))["data"]["warnings"])

        self.assertEqual(warnings(f"--cluster a --crypto-user {'a' * 18}"), "")
        self.assertIn("31 bytes", warnings(f"--cluster b --crypto-user {'b' * 19}"))
        self.assertIn("--profile cloudhsm", warnings("--cluster c --profile standard --quirk zero-iv=off"))

        self.assertEqual(warnings("--cluster a", STRONGROOM_CONFIG=str(self.cluster.config)), "")
        with Daemon(profile="standard") as other:
            self.assertIn("STRONGROOM_CONFIG", warnings("--cluster a", STRONGROOM_CONFIG=str(other.config)))

    def test_unknown_command_gets_a_tip(self):
        self.assertIn("try `strongroom fault node stop`", self.strongroom("node stop 1", ok=False)["data"])
        self.assertIn("try `user create`", self.shell("echo user add | strongroom interactive", ok=False))


if __name__ == "__main__":
    main()
