#!/bin/sh
# Usage: build.sh OUTDIR VERSION [LIBRARY...]. Builds OUTDIR/strongroom-jce-VERSION.jar with Maven, and leaves no
# other file. A LIBRARY is the libstrongroom_jce.so of one processor, or strongroom_jce.dll; the default is that of
# `cargo build --release`.
set -eu
fail() {
    echo "build.sh: $1" >&2
    exit 1
}
# Prints bytes of the library in hexadecimal: bytes_at OFFSET COUNT.
bytes_at() {
    od -An -j"$1" -N"$2" -tx1 "$library" | tr -d ' '
}
[ $# -ge 2 ] || fail "usage: build.sh OUTDIR VERSION [LIBRARY...]"
here=$(cd "$(dirname "$0")" && pwd)
mkdir -p "$1"
version=$2
jar=$(cd "$1" && pwd)/strongroom-jce-$version.jar
shift 2
[ $# -gt 0 ] || set -- "${CARGO_TARGET_DIR:-$here/../../target}/release/libstrongroom_jce.so"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

for library; do
    [ -f "$library" ] || fail "$library doesn't exist: run \`cargo build --release\` first"
    if [ "$(bytes_at 0 2)" = 4d5a ]; then
        # The signature and the field Machine of the PE header, whose offset is at 60.
        [ "$(bytes_at "$(od -An -j60 -N4 -tu4 --endian=little "$library" | tr -d ' ')" 6)" = 504500006486 ] ||
            fail "$library isn't a Windows library for x86-64"
        place=windows-x86_64/strongroom_jce.dll
    else
        # The field e_machine of the ELF header.
        case $(bytes_at 18 2) in
        3e00) place=linux-x86_64/libstrongroom_jce.so ;;
        b700) place=linux-aarch64/libstrongroom_jce.so ;;
        *) fail "$library is no Linux library for x86-64 or aarch64" ;;
        esac
    fi
    mkdir -p "$work/native/${place%/*}"
    cp "$library" "$work/native/$place"
done

# The POM's own check only knows the library of one processor.
mvn --batch-mode --quiet --file "$here" -Doutput.directory="$work/output" -Djar.version="$version" \
    -Dnative.directory="$work/native" -Denforcer.skip package
cp "$work"/output/strongroom-jce-*.jar "$jar"
