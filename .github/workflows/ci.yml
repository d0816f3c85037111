# All logic is in xtask/, so that each step can be repeated on a developer's machine.
name: CI

on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "23 3 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  linux:
    runs-on: ubuntu-24.04
    # The tests install Debian's packages, and create namespaces and mounts.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    timeout-minutes: 180
    env:
      STRONGROOM_TEST_DENY_WARNINGS: 1
      # When release.yml calls this workflow, the event is the push of a tag, or a run by hand.
      IS_CHANGE: ${{ github.event_name == 'pull_request' || (github.event_name == 'push' && github.ref_type == 'branch') }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add clippy rustfmt
      - name: The default level, and the slow tests that the changes can affect
        if: env.IS_CHANGE == 'true'
        # A first or forced push has no earlier commit here.
        run: |
          if git cat-file -e "$BASE^{commit}"; then
            cargo xtask test --since "$BASE"
          else
            cargo xtask test --full
          fi
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
      - name: The full level, daily and before a release
        if: env.IS_CHANGE != 'true'
        run: cargo xtask test --full

  # The README's two commands, as an ordinary user types them in a minimal system.
  debian:
    strategy:
      fail-fast: false
      matrix:
        release: [bookworm, trixie]
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-slim-${{ matrix.release }}
      options: --privileged --init
    timeout-minutes: 90
    steps:
      - run: apt-get -qq update && apt-get -qq install git sudo && rustup component add clippy rustfmt
      - uses: actions/checkout@v5
      - run: useradd --create-home --shell /bin/bash user && chown -R user .
      - name: The quickstart, without sudo
        run: runuser -u user -- cargo xtask quickstart
      - name: Allow sudo, and user namespaces, which the runner's kernel restricts
        run: |
          echo 'user ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/user
          echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: runuser -u user -- cargo xtask test

  # The same without a container, with the runner's own user, Rust, JDK and AWS CLI.
  ubuntu:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - run: cargo xtask quickstart
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: cargo xtask test

  newest-rust:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    container:
      image: rust:latest
      options: --privileged --init
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Plain cargo test, before anything is installed
        run: cargo test --locked && cargo clean
      - run: rustup component add clippy rustfmt
      - run: cargo xtask test

  # The manual's recipes with the newest OpenSSL, NGINX, libp11 and pkcs11-provider.
  newest-clients:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    container:
      image: debian:unstable
      options: --privileged --init
    timeout-minutes: 90
    steps:
      - run: apt-get -qq update && apt-get -qq install ca-certificates cargo gcc git pkcs11-provider
      - uses: actions/checkout@v5
      - run: cargo xtask quickstart
      - run: cargo xtask test manual::recipes --full

  dependencies:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-bookworm
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - run: cargo xtask deny

  # These are the builds that users get from source, by MSVC and Xcode. release.yml tests the packages.
  native:
    strategy:
      fail-fast: false
      matrix:
        system: [windows-2025, macos-15]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: cargo xtask native
      - if: runner.os == 'Windows'
        run: python xtask/release/ksp.py target/native/Scripts/strongroom.exe
