"""What applications and the clients of a CA rely on stays valid after a restore."""

import base64
import re

from clocks import later
from installation import LIMIT, NO_SCHEDULE, OPENER, PIN, ApiError, Case, advised, encode, files_of, main, wait_until


class InPlace(Case):
    def test_dry_run_changes_nothing_and_key_file_names_the_restored_token(self):
        home = self.home(config=NO_SCHEDULE)
        home.up(f"--crypto-user {PIN}")
        home.run("key generate-asymmetric-pair ec --curve secp256r1 --public-label public --private-label web")
        home.run("key generate-file --encoding pkcs11-uri-pem --path web.pem --filter attr.label=web")
        uri = base64.b64decode("".join((self.folder / "web.pem").read_text().splitlines()[1:-1]))
        module, line = home.up()["module"], f"backup restore {home.store_elsewhere()}"
        home.lose()
        plan = home.run(f"{line} --dry-run")
        self.assertFalse(home.path.exists())
        done = home.run(line)
        self.assertEqual(
            (plan["restored"], done["lost"], done["revived"]), (["cluster default"], plan["lost"], plan["revived"])
        )
        slots = home.shell(f"STRONGROOM_CONFIG={home.path}/client.toml pkcs11-tool --module {module} --list-slots")
        self.assertIn(b"serial=" + re.search(r"serial num *: (\S+)", slots)[1].encode() + b";", uri)

        home.damage("clusters/default")
        home.down()
        before = files_of(home.path / "clusters")
        self.assertIn("deleted or replaced", home.shell(f"strongroom {line} --name default --dry-run --human"))
        self.assertEqual(files_of(home.path / "clusters"), before)
        home.refusal("backup list")

    def test_dry_run_does_not_upgrade_the_home_directory(self):
        home = self.home(config=NO_SCHEDULE)
        home.up()
        line = f"backup restore {home.store_elsewhere()} --name copy --dry-run"
        home.down()
        (home.path / "format.json").write_text('{"format": 4, "readable_since": "0.4.0"}')
        before = files_of(home.path)
        [upgrade] = advised(home.refusal(line))
        self.assertEqual(files_of(home.path), before)
        home.run(upgrade)
        self.assertEqual(home.run(line)["restored"], ["cluster copy"])

    def test_restore_that_serves_nothing_fails(self):
        script = f"cat {self.folder}/vault/root.key {self.folder}/vault/maker.key"
        home = self.home(config=f"[root_keys]\ncommand = ['sh', '-c', '{script}']\n")
        home.shell("strongroom root-keys generate --to vault")
        home.up()
        home.run(f"backup copy --id {home.run('backup create')['id']} --to image")
        home.lose()
        home.shell("mv vault old && strongroom root-keys generate --to vault")
        self.assertIn("can't be served", home.refusal("backup restore --file image --keys old --all-settings"))

    def test_ca_revokes_later_certificates_and_its_crl_numbers_grow(self):
        home = self.home(config=NO_SCHEDULE)
        home.up()
        home.create_authority()
        root = {"CertificateAuthorityArn": home.certificates[0]["CertificateAuthorityArn"]}
        csr = home.shell("openssl req -new -key leaf.key -subj /CN=later")
        order = {"Csr": encode(csr), "Validity": {"Type": "DAYS", "Value": 9}, "SigningAlgorithm": "SHA256WITHECDSA"}
        numbers = []

        def issue():
            return home.api("acm-pca", "IssueCertificate", **root, **order)["CertificateArn"].rpartition("/")[2]

        def revoke(serial):
            home.api("acm-pca", "RevokeCertificate", **root, CertificateSerial=serial, RevocationReason="SUPERSEDED")
            url = f"http://{home.address}/crl/{root['CertificateAuthorityArn'].rpartition('/')[2]}.crl"
            with OPENER.open(url, timeout=LIMIT) as crl:
                (self.folder / "crl").write_bytes(crl.read())
            text = home.shell("openssl crl -inform DER -in crl -noout -text")
            self.assertIn(serial.lstrip("0").upper(), text)
            numbers.append(int(re.search(r"CRL Number: *\n *(\S+)", text)[1], 0))

        image = home.store_elsewhere()
        lost = issue()
        revoke(lost)
        home.lose()
        # The backup is then days old, so that deletions go by its time.
        done = home.run(f"backup restore {image}", **later(3))
        self.assertIn("RevokeCertificate", str(done["revived"]))
        with self.assertRaisesRegex(ApiError, "ResourceNotFoundException"):
            revoke(f"{int(lost, 16) ^ 1 << 64:032x}")
        revoke(lost)
        home.run(advised(str(done["warnings"]))[-1])
        for days in (-400, 0):
            home.down()
            home.up(**later(days))
            wait_until((home.path / "clock.json").exists, home.troubles)
        revoke(issue())
        self.assertEqual(numbers, sorted(set(numbers)))

    def test_last_backup_of_a_deleted_cluster_expires(self):
        home = self.home(config=NO_SCHEDULE)
        home.up()
        home.run("up --cluster gone")
        kept = home.run("backup create --cluster default")["id"]
        last = home.run("cluster delete --cluster gone --yes")["backup"]
        home.down()
        home.up(**later(91))
        home.run("clock confirm")
        expected = {kept: "READY", last: "PENDING_DELETION"}
        wait_until(lambda: {one["id"]: one["state"] for one in home.backups()} == expected, home.backups)


if __name__ == "__main__":
    main()
