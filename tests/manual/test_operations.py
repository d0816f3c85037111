"""The pages for those who run a cluster."""

import re

from linked_steps import PASSPHRASE
from reader import AS_OFFICER, MODULE, OFFICER, UP, Reader, copy, main

NEW_KEY = "strongroom key generate-symmetric aes --label payments --key-length-bytes 32"
BACKUP_ID = "backup-[a-z0-9]{8,}"
INVITATION = r"^strongroom-invitation-\S+"
CERTIFICATE = "openssl req -x509 -newkey ec -pkeyopt group:P-256 -nodes"


class AuditLog(Reader):
    page = "docs/reference/audit-log.md"

    def follow(self):
        self.type(f"{UP} && {NEW_KEY}")
        self.through("--format text", "Sequence No", "CN_GENERATE_KEY")
        self.through("--since")
        self.type("grep -E 'payments|1234-secret' audit.jsonl", r"\A\Z", ok=False)
        self.type("strongroom down && strongroom audit verify")


class Errors(Reader):
    page = "docs/reference/errors.md"

    def follow(self) -> None:
        self.type(UP)
        self.type(f"pkcs11-tool --module {MODULE} --login --pin app:wrong-secret --list-objects", ok=False)
        self.through("trace errors", "CKR_PIN_INCORRECT")


class Backups(Reader):
    page = "docs/guides/backups.md"

    def follow(self):
        example = copy(BACKUP_ID, "".join(self.blocks("sh")))
        self.type(f"{UP} --officer-password {OFFICER}")
        empty = copy(BACKUP_ID, self.type("strongroom backup create"))
        self.type(f"strongroom backup restore --id {empty} --name clone && {NEW_KEY}")
        self.type("strongroom status", re.escape(str(self.home)))

        self.placeholders[example] = copy(BACKUP_ID, self.through("backup create"))
        self.through("backup verify", "default")

        self.type("strongroom key delete --filter attr.label=payments && cp h/client.toml before.toml")
        self.through("--name old", "token label +old")
        self.type("strongroom up")
        self.through("cluster delete")
        self.type("cmp h/client.toml before.toml && strongroom key list", "payments")

        self.type(NEW_KEY.replace("payments", "later"))
        self.through("--name default", "slot +0")
        self.assertNotIn("later", self.type("cmp h/client.toml before.toml && strongroom key list", "payments"))

        self.type(f"{AS_OFFICER}; strongroom user create --username bob --role crypto-user --password bobs-secret")
        self.jump("user replicate")
        self.through("key replicate")
        self.type("strongroom user list --cluster clone", "bob")
        self.type("export STRONGROOM_ROLE=crypto-user STRONGROOM_PIN=app:1234-secret")
        self.type("strongroom key list --cluster clone", "payments")

        self.type("strongroom down && rm -r h")
        self.through("restore --file", r"\d\d:\d\d")
        self.type("strongroom key list", "payments")
        self.assertNotIn("bob", self.type("strongroom user list"))

        self.type("strongroom backup create && strongroom down && truncate --size 0 h/clusters/default/db")
        self.type("strongroom up", ok=False)
        self.placeholders[example] = copy(rf"restore\s+--id\s+({BACKUP_ID})", self.through("strongroom status"))
        self.through("--dry-run", r"Nothing\s+was\s+changed")
        self.type("strongroom key list", ok=False)
        self.through("restore --id", r"^ *quarantine +/")
        self.type("strongroom key list", "payments")


class Certificates(Reader):
    page = "docs/guides/cluster-certificates.md"

    def follow(self):
        self.placeholders["strongroom up --listen"] = f"{UP} --listen --officer-password {OFFICER}"
        self.through("up --listen", r"CA for TLS +\S+authorities/customerCA\.crt")
        self.through("-enddate", "subject=", "issuer=", "notAfter=")
        self.type("openssl verify -CAfile h/authorities/customerCA.crt certs/cluster.crt", "OK")
        self.type(f"{AS_OFFICER}; {CERTIFICATE} -subj /CN=clients -keyout clients.key -out clients.crt")
        self.through("list-trust-anchors", "0x01")

        self.before("--own-ca")
        self.type("unset STRONGROOM_ROLE STRONGROOM_PIN")
        self.through("-CAfile aws_root", "hsm.crt: OK")
        self.through("-CAfile manufacturer_root", "hsm.crt: OK")
        self.type("openssl x509 -in hsm.crt -noout -issuer", "EMULATOR")
        self.through("-keyout customerCA.key", answers=[PASSPHRASE, PASSPHRASE])
        self.through("-CAkey", answers=[PASSPHRASE])
        self.terminal.password = OFFICER
        self.through("cluster activate")
        anchor = copy(r"CA for TLS +(\S+)", self.type("strongroom up --listen"))
        self.type(f"openssl verify -CAfile {anchor} signed.crt", "OK")

        # The command for a renewal is for clusters of the daemon's own authority.
        self.type("cd .. && STRONGROOM_HOME=$PWD/h")
        self.type("strongroom cluster certificates --save old")
        self.through("renew-certificate")
        self.type("strongroom cluster certificates --save new")
        self.type("cmp {old,new}/cluster.crt", "differ", ok=False)
        self.type("openssl verify -CAfile old/customerCA.crt new/cluster.crt", "OK")


