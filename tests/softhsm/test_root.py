"""Other users, read-only mounts and Debian's package. These need root, and change only a mount namespace."""

import shlex
import subprocess
from pathlib import Path

from pin_records import opened_keys
from project import BIN, SOFTHSM, Project, main, wait_until

ALICE, BOB, EVE = (
    f"AS='setpriv --reuid {user} --regid {user} --groups {group}'"
    for user, group in [(61301, 61300), (61302, 61300), (61303, 61303)]
)
# Listens at a path, and never answers. The lock keeps the daemons of other tests from deleting its directory.
IMPOSTOR = """import fcntl, os, select, socket, sys
os.makedirs(os.path.dirname(sys.argv[1]))
fcntl.flock(os.open(os.path.dirname(sys.argv[1]) + "/..", os.O_RDONLY), fcntl.LOCK_EX)
listener = socket.socket(socket.AF_UNIX)
listener.bind(sys.argv[1])
listener.listen()
sys.stdin.read()
listener.settimeout(1)
received = listener.accept()[0].recv(99)
while select.select([listener], [], [], 0)[0]:
    received += listener.accept()[0].recv(99)
print(received)"""
CONNECT = "import socket, sys; s = socket.socket(socket.AF_UNIX); s.connect(sys.argv[1]); print(s.recv(999))"
OVERLAYS = """mkdir -p changes; mount -t tmpfs none changes
for path in /etc /usr /var; do
    mkdir changes$path changes$path.work
    mount -t overlay none -o lowerdir=$path,upperdir=$PWD/changes$path,workdir=$PWD/changes$path.work $path
done
rm -rf /var/lib/softhsm/tokens/*
"""
UNCHANGED_ROOT = Path(__file__).resolve().parents[1] / "support/unchanged_root.sh"
PREREMOVE = Path(__file__).resolve().parents[2] / "packaging/preremove.sh"


