#!/bin/sh
# life.sh PACKAGE: installation, first signature, upgrade, removal and reinstallation, with or without systemd.
# shellcheck source=tests/packages/common.sh
. /tmp/common.sh

install_package
if has_systemd; then
    check_service
    systemctl is-enabled strongroom
else
    grep "doesn't run systemd.*strongroom up" said
fi
strongroom up --crypto-user $pin | grep --fixed-strings "\"module\":\"$(module)\""
token --keypairgen --key-type EC:prime256v1 --label first --id 01
token --read-object --type pubkey --id 01 --output-file /tmp/public.der
sign

# OpenSSL finds the engine by the links.
strongroom key generate-file --encoding reference-pem --path first.key --filter attr.label=first attr.class=private-key
CLOUDHSM_PIN=$pin openssl dgst -engine cloudhsm -sha256 -sign first.key -out signature /etc/passwd
openssl dgst -sha256 -verify /tmp/public.der -keyform DER -signature signature /etc/passwd

strongroom down
check_no_daemon
strongroom up --aws 127.0.0.1:5000
if has_systemd; then check_service; fi
/tmp/upgrade.sh "$package"
if has_systemd; then check_service; fi
strongroom status | grep --fixed-strings http://127.0.0.1:5000

remove_package
check_no_daemon
test -z "$(find /opt /usr/lib /usr/lib64 -name '*cloudhsm*')"
test -z "$(find /etc/systemd /run -name 'strongroom*')"

install_package
if has_systemd; then
    check_service
    systemctl is-enabled strongroom
else
    strongroom up
fi
sign
