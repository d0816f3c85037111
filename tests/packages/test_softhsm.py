"""Podman builds and runs the Dockerfile of docs/guides/softhsm.md."""

import shutil

from sandbox import Guide, main, package, run, save_script

# The test has no network, so the base image has SoftHSM already: the packages of this machine, packed again.
REPACK = """#!/bin/sh -e
for name in softhsm2 libsofthsm2; do
    mkdir -p "$1/$name/DEBIAN"
    dpkg -s $name | grep -Ev '^(Status|Depends|Config-Version):' >"$1/$name/DEBIAN/control"
    dpkg -L $name | grep -E '^/usr/(bin|lib)/' | tar -c --no-recursion -T - | tar -xC "$1/$name"
    dpkg-deb -Znone --build "$1/$name" "$2/tmp/$name.deb"
done
chroot "$2" sh -c 'dpkg -i /tmp/*.deb && rm /tmp/*.deb'
"""
# With these mounts, all state of Podman ends with the test's namespaces.
PODMAN = """#!/bin/sh -e
for folder in /run /var/lib; do mount -t tmpfs -o mode=755 none $folder; done
mount -t cgroup2 none /sys/fs/cgroup
podman() { command podman --storage-driver vfs --runtime crun --cgroup-manager cgroupfs --events-backend none "$@"; }

tar -cC "$1" . | podman import --change "ENV PATH=$PATH" - localhost/base
# In one layer, the token keeps its inode, so the next step meets what the killed daemon has left.
podman build --from localhost/base --pull-never --network none --layers=false \\
    --runtime-flag cgroup-manager=disabled --ulimit nofile=1024:1024 --ulimit nproc=1024:1024 --tag localhost/tests "$2"
podman run --network none --cgroups disabled --ulimit host --pull never localhost/tests sh -ec '
    id -un
    pkcs11-tool --module /usr/lib/softhsm/libsofthsm2.so --show-info
    echo data | pkcs11-tool --module /usr/lib/softhsm/libsofthsm2.so --pin 1234 --sign -m ECDSA | wc -c'
"""


class Dockerfile(Guide):
    page = "docs/guides/softhsm.md"

    def test_user_signs_with_roots_token(self):
        root = self.debian()
        context = self.folder / "context"
        context.mkdir()
        shutil.copy(package("strongroom_*.deb"), context)
        (context / "Dockerfile").write_text(self.block("USER app"))
        for name, text in [("repack", REPACK), ("podman", PODMAN)]:
            save_script(self.folder / name, text)

        run([self.folder / "repack", self.folder, root])
        printed = run(["unshare", "--mount", self.folder / "podman", root, context])
        self.assertRegex(printed, r"(?s)\napp\n.*Strongroom in place of SoftHSM.*\n64\n$")


if __name__ == "__main__":
    main()
