#!/bin/bash
# try.sh TARGET [JAVAC_PATH]: installs each package of TARGET/dist in a clean Debian system and uses it. Prints
# its size and the time to the first signature. Packages for another processor run in an emulator.
# `cargo xtask try` runs this as root, whose PATH may lack javac. JAVAC_PATH is the PATH for javac.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
dist=$1/dist
systems=$1/platforms
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
export LC_ALL=C

# make_system PROCESSOR ARCHITECTURE: makes a Debian system with clients, once.
make_system() {
    [ ! -e "$systems/$1.tar" ] || return 0
    mkdir -p "$systems"
    "$here/emulate.sh" "$1" mmdebstrap --quiet --variant=minbase --skip=check/qemu --architectures="$2" \
        --include=opensc,openssl,openjdk-17-jre-headless,python3-venv,rpm bookworm "$systems/part.tar"
    mv "$systems/part.tar" "$systems/$1.tar"
}

# report PROCESSOR PACKAGE COMMAND ARGS: runs the command, whose output has the times of its start and of the first signature.
report() {
    local processor=$1 package=$2
    shift 2
    if ! timeout 900 "$here/emulate.sh" "$processor" "$@" > "$work/said" 2>&1; then
        cat "$work/said" >&2
        echo "$package doesn't work on $processor." >&2
        exit 1
    fi
    awk -v name="${package##*/}" -v size="$(stat --format %s "$package")" -v processor="$processor" '
        $1 == "began" { began = $2 }
        $1 == "signed" && NF == 2 { printf "%-55s %-8s %5.1f MB %5.1f s\n", name, processor, size / 1e6, $2 - began }' "$work/said"
}

# in_system PROCESSOR PACKAGE
in_system() {
    local root=$work/root
    mkdir "$root"
    tar --extract --numeric-owner --exclude='./dev/*' --file "$systems/$1.tar" --directory "$root"
    cp "$2" "$here/use.sh" "$here/../try.sh" "$here/../../support/programs/fork.py" "$work/Hello.class" "$root/tmp"
    report "$1" "$2" "$here/../enter.sh" "$root" env -i LANG=C.UTF-8 HOME=/root PATH=/usr/sbin:/usr/bin \
        /tmp/use.sh "/tmp/${2##*/}"
    rm -rf --one-file-system "$root"
}

images=("$dist"/strongroom-*-image.tar)
[ -f "${images[0]}" ] || {
    echo "$dist has no packages: run \`cargo xtask dist\` first." >&2
    exit 1
}
sed -n '/^import com.amazonaws/,/^}/p; /^}/q' "$here/../../../docs/guides/java-provider.md" > "$work/Hello.java"
PATH=${2:-$PATH} javac --release 17 -cp "$dist"/strongroom-jce-*.jar "$work/Hello.java"
for names in x86_64:amd64 aarch64:arm64; do
    processor=${names%:*} architecture=${names#*:}
    compgen -G "$dist/*_$architecture.deb" > /dev/null || continue
    make_system "$processor" "$architecture"
    for package in "$dist"/*{_"$architecture".deb,."$processor".rpm,_"$processor".whl,-"$processor"-linux.tar.gz}; do
        in_system "$processor" "$package"
    done
    report "$processor" "${images[0]}" unshare --cgroup --mount --net --pid --fork --kill-child --mount-proc \
        "$here/container.sh" "${images[0]}" "$architecture"
done

# The JUnit extension has no native code, so one architecture is enough.
for archive in "$dist"/*-"$(uname -m)"-linux.tar.gz; do
    [ -f "$archive" ] || { echo "The JUnit extension wasn't tried: no archive is for this machine."; break; }
    tar --extract --strip-components=1 --file "$archive" --directory "$work"
    env -u STRONGROOM_BIN_DIR PATH="$work/bin:$PATH" LC_ALL=C.UTF-8 "$here/../../../kits/java/check.sh" \
        "$dist"/strongroom-junit-*.jar "$dist"/strongroom-jce-*.jar "$work/junit"
    echo "The JUnit extension passes its tests."
done
