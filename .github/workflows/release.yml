# A pushed tag publishes a release. A run by hand is a rehearsal, and publishes nothing.
# docs/internals/releases.md has the owner's steps. This workflow has never run.
name: Release

on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - if: github.ref_type == 'tag'
        run: python3 xtask/release/manifest.py tag "$GITHUB_REF_NAME"

  ci:
    needs: version
    uses: ./.github/workflows/ci.yml

  # Only this job makes packages. The later ones test and publish these very files.
  build:
    needs: version
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: cargo xtask dist --target all --target windows --target macos
      - run: python3 xtask/release/manifest.py files target/dist
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: target/dist
          if-no-files-found: error

  smoke:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-24.04, ubuntu-24.04-arm, windows-2025, macos-15]
        include:
          - system: windows-2025
            options: --ksp
    runs-on: ${{ matrix.system }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "25"
      - uses: actions/download-artifact@v8
        with:
          name: packages
          path: target/dist
      - run: python xtask/release/smoke.py target/dist ${{ matrix.options }}

  # This adds the .deb, the .rpm, the image, the OpenSSL library and the JUnit extension.
  clean-systems:
    needs: build
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: packages
          path: target/dist
      - run: cargo xtask try

  # Only this job can write to the repository, and it runs none of its code.
  publish:
    if: github.event_name == 'push'
    needs: [ci, smoke, clean-systems]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    timeout-minutes: 30
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: packages
      - run: sha256sum --check SHA256SUMS
      - run: >-
          gh release create "$GITHUB_REF_NAME" ./* --repo "$GITHUB_REPOSITORY" --verify-tag
          --title "Strongroom ${GITHUB_REF_NAME#v}"
          --notes "[Changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)"
        env:
          GH_TOKEN: ${{ github.token }}

  pypi:
    if: vars.PUBLISH_TO_PYPI == 'true'
    needs: publish
    runs-on: ubuntu-24.04
    environment: pypi
    # Trusted publishing needs no stored token.
    permissions:
      id-token: write
    timeout-minutes: 30
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: packages
      - run: mkdir dist && mv ./*.whl dist
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          # A second run can then complete an interrupted upload.
          skip-existing: true

  image:
    if: vars.CONTAINER_IMAGE != ''
    needs: publish
    runs-on: ubuntu-24.04
    environment: registry
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: packages
          path: target/dist
      - run: xtask/release/push_image.sh target/dist/strongroom-*-image.tar "$GITHUB_REF_NAME"
        env:
          CONTAINER_IMAGE: ${{ vars.CONTAINER_IMAGE }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
