#!/bin/sh
# Usage: build.sh OUTDIR VERSION. Makes OUTDIR/strongroom-junit-VERSION.jar with Debian's packages junit5 and
# default-jdk-headless. The same sources always make the same bytes.
set -eu
mkdir -p "$1"
jar=$(cd "$1" && pwd)/strongroom-junit-$2.jar
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
content=$work/content

javac --release 11 -encoding UTF-8 -Xlint:all ${STRONGROOM_TEST_DENY_WARNINGS:+-Werror} -d "$content" \
    -cp /usr/share/java/junit-platform-console-standalone.jar \
    src/strongroom/junit/*.java
# Maven's install:install-file reads the names and the version from here.
mkdir -p "$content/META-INF/maven/strongroom/strongroom-junit"
sed "s/@VERSION@/$2/" pom.xml > "$content/META-INF/maven/strongroom/strongroom-junit/pom.xml"
cp ../../LICENSE "$content/META-INF"
printf 'Automatic-Module-Name: strongroom.junit\nImplementation-Version: %s\n' "$2" > "$work/manifest"

# The order of files in a folder and their times differ each time.
cd "$content"
find . -type f | sed 's,^\./,,' | LC_ALL=C sort > "$work/files"
jar --create --file "$jar" --manifest "$work/manifest" --date 2000-01-01T00:00:00Z "@$work/files"
