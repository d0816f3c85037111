#!/bin/sh
# restore.sh PACKAGE STORE LOST DAMAGED: types the commands of docs/guides/backups.md as root, beside the service. It follows life.sh.
# shellcheck source=tests/packages/common.sh
. /tmp/common.sh
store=$2 lost=$3 damaged=$4

start_service() {
    systemctl start strongroom
    wait_for_daemon
}

# The state after an installation: the service has made root keys of its own.
new_machine() {
    strongroom down
    rm -r $home
    start_service
    test -e $home/root.key
}

eval "$store"

new_machine
eval "$lost"
sign

# The restore starts the service.
new_machine
strongroom down
eval "$lost"
check_service
sign

# Somebody has run `strongroom up` first.
new_machine
strongroom up
eval "$lost" | grep --fixed-strings 'add --replace'
eval "$lost --replace"
sign

strongroom backup create
systemctl stop strongroom
truncate --size 0 $home/clusters/default/db
start_service
eval "$damaged"
systemctl stop strongroom
start_service
sign

# The copies of the keys also open later backups.
strongroom backup create > printed
strongroom backup copy --id "$(grep --only-matching 'backup-[a-z0-9]*' printed | head -1)" --to later.image
cmp safe/root.key $home/root.key
strongroom backup verify --file later.image --keys safe
