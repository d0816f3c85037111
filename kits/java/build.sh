#!/bin/sh
# Usage: build.sh OUTDIR VERSION. Builds OUTDIR/strongroom-junit-VERSION.jar with Maven, and leaves no other file.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

mvn --batch-mode --quiet --file "$(dirname "$0")" -Doutput.directory="$work" -Djar.version="$2" package
mkdir -p "$1"
cp "$work"/strongroom-junit-*.jar "$1/strongroom-junit-$2.jar"
