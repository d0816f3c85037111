#!/bin/sh
# beside.sh PACKAGE: installs and removes the package beside one that has files at the paths of AWS's engine, jar and tools.
set -eu
cd "$(mktemp -d)"
files='lib/libcloudhsm_openssl_engine.so bin/configure-dyn bin/configure-pkcs11 bin/configure-jce java/cloudhsm-jce-5.16.2.jar'
mkdir -p other/DEBIAN other/opt/cloudhsm/lib other/opt/cloudhsm/bin other/opt/cloudhsm/java other/opt/cloudhsm/run
printf 'Package: other\nVersion: 1\nArchitecture: all\nMaintainer: nobody\nDescription: other\n' > other/DEBIAN/control
for file in $files; do
    echo "$file" > "other/opt/cloudhsm/$file"
done
dpkg-deb --build other
dpkg --install other.deb

dpkg --install "$1"
# The provider is free, and the engine isn't.
openssl list -providers -provider cloudhsm | grep 'status: active'
test -z "$(find /usr/lib/*/engines-3 -name cloudhsm.so)"
# A class path with all jars of the folder must have only the other package's, whichever was installed first.
test "$(ls /opt/cloudhsm/java)" = cloudhsm-jce-5.16.2.jar
dpkg --purge other
/usr/lib/strongroom/cloudhsm-links add
test -f /opt/cloudhsm/java/cloudhsm-jce-5.18.1.jar
dpkg --install other.deb
test "$(ls /opt/cloudhsm/java)" = cloudhsm-jce-5.16.2.jar

dpkg --purge strongroom
for file in $files; do
    cmp "other/opt/cloudhsm/$file" "/opt/cloudhsm/$file"
done
diff --recursive other/opt/cloudhsm /opt/cloudhsm/ | grep --invert-match '^Only in /opt/cloudhsm/: etc$' && exit 1
echo "The other package is unchanged."
