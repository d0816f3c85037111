#!/bin/sh
# Usage: check.sh JAR PROVIDER WORKDIR. Tests the JAR that build.sh made, with a copy of the sample in WORKDIR and with
# the tests in this folder. PROVIDER is the jar of kits/jce. Prints something only if a test fails. STRONGROOM_BIN_DIR
# or PATH leads to `strongroom`. Needs Debian's packages junit5 and default-jdk-headless. JUNIT can name another jar of
# JUnit's console launcher; JUnit 6 also needs JUNIT_COMMAND=execute.
set -eu
mkdir -p "$3"
work=$(cd "$3" && pwd)
provider=$(realpath "$2")
path=$(realpath "$1"):${JUNIT:-/usr/share/java/junit-platform-console-standalone.jar}
here=$(cd "$(dirname "$0")" && pwd)

compile() {
    folder=$1
    shift
    javac -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -Xlint:all ${STRONGROOM_TEST_DENY_WARNINGS:+-Werror} -cp "$path" -d "$folder" "$@"
    path=$path:$folder
}

run_tests() {
    # Starting takes most of the time.
    java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$path" org.junit.platform.console.ConsoleLauncher ${JUNIT_COMMAND:-} \
        --scan-classpath "$1" --fail-if-no-tests --disable-banner --disable-ansi-colors \
        --config junit.jupiter.execution.parallel.enabled=true \
        --config junit.jupiter.execution.parallel.mode.default=concurrent
}

# Prints the Nth block of Java in the guide.
page_block() {
    awk -v wanted="$1" '/^```java$/ { is_code = ++blocks == wanted; next } /^```$/ { is_code = 0 } is_code' \
        "$here/../../docs/guides/junit.md"
}

check() {
    rm -rf "$work/sample"
    cp -r "$here/sample" "$work"
    cd "$work/sample"
    page_block 1 > src/test/java/SigningTest.java
    {
        echo 'import java.time.*; import java.util.*; import org.junit.jupiter.api.*; import strongroom.junit.*;'
        echo "@SuppressWarnings(\"try\") class PageFaultsTest { $(page_block 2) }"
    } > src/test/java/PageFaultsTest.java
    compile classes src/main/java/example/*.java src/test/java/example/*.java src/test/java/*.java
    run_tests classes
    # The exit code is 0 only if faults happened, and none had a finding.
    "${STRONGROOM_BIN_DIR:+$STRONGROOM_BIN_DIR/}strongroom" explore --out "$work/explored" \
        --calls 'C_Sign*' --failures error \
        -- java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$path" org.junit.platform.console.ConsoleLauncher ${JUNIT_COMMAND:-} \
        --select-class example.DocumentSignerTest --details none --disable-banner
    grep -r '{"test":"example.DocumentSignerTest#aSignatureBelongsToItsDocument"}' "$work/explored/baseline"
    # The sample has shown that SunPKCS11 doesn't need this jar.
    path=$path:$provider
    compile "$work/tests" "$here"/tests/strongroom/junit/*.java
    cp "$here/tests/hsm.toml" .
    # The extension and --jce must override a developer's own login.
    export HSM_USER=somebody HSM_PASSWORD=of-another-cluster
    run_tests "$work/tests"
    "${STRONGROOM_BIN_DIR:+$STRONGROOM_BIN_DIR/}strongroom" explore --jce --out "$work/explored-jce" \
        --calls C_Sign --failures error \
        -- java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$path" strongroom.junit.Application
}

# `set -e` doesn't work in a condition.
set +e
(set -e; check) > "$work/output" 2>&1
code=$?
[ $code = 0 ] || cat "$work/output"
exit $code
