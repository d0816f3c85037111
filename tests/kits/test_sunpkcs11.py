"""SunPKCS11 of the system's Java and of Java 25, which cancels operations with a function of PKCS#11 3.0."""

import shutil
from pathlib import Path

from workspace import JDK_17, QUICK, WERROR, Workspace, main, wait_until

PROFILES = ["standard", "strict", "cloudhsm"]
LIBRARY = '"library = $PKCS11_MODULE"'
FIRST_SLOT = "'slotListIndex = 0'"
# In each of these settings, the module can't know its devices before C_Initialize.
NAMED = rf"""
config=$STRONGROOM_CONFIG
unset STRONGROOM_CONFIG STRONGROOM_HOME
check {LIBRARY} {FIRST_SLOT} "nssArgs = \"config=$config\""
"""
OVER_TLS = f"""
export STRONGROOM_CONFIG=$STRONGROOM_HOME/remote.toml
strongroom configure -a "$STRONGROOM_HSM_IP" --hsm-ca-cert "$STRONGROOM_HSM_CA_CERT"
check {LIBRARY} {FIRST_SLOT}
"""
BESIDE_ANOTHER = f"strongroom up --cluster other --nodes 1 > /dev/null; check {LIBRARY} {FIRST_SLOT}"
TWIN = '[token]\n"version 2.40" = ["cryptoki"]\n[C_SessionCancel]\nFUNCTION_NOT_SUPPORTED = ["plain"]\n'


class Reinitialization(Workspace):
    def setUp(self):
        super().setUp()
        self.assertTrue(JDK_17.is_dir(), "run `cargo xtask tools --full`")
        shutil.copy(Path(__file__).with_name("Reinitialize.java"), self.project)
        self.sh(f"javac -Xlint:all {' '.join(WERROR)} --release 17 Reinitialize.java")
        self.env["HOME"] = str(self.root)

    def check(self, script, prefix="", ok=True):
        """Runs a script, in which `check` starts the program with both versions of Java."""
        start = f'"$java" {QUICK} Reinitialize "$PKCS11_PIN" "$@"'
        function = f'check() {{ for java in java "{JDK_17}/bin/java"; do {start}; done; }}'
        self.save("script", f"{function}\n{script}\n")

        printed = self.sh(f"{prefix} bash -e script", ok=ok)
        if ok:
            self.assertEqual(printed.count("signs: true, encrypts: true"), 2, printed)
        return printed

    def test_each_profile_works_in_each_setting(self):
        for profile in PROFILES:
            for script in f"check {LIBRARY} {FIRST_SLOT}", NAMED, OVER_TLS, BESIDE_ANOTHER:
                with self.subTest(profile=profile, script=script):
                    self.check(script, f"strongroom run --listen --profile {profile} --")

    def test_twin_refuses_to_cancel_only_if_its_device_has_version_3(self):
        self.save("twin.toml", TWIN)
        self.check(NAMED, "strongroom run --profile twin.toml --")

        # Java 25 would fail with this device, too.
        self.save("twin.toml", TWIN.replace("2.40", "3.0"))
        self.assertIn("cancel failed", self.check(NAMED, "strongroom run --profile twin.toml --", ok=False))

    def test_softhsm_mode_works_with_and_without_strict(self):
        library = shutil.copy("/usr/lib/softhsm/libsofthsm2.so", self.root)
        self.save("softhsm2.conf", "directories.tokendir = tokens\n")
        self.env |= {"SOFTHSM2_CONF": "softhsm2.conf", "PKCS11_MODULE": library, "PKCS11_PIN": "1234"}

        for option in "", "--strict":
            with self.subTest(option):
                self.sh(f"rm -rf tokens; mkdir tokens; strongroom softhsm on --force --path {library} {option}")
                self.sh(f"softhsm2-util --module {library} --init-token --free --label a --pin 1234 --so-pin 123456")
                self.check(f"check {LIBRARY} {FIRST_SLOT}")
                # A token's daemon ends two seconds after its last use.
                wait_until(lambda: not self.sh(f"pgrep -f '^[^ ]*strongroom serve --token {self.root}' || true"), str)


if __name__ == "__main__":
    main()
