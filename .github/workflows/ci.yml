# All logic is in `cargo xtask`, so that each step can be repeated on a developer's machine.
name: CI

on:
  pull_request:
  push:
    branches: [main]
  release:
    types: [published]
  schedule:
    - cron: "23 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  linux:
    runs-on: ubuntu-24.04
    # The tests install Debian's packages, and create namespaces and mounts.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add clippy rustfmt
      - name: The default level, and the slow tests that the changes can affect
        if: github.event_name == 'pull_request' || github.event_name == 'push'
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
        if: github.event_name != 'pull_request' && github.event_name != 'push'
        run: cargo xtask test --full

  oldest-rust:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.90-bookworm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - run: rustup component add clippy
      - run: cargo xtask oldest-rust

  dependencies:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.95-bookworm
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - run: cargo xtask deny

  native:
    strategy:
      fail-fast: false
      matrix:
        system: [windows-2025, macos-15]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.12"
      - run: cargo xtask native

  release:
    if: github.event_name == 'release'
    needs: [linux, oldest-rust, dependencies, native]
    runs-on: ubuntu-24.04
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: cargo xtask dist --target all --target windows --target macos
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/dist

  # Only this job can write to the repository, and it runs none of its code.
  attach:
    needs: release
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    timeout-minutes: 15
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: packages
      - run: gh release upload "$GITHUB_REF_NAME" ./* --repo "$GITHUB_REPOSITORY"
        env:
          GH_TOKEN: ${{ github.token }}
