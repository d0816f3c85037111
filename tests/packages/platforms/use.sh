#!/bin/sh
# use.sh PACKAGE: installs a package in this system, and signs by PKCS#11, in a forked child, by OpenSSL and by Java.
# Prints the times that try.sh reads.
# shellcheck disable=SC2016
set -eux
cd /srv
date '+began %s.%N'
case $1 in
*.deb) dpkg --install "$1" ;;
# This system's libraries aren't in RPM's database.
*.rpm) rpm --install --nodeps "$1" ;;
*.whl)
    python3 -m venv here
    here/bin/pip install --quiet --no-index "$1"
    ;;
*.tar.gz)
    tar xzf "$1"
    mv strongroom-* here
    ;;
esac
PATH=/srv/here/bin:$PATH
/tmp/try.sh
date '+signed %s.%N'

strongroom run --nodes 1 -- sh -c 'MODULE=$PKCS11_MODULE PIN=$PKCS11_PIN python3 /tmp/fork.py'

# In SoftHSM's place, a client can unload the module. What happens then depends on the packages' linker.
mkdir tokens
echo 'directories.tokendir = tokens' >softhsm2.conf
strongroom softhsm on --path libsofthsm2.so
SOFTHSM2_CONF=softhsm2.conf python3 -c '
import _ctypes, ctypes, os
for _ in range(2):
    library = ctypes.CDLL("./libsofthsm2.so")
    assert library.C_Initialize(None) == 0
    _ctypes.dlclose(library._handle)
assert os.waitpid(os.fork() or os._exit(0), 0)[1] == 0'

strongroom run --nodes 1 --openssl -- sh -ec '
    strongroom key generate-asymmetric-pair ec --curve secp256r1 --public-label web --private-label web --private-attributes sign=true
    strongroom key generate-file --encoding reference-pem --path web.key --filter attr.label=web attr.class=private-key
    strongroom key generate-file --encoding pem --path web.pub --filter attr.label=web attr.class=public-key
    for way in "-engine cloudhsm" "-provider cloudhsm -provider default"; do
        openssl dgst $way -sha256 -sign web.key -out signature web.pub
        openssl dgst -sha256 -verify web.pub -signature signature web.pub
    done'

case $1 in
*.whl) ;;
*)
    jar=$(dirname "$(command -v strongroom)")/../lib/strongroom/strongroom-jce.jar
    strongroom run --nodes 1 --jce -- java -cp "$jar:/tmp" Hello
    ;;
esac
