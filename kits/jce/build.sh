#!/bin/sh
# Usage: build.sh OUTDIR VERSION [LIBRARY...]. Makes OUTDIR/strongroom-jce-VERSION.jar with Debian's package
# default-jdk-headless. A LIBRARY is the libstrongroom_jce.so of one processor, or strongroom_jce.dll; the default
# is that of `cargo build --release`. The same sources and libraries always make the same bytes.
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
content=$work/content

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
    mkdir -p "$content/META-INF/native/${place%/*}"
    cp "$library" "$content/META-INF/native/$place"
done

cd "$here"
find src -name '*.java' > "$work/sources"
# Newer compilers warn that Java 8 is old.
javac --release 8 -encoding UTF-8 -Xlint:all,-options ${STRONGROOM_TEST_DENY_WARNINGS:+-Werror} -d "$content" "@$work/sources"
# Java 15 and later prefer these classes, which implement interfaces that Java 8 lacks.
find src15 -name '*.java' > "$work/sources"
javac --release 15 -encoding UTF-8 -Xlint:all,-options ${STRONGROOM_TEST_DENY_WARNINGS:+-Werror} -cp "$content" -d "$content/META-INF/versions/15" "@$work/sources"
cp ../../LICENSE "$content/META-INF"
printf 'Automatic-Module-Name: com.amazonaws.cloudhsm.jce\nImplementation-Title: Strongroom\nImplementation-Version: %s\n' \
    "$version" > "$work/manifest"
echo 'Multi-Release: true' >> "$work/manifest"

# The order of files in a folder and their times differ each time.
cd "$content"
find . -type f | sed 's,^\./,,' | LC_ALL=C sort > "$work/files"
jar --create --file "$jar" --manifest "$work/manifest" --date 2000-01-01T00:00:00Z "@$work/files"
