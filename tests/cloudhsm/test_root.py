"""`cloudhsm off` restores the whole file system. These tests need root, and change only a mount namespace."""

import subprocess
import tempfile
import unittest

import replay
from evidence import HERE

PRELUDE = """
system=$(dirname /usr/lib/*/libc.so.6) links="bin/cloudhsm-cli bin/configure-cli bin/configure-dyn bin/configure-jce
    bin/configure-openssl-provider bin/configure-pkcs11 lib/libcloudhsm_pkcs11.so lib/libcloudhsm_openssl_engine.so
    lib/libcloudhsm_openssl_provider.so lib/libcloudhsm_openssl.so lib/cloudhsm.so java/cloudhsm-jce-5.18.1.jar"
copies="libcloudhsm_pkcs11.so strongroom libstrongroom_openssl.so strongroom-jce.jar"
others="etc/cloudhsm-cli.cfg etc/cloudhsm-pkcs11.cfg include/pkcs11/cloudhsm_pkcs11_vendor_defs.h"
of_openssl=$(echo $system/{engines-3,engines-1.1,ossl-modules}/cloudhsm.so)
on() { strongroom cloudhsm on --jar /srv/ours.jar; }
refused() { if on; then false; fi; }
off() { strongroom cloudhsm off; }
put() { for path; do mkdir -p "$(dirname "$path")"; echo "$path" > "$path"; done; }
dangle() { for path; do mkdir -p "$(dirname "$path")"; ln -s /mnt/absent/strongroom "$path"; done; }
enter() { mkdir -p /opt/cloudhsm; cd /opt/cloudhsm; }
"""
# What commit c82ccfcd has installed, without a journal.
EARLIER = """
enter; mkdir bin etc java lib run strongroom
cp /srv/bin/{strongroom,libstrongroom_openssl.so} strongroom; cp /srv/ours.jar strongroom/strongroom-jce.jar
cp /srv/bin/libstrongroom_pkcs11.so strongroom/libcloudhsm_pkcs11.so
for link in $links; do
    case $link in
    bin/*) target=strongroom/strongroom ;;
    *pkcs11.so) target=strongroom/libcloudhsm_pkcs11.so ;;
    lib/cloudhsm.so) target=lib/libcloudhsm_openssl_provider.so ;;
    *.so) target=strongroom/libstrongroom_openssl.so ;;
    *) target=strongroom/strongroom-jce.jar ;;
    esac
    ln -s $PWD/$target $link
done
ln -s $PWD/lib/libcloudhsm_openssl_engine.so $system/engines-3/cloudhsm.so; cd /
"""


class FileSystem(unittest.TestCase):
    def check_restored(self, preparation, steps):
        preparation = f"{PRELUDE}rm -f $of_openssl; echo strongroom > /srv/ours.jar; {preparation}"
        line = ["unshare", "--mount", "--net", "--pid", "--kill-child", HERE / "../support/unchanged_root.sh"]
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}

        with tempfile.TemporaryDirectory() as folder:
            line += [replay.BIN, preparation, PRELUDE + steps]
            ended = subprocess.run(line, cwd=folder, text=True, timeout=2 * replay.LIMIT, check=False, **streams)
        self.assertEqual(ended.returncode, 0, ended.stdout[-4000:])

    def test_off_undoes_a_first_and_a_repeated_installation(self):
        steps = "on; strongroom cloudhsm on 5.1; (enter; ls $links $others $of_openssl); off | grep '\"left\":\\[]'"
        self.check_restored("", steps)

    def test_files_and_dangling_links_of_others_stay_at_each_path(self):
        for create in ("put", "dangle"):
            self.check_restored(f"enter; {create} $links $others $of_openssl", "refused; off")
            self.check_restored(f"enter; {create} $others $of_openssl", "on; off")
        self.check_restored("enter; mkdir strongroom; cd strongroom; put $copies", "refused; off")

    def test_directories_of_others_stay_whether_empty_or_not(self):
        folders = "{bin,etc,include/pkcs11,java,lib,run,strongroom} $system/{engines-1.1,ossl-modules}"
        self.check_restored(f"enter; mkdir -p {folders}", "off; on; off")

        steps = 'off; on; off | grep \'"left":.*"/opt/cloudhsm/strongroom/root.key"\''
        self.check_restored(f"enter; for folder in {folders}; do put $folder/root.key; done", steps)

    def test_library_that_was_copied_over_ours_stays(self):
        module = "/opt/cloudhsm/lib/libcloudhsm_pkcs11.so"
        for installation in ("on", EARLIER):
            steps = f"""{installation}
                echo other > {module}; refused; off | grep '"left":.*"{module}"'
                test $(cat {module}) = other; test ! -e /opt/cloudhsm/bin/cloudhsm-cli; rm -r /opt/cloudhsm"""
            self.check_restored("", steps)

    def test_installation_without_a_journal_is_upgraded_and_removed(self):
        for steps in ("off", "on; off"):
            self.check_restored("", EARLIER + steps)

        # After a downgrade, the earlier version has replaced a copy without changing the journal.
        self.check_restored("", "on; echo >> /opt/cloudhsm/strongroom/libcloudhsm_pkcs11.so; on; off")


if __name__ == "__main__":
    replay.main()
