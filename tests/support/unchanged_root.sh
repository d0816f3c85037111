#!/bin/bash
# unchanged_root.sh BIN PREPARATION STEPS: fails if the steps leave any difference in the file system.
#
# Both are scripts for bash. They run as root on an overlay of the whole system, with the programs of the
# directory BIN in their PATH. Run this in new mount and PID namespaces, in an empty directory.
set -euo pipefail

mkdir layers
mount --types tmpfs none layers
cd layers
mkdir before after prepared changed work1 work2

# inside ROOT SCRIPT
inside() {
    mount --rbind /dev "$1/dev"
    mount --types proc none "$1/proc"
    # Other tests change the machine's /tmp.
    mount --types tmpfs none "$1/tmp"
    env --ignore-environment PATH=/srv/bin:/usr/sbin:/usr/bin chroot "$1" bash -euxc "$2"
    test -z "$(ls -A "$1/tmp")"
    umount --lazy "$1/dev" "$1/proc" "$1/tmp"
}

# Prints each path that the steps have touched, with the entries of directories.
describe() {
    (cd changed && find . -print0) | while IFS= read -r -d '' path; do
        if [ -e "$1/$path" ] || [ -L "$1/$path" ]; then
            (cd "$1" && find "$path" -maxdepth 1 -printf '%p %y %m %U:%G %l\n')
        fi
        if [ "$path" = ./var/lib/dpkg/diversions ]; then
            # dpkg writes its diversions in any order, with three lines for each.
            paste - - - < "$1/$path"
        elif [ -f "$1/$path" ] && [ ! -L "$1/$path" ]; then
            (cd "$1" && sha256sum "$path")
        fi
    # dpkg keeps the previous version of its list of diversions.
    done | grep --invert-match /var/lib/dpkg/diversions-old | sort --unique
}

mount --types overlay --options lowerdir=/,upperdir=prepared,workdir=work1 none before
install -D --target-directory before/srv/bin "$1"/{strongroom,libstrongroom_pkcs11.so,libstrongroom_openssl.so}
inside before "rm -rf /opt/cloudhsm /var/lib/softhsm/tokens/*; $2"
umount before

mount --types overlay --options lowerdir=prepared:/ none before
mount --types overlay --options lowerdir=prepared:/,upperdir=changed,workdir=work2 none after
inside after "$3"

test -n "$(ls -A changed)"
describe before > before.txt
describe after > after.txt
diff before.txt after.txt
