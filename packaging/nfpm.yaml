# The .deb. `cargo xtask dist` runs nfpm in a folder with these files, and replaces VERSION and ARCH_TRIPLET.
name: strongroom
arch: ARCH
version: VERSION
section: utils
priority: optional
maintainer: The Strongroom developers
description: |
  software HSM cluster that behaves like AWS CloudHSM
  Applications use their keys by PKCS#11, while the keys stay in a daemon with
  several HSM nodes. Nodes can be made to fail, to test software that depends
  on HSMs.
license: Apache-2.0
depends:
  - libc6 (>= 2.17)
  - passwd
recommends:
  - opensc
contents:
  - src: strongroom
    dst: /usr/bin/strongroom
  - src: libstrongroom_pkcs11.so
    dst: /usr/lib/ARCH_TRIPLET/pkcs11/libstrongroom_pkcs11.so
  # postinstall.sh links these to OpenSSL's folders and to /opt/cloudhsm.
  - src: libstrongroom_openssl.so
    dst: /usr/lib/strongroom/libstrongroom_openssl.so
  - src: libstrongroom_openssl.so
    dst: /usr/lib/strongroom/cloudhsm.so
    type: symlink
  - src: strongroom-jce.jar
    dst: /usr/lib/strongroom/strongroom-jce.jar
  - src: cloudhsm-links
    dst: /usr/lib/strongroom/cloudhsm-links
  - src: strongroom.service
    dst: /usr/lib/systemd/system/strongroom.service
  - src: strongroom.module
    dst: /usr/share/p11-kit/modules/strongroom.module
  - src: man/*.gz
    dst: /usr/share/man/man1/
  - src: completions/strongroom.bash
    dst: /usr/share/bash-completion/completions/strongroom
  - src: completions/_strongroom
    dst: /usr/share/zsh/vendor-completions/_strongroom
  - src: completions/strongroom.fish
    dst: /usr/share/fish/vendor_completions.d/strongroom.fish
  - src: config.toml
    dst: /usr/share/doc/strongroom/examples/config.toml
  - src: LICENSE
    dst: /usr/share/doc/strongroom/copyright
deb:
  triggers:
    # dpkg runs postinstall.sh when another package changes this folder.
    interest_noawait:
      - /opt/cloudhsm/java
scripts:
  postinstall: postinstall.sh
  preremove: preremove.sh
  postremove: postremove.sh