class CommandLine(Reader):
    page = "docs/reference/command-line.md"

    def follow(self):
        self.type(f"strongroom up --crypto-user alice:alices-secret && {NEW_KEY} && strongroom up --cluster staging")
        deleted = self.through("cluster delete", answers=[("name", "staging")])
        self.type(copy("strongroom backup restore[^`\n]*", deleted), "staging")
        self.through("strongroom interactive", '^{"error_code":0', '^{"error_code":0.*payments')


class Console(Reader):
    page = "docs/guides/console.md"

    def follow(self):
        self.type(UP)
        address = copy(r"http://127\.0\.0\.1:\S+", self.through("strongroom console"))
        visit = f"curl -sS --fail '{address}'"
        self.type(visit, "<title>")
        self.through("--stop")
        self.type(visit, ok=False)
        self.type("strongroom up --console", r"http://127\.0\.0\.1:")


class Harness(Reader):
    page = "docs/guides/faults.md"

    def follow(self):
        self.save("plan.toml", self.blocks("toml")[0])
        self.through("strongroom run --faults", ok=False)
        self.type(UP)
        self.through("strongroom fault load")
        login = f"pkcs11-tool --module {MODULE} --login --pin app:1234-secret --list-objects"
        self.type(login)
        self.through("strongroom fault list", "FIRED", r"C_Login.* 0 +1$")
        self.type(login, ok=False)
        self.type("strongroom fault list", "FIRED", r"C_Login.* 1 +2$")
        self.through("strongroom fault clear")
        self.assertNotIn("C_Login", self.type("strongroom fault list"))
        self.save("kms.toml", self.blocks("toml")[-1])
        self.type("strongroom fault load - < kms.toml", "kms:GenerateDataKey")
        self.through("trace summary", "C_Login")
        self.through("trace plans", "C_Login #1")


class Metrics(Reader):
    page = "docs/guides/metrics.md"

    def follow(self):
        address = "http://" + copy(r'targets: \["(.*?)"', self.blocks("yaml")[0]) + "/metrics"
        self.through("strongroom up --metrics", address)
        self.type(f"curl -sS --include {address}", "version=0.0.4", 'cluster="default"')


class Replication(Reader):
    page = "docs/reference/replication-and-failover.md"

    def follow(self):
        self.type(f"{UP} --profile cloudhsm --officer-password {OFFICER} && {AS_OFFICER}")
        self.type("strongroom fault node stop 1")
        self.type("strongroom user create --username bob --role crypto-user --password bobs-secret")
        self.type("strongroom fault node start 1")
        self.through("user list", "bob.*inconsistent")
        self.through("user replicate")
        self.assertNotIn("inconsistent", self.type("strongroom user list", "bob"))


class RootKeys(Reader):
    page = "docs/guides/root-keys.md"

    def follow(self):
        self.type(f"{UP} && {NEW_KEY} && cp h/root.key h/maker.key .")
        self.through("root-keys rotate", BACKUP_ID)
        self.type("cmp {.,h}/root.key || cmp {.,h}/maker.key", "differ", "differ", ok=False)
        self.type("strongroom down && strongroom up && strongroom key list", "payments")


class SeveralMachines(Reader):
    """A machine is a data directory with an address of the loopback. One member of etcd has all three addresses."""

    page = "docs/guides/several-machines.md"
    hosts = ("10.0.0.1", "10.0.0.2", "10.0.0.3")

    def follow(self):
        for host in self.hosts:
            self.type(f"ip address add {host} dev lo")
            self.save(f"{host}/config.toml", f'[network]\naddresses = ["{host}"]\n')
        self.start_etcd()
        self.type("STRONGROOM_HOME=$PWD/10.0.0.1")
        self.placeholders["INVITATION"] = copy(INVITATION, self.through("strongroom invite"))
        self.type("STRONGROOM_HOME=$PWD/10.0.0.2")
        self.through("strongroom join")
        self.type("STRONGROOM_HOME=$PWD/10.0.0.3")
        self.type(f"strongroom join {self.placeholders['INVITATION']}", "invitation", ok=False)
        self.type("strongroom join " + copy(INVITATION, self.type("strongroom invite --home 10.0.0.1")))
        self.type("strongroom node list", *self.hosts)
        self.type("STRONGROOM_HOME=$PWD/10.0.0.1; strongroom up", "3 nodes")
        self.type("cat 10.0.0.1/client.toml", *self.hosts[1:])

    def start_etcd(self):
        names = ",".join(f"IP:{host}" for host in self.hosts)
        urls = ",".join(f"https://{host}:2379" for host in self.hosts)
        self.type(f"{CERTIFICATE} -subj /CN=ca -keyout ca.key -out ca.pem")
        for name in ("etcd", "client"):
            self.type(
                f"{CERTIFICATE} -CA ca.pem -CAkey ca.key -subj /CN={name} -keyout {name}.key -out {name}.pem"
                f" -addext basicConstraints=CA:FALSE -addext subjectAltName={names}"
            )
        self.type(
            f"etcd --auto-compaction-retention=1h --listen-client-urls {urls} --advertise-client-urls {urls}"
            " --cert-file etcd.pem --key-file etcd.key --trusted-ca-file ca.pem --client-cert-auth &> etcd.log &"
        )
        health = "curl -sf --cacert ca.pem --cert client.pem --key client.key https://10.0.0.1:2379/health"
        self.type(f"until {health}; do sleep 0.1; done")


if __name__ == "__main__":
    main()
