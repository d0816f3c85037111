#!/bin/sh
# restore.sh PACKAGE STORE LOST DAMAGED: types the commands of docs/backups.md as root, while the daemon runs as the package's user.
set -e
package=$1 store=$2 lost=$3 damaged=$4
home=/var/lib/strongroom
# The daemon's user can't read this folder.
cd "$(mktemp -d)"

# As systemd does, which this system lacks.
start_service() {
    command=$(sed -n 's/^ExecStart=//p' /usr/lib/systemd/system/strongroom.service)
    (umask 077 && exec setpriv --reuid strongroom --regid strongroom --clear-groups --no-new-privs sh -c "cd / && exec $command") &
    timeout 60 sh -c 'until strongroom status | grep --quiet "\"running\":true"; do sleep 0.1; done'
}

stop_service() {
    kill $!
    wait $!
}

new_machine() {
    dpkg --purge strongroom
    rm -rf $home
    dpkg --install "$package"
    start_service
    test -e $home/root.key
}

token() {
    pkcs11-tool --module "$module" --login --pin app:1234-secret "$@"
}

sign() {
    token --sign --mechanism ECDSA-SHA256 --id 01 --signature-format openssl --input-file up.json --output-file signature
    openssl dgst -sha256 -verify public.der -keyform DER -signature signature up.json
}

new_machine
strongroom up --crypto-user app:1234-secret > up.json
module=$(sed 's/.*"module":"\([^"]*\)".*/\1/' up.json)
token --keypairgen --key-type EC:prime256v1 --label first --id 01
token --read-object --type pubkey --id 01 --output-file public.der
eval "$store"
stop_service

new_machine
eval "$lost"
sign
stop_service

# Somebody has run `strongroom up` first.
new_machine
strongroom up
eval "$lost" | grep --fixed-strings 'add --replace'
eval "$lost --replace"
sign

strongroom backup create
stop_service
truncate --size 0 $home/clusters/default/db
start_service
eval "$damaged"
stop_service
start_service
sign

# The copies of the keys also open later backups.
strongroom backup create > printed
strongroom backup copy --id "$(grep --only-matching 'backup-[a-z0-9]*' printed | head -1)" --to later.image
cmp safe/root.key $home/root.key
strongroom backup verify --file later.image --keys safe
stop_service