class Root(Project):
    @classmethod
    def install(cls):
        return cls.copy_binaries()

    def in_namespace(self, text):
        self.script("inside", text)
        return self.sh("unshare --mount ./inside")

    def test_group_shares_a_token_and_others_cannot_connect(self):
        self.sh(f"chmod 777 tokens; {ALICE}; init a; keygen a 01; chgrp -R 61300 tokens; chmod -R g+rwX tokens")
        with self.logged_in():
            self.sh(f"{BOB}; keygen a 02; sign a")
            [home] = set(self.daemons().values())
            refusal = self.sh(f"{EVE}; $AS python3 -c {shlex.quote(CONNECT)} {home}/s/token-0.sock")
            self.assertIn("can read the token", refusal)
            self.assertIn("No slot with token named", self.sh(f"{EVE}; sign a", ok=False))
        self.sh(f"chown -R 61303:61303 tokens; {EVE}; keygen a 03")
        self.assertEqual(self.keys(), ["01", "02", "03"])

    def test_reader_signs_but_cannot_write_and_sees_changes(self):
        self.sh(f"init a; keygen a 01; chmod -R a+rX tokens; {EVE} sign a; keygen a 02; {EVE} sign a 02")
        self.assertIn("CKR_TOKEN_WRITE_PROTECTED", self.sh(f"{EVE} keygen a 03", ok=False))

    def test_read_only_mount_works_and_can_be_unmounted_at_once(self):
        self.sh("(LIB=$SOFTHSM; init b; keygen b 01); init a; keygen a 01; sha256sum tokens/*/* >sums")
        printed = self.in_namespace("""mount --bind -o ro tokens tokens
            for token in a b; do sign $token; sign $token; keygen $token 02 || true; done
            umount tokens; sha256sum tokens/*/* | cmp sums""")
        self.assertEqual(printed.count("CKR_TOKEN_WRITE_PROTECTED"), 2, printed)

    def test_plan_meets_the_first_call_of_another_user(self):
        (self.folder / "plan").write_text('[[fault]]\nfunction = "C_Initialize"\nreturn = "CKR_GENERAL_ERROR"\n')
        self.sh(f"chmod 777 tokens; {ALICE} init a")
        for library in ("$LIB", "$PKCS11_MODULE"):
            self.script("tests", f"{ALICE}; $AS pkcs11-tool --module {library} -L")
            printed = self.sh("strongroom run --faults plan -- ./tests", ok=False)
            self.assertIn("CKR_GENERAL_ERROR", printed)
            self.assertNotIn("strongroom", printed)

    def test_planted_socket_or_directory_gets_nothing(self):
        self.sh(f"chmod 777 tokens; {ALICE}; init a; keygen a 01")
        with self.logged_in():
            [home] = set(self.daemons().values())
        self.stop_daemons()
        self.addCleanup(self.sh, f"rm -rf {home}")
        gate = home / "s/gate.sock"
        line = ["/usr/bin/python3", "-c", IMPOSTOR, gate]
        with subprocess.Popen(line, user=61303, umask=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as impostor:
            wait_until(gate.exists, lambda: "no socket")
            self.assertIn("belongs to the user with id 61303", self.complaint(f"{ALICE} sign a"))
            self.sh(f"{ALICE}; init b; keygen b 01; chmod 700 {home}; sign a")
            self.assertEqual(impostor.communicate()[0], b"b''\n")

    def test_leftovers_of_a_killed_daemon_block_nobody(self):
        self.sh(f"chmod 777 tokens; {ALICE}; init a; keygen a 01; chgrp -R 61300 tokens; chmod -R g+rwX tokens")
        self.kill(sorted(self.daemons(), key=self.workers().__contains__))
        self.sh(f"{BOB} keygen a 02; {ALICE} keygen a 03; strongroom softhsm status --path $LIB")
        self.assertEqual(self.keys(), ["01", "02", "03"])

    def test_each_user_of_a_token_of_softhsm_has_a_daemon(self):
        self.sh("LIB=$SOFTHSM; init a; keygen a 01; chgrp -R 61300 tokens; chmod -R g+rwX tokens")
        with self.logged_in():
            homes = self.sh(f"{ALICE}; sign a; ls -d /tmp/strongroom-token-*-$(printf %x $(stat -c %i tokens/*))-*")
        self.assertRegex(homes, r"-r0\n.*-r61301\n")
        self.sh(f"{ALICE} keygen a 02; {BOB} keygen a 03; {ALICE} sign a 03")
        self.assertEqual(self.keys(), ["01", "02", "03"])

    def test_object_of_another_user_blocks_only_the_import(self):
        self.sh(f"chmod 777 tokens; LIB=$SOFTHSM; ({ALICE}; init a; keygen a 01); keygen a 02")
        self.assertEqual(self.keys(before=f"{ALICE} LIB=$SOFTHSM"), ["01"])
        self.assertEqual(self.keys(before=ALICE), ["01"])
        refusal = self.sh(f"{ALICE}; $AS strongroom import softhsm --pin 1234", ok=False)
        self.assertIn("as a user who can read it", refusal)

    def test_retired_pin_that_cannot_be_erased_is_reported(self):
        self.sh("LIB=$SOFTHSM init a; user a --change-pin --new-pin first")
        self.sh("chgrp -R 61300 tokens; chmod -R g+rwX tokens")
        [token] = self.tokens.iterdir()

        warning = "an earlier PIN still decrypts"
        self.assertIn(warning, self.sh(f"{BOB} public a --pin first --change-pin --new-pin 1234"))
        self.assertNotEqual(opened_keys(token, "first"), [])
        self.assertNotIn(warning, self.sh("user a -O"))
        self.assertEqual(opened_keys(token, "first"), [])

    def test_user_who_may_not_read_the_configuration_gets_no_message(self):
        printed = self.in_namespace(f"""{OVERLAYS}
            chmod 750 /etc/softhsm; unset SOFTHSM2_CONF; {EVE}; ! $AS pkcs11-tool --module $LIB -L""")
        self.assertIn("CKR_GENERAL_ERROR", printed)
        self.assertNotIn("strongroom", printed)

    def test_on_copies_a_command_that_others_can_replace_or_cannot_run(self):
        self.env["LIB"] = str(self.folder / "lib/libsofthsm2.so")
        for change in ("chown 61301", "chmod 777", "chmod 700"):
            folder = self.copy_binaries()
            self.sh(f"{change} {folder}; {folder}/strongroom softhsm on --force --path $LIB; rm -r {folder}")
            self.sh(f"chmod 777 tokens; {BOB} init a; strongroom softhsm off --path $LIB; test ! -e lib")

    def test_on_sees_the_tokens_of_sudos_caller(self):
        printed = self.in_namespace(f"""{OVERLAYS}
            LIB=$SOFTHSM init real; install -D softhsm2.conf me/.config/softhsm2/softhsm2.conf
            echo "me:x:61301:61301::$PWD/me:/bin/sh" >>/etc/passwd
            ! SUDO_UID=61301 strongroom softhsm on""")
        self.assertIn("add --force", printed)

    def test_on_switches_each_installed_library(self):
        printed = self.in_namespace(f"""{OVERLAYS}
            own=/usr/local/lib/softhsm/libsofthsm2.so; install -D $SOFTHSM $own; cp $own before
            strongroom softhsm on >/dev/null
            for library in $SOFTHSM $own; do pkcs11-tool --module $library -I; done
            strongroom softhsm off; cmp before $own; cmp before $SOFTHSM""")
        self.assertEqual(printed.count("Strongroom in place of SoftHSM"), 2)
        self.assertIn("warning: Upgrading SoftHSM restores its library at /usr/local/", printed)

    def test_tokens_are_read_on_a_full_disk_that_also_has_tmp(self):
        self.sh("(LIB=$SOFTHSM; init b; keygen b 01); init a; keygen a 01")
        self.in_namespace(f"""mount -t tmpfs -o size=2m none /mnt; mkdir /mnt/{self.root.name}
            mount --bind {self.root} /mnt/{self.root.name}; cp -a tokens /mnt; mount --rbind /mnt /tmp; cd $PWD
            mount --bind /tmp/tokens tokens; ! cat /dev/zero >/tmp/filler
            sign a; sign b; ! keygen b 02""")

    def test_privileged_program_starts_nothing(self):
        self.sh("init a; keygen a 01")
        self.stop_daemons()
        printed = self.in_namespace(f"""{OVERLAYS}
            echo "directories.tokendir = $PWD/tokens" >/etc/softhsm/softhsm2.conf
            SOFTHSM2_CONF=ignored AS='setpriv --ruid 61301' sign a || true""")
        self.assertIn("a setuid or setgid program doesn't start one", printed)
        self.assertEqual(self.daemons(), {})

    def test_on_survives_the_package_and_off_restores_it(self):
        printed = self.in_namespace(f"""{OVERLAYS}
            LIB=$SOFTHSM real=$(realpath $SOFTHSM) diversions=$(dpkg-divert --list | sort)
            answers() {{ pkcs11-tool --module $LIB -I 2>&1 | grep ^Library; }}
            mkdir -p package/DEBIAN; tar -c $LIB $real | tar -xC package; echo newer >>package$real
            dpkg -s libsofthsm2 | grep -v ^Status >package/DEBIAN/control; dpkg-deb -Znone -b package new.deb
            (unset SOFTHSM2_CONF; init real; strongroom softhsm on || true; softhsm2-util --delete-token --token real)
            strongroom softhsm on; answers
            softhsm2-util --init-token --free --label a --pin 1234 --so-pin 123456; ls tokens/*/strongroom.key
            p11tool --list-token-urls | grep token=a
            dpkg --no-triggers -i new.deb; answers
            strongroom softhsm off; answers; cmp $real package$real
            dpkg --no-triggers --force-depends -P libsofthsm2; strongroom softhsm on; dpkg --no-triggers -i new.deb
            answers; strongroom softhsm off; diff -r $(dirname $real) package$(dirname $real)
            test "$diversions" = "$(dpkg-divert --list | sort)" """)
        self.assertIn("add --force", printed)
        answers = [line.split()[1] for line in printed.splitlines() if line.startswith("Library")]
        self.assertEqual(answers, ["Strongroom", "Strongroom", "Implementation", "Strongroom"])


class FileSystem(Project):
    def check_restored(self, preparation, steps):
        steps = f"answers() {{ pkcs11-tool --module {SOFTHSM} -I | grep Strongroom; }}; {steps}"
        line = shlex.join(map(str, [UNCHANGED_ROOT, BIN, preparation, steps]))
        return self.sh(f"cd $(mktemp -dp .); unshare --mount --net --pid --kill-child {line}")

    def test_off_restores_the_whole_file_system(self):
        own = f"install -D {SOFTHSM} /usr/local/lib/softhsm/libsofthsm2.so"
        self.check_restored(own, "strongroom softhsm on; strongroom softhsm on; answers; strongroom softhsm off")
        self.check_restored("", "for verb in on off; do strongroom softhsm $verb --path /opt/a/b/c.so; done")

    def test_on_leaves_the_diversion_and_the_files_of_others(self):
        refused = "if strongroom softhsm on; then false; fi; strongroom softhsm off"
        self.check_restored(f"dpkg-divert --local --no-rename --add $(realpath {SOFTHSM})", refused)

        [name] = [path.stem for path in self.root.glob(".strongroom-*.command")]
        for end in ("original", "command", "daemon", "defaults", "toml"):
            preparation = f"echo other > {SOFTHSM.resolve().with_name(name)}.{end}"
            # `on` changes nothing here, and the script expects some change.
            self.assertIn("has no record of it", self.check_restored(preparation, f"{refused}; touch /opt"))

    def test_removing_the_package_runs_both_off_commands(self):
        preparation = f"mv /srv/bin/* /usr/bin; echo {shlex.quote(PREREMOVE.read_text())} > /srv/preremove"
        steps = "strongroom softhsm on; strongroom cloudhsm on; answers; sh /srv/preremove remove"
        self.check_restored(f"{preparation}; rm -rf /run/systemd /var/lib/strongroom", steps)


if __name__ == "__main__":
    main()
