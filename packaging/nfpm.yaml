# The .deb and the .rpm. `cargo xtask dist` runs nfpm in a folder with these files, and replaces ARCH, VERSION and ARCH_TRIPLET.
name: strongroom
arch: ARCH
version: VERSION
section: utils
priority: optional
maintainer: The Strongroom developers
description: |
  software HSM cluster that behaves like AWS CloudHSM
  Applications use their keys through PKCS#11, while the keys stay in a daemon
  that runs several HSM nodes. You can make nodes and calls fail, to test
  software that depends on HSMs.
license: Apache-2.0
overrides:
  deb:
    depends:
      - libc6 (>= 2.17)
      - passwd
  rpm:
    depends:
      - glibc >= 2.17
      - shadow-utils
recommends:
  - ca-certificates
  - opensc
contents:
  - src: strongroom
    dst: /usr/bin/strongroom
  - src: libstrongroom_pkcs11.so
    dst: /usr/lib/ARCH_TRIPLET/pkcs11/libstrongroom_pkcs11.so
    packager: deb
  - src: libstrongroom_pkcs11.so
    dst: /usr/lib64/pkcs11/libstrongroom_pkcs11.so
    packager: rpm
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
    packager: deb
  - src: completions/_strongroom
    dst: /usr/share/zsh/site-functions/_strongroom
    packager: rpm
  - src: completions/strongroom.fish
    dst: /usr/share/fish/vendor_completions.d/strongroom.fish
  # Not in /usr/share/doc, which small systems leave out.
  - src: alerts.yml
    dst: /usr/share/strongroom/alerts.yml
  - src: dashboard.json
    dst: /usr/share/strongroom/dashboard.json
  - src: config.toml
    dst: /usr/share/doc/strongroom/examples/config.toml
  - src: LICENSE
    dst: /usr/share/doc/strongroom/copyright
    packager: deb
  - src: LICENSE
    dst: /usr/share/licenses/strongroom/LICENSE
    type: license
    packager: rpm
  # RPM removes only the folders that a package names.
  - { dst: /usr/lib/strongroom, type: dir, packager: rpm }
  - { dst: /usr/share/strongroom, type: dir, packager: rpm }
  - { dst: /usr/share/doc/strongroom, type: dir, packager: rpm }
  - { dst: /usr/share/doc/strongroom/examples, type: dir, packager: rpm }
  - { dst: /usr/share/licenses/strongroom, type: dir, packager: rpm }
rpm:
  summary: Software HSM cluster that behaves like AWS CloudHSM
  group: Applications/System
  # Otherwise the package names the machine that made it.
  buildhost: localhost
  # The rpm of Amazon Linux 2 doesn't read zstd.
  compression: gzip
deb:
  triggers:
    # dpkg runs postinstall.sh when another package changes this folder.
    interest_noawait:
      - /opt/cloudhsm/java
scripts:
  postinstall: postinstall.sh
  preremove: preremove.sh
  postremove: postremove.sh
