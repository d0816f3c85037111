#!/bin/sh
# java.sh SIZE: finds the Java provider, a jar of that many bytes, and its tool where AWS's build files and guide do.
set -eu
links=/usr/lib/strongroom/cloudhsm-links
$links add ../5.16.2 2> /dev/null && exit 1
$links add 5.16.2
for version in 5.10.0 5.16.2 5.18.0 5.18.1; do
    test "$(wc -c < /opt/cloudhsm/java/cloudhsm-jce-$version.jar)" = "$1"
done
/opt/cloudhsm/bin/configure-jce --enable-ecdh-without-kdf
grep '"enable_ecdh_without_kdf": true' /opt/cloudhsm/etc/cloudhsm-jce.cfg
rm /opt/cloudhsm/etc/cloudhsm-jce.cfg
