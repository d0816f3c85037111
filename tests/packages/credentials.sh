#!/bin/sh
# credentials.sh PACKAGE: moves the root keys into systemd's encrypted credentials, as docs/guides/root-keys.md says.
# It follows life.sh, and puts the keys back into the data directory at its end.
# shellcheck source=tests/packages/common.sh
. /tmp/common.sh
override=/etc/systemd/system/strongroom.service.d/override.conf

encrypt() {
    for key in root.key maker.key; do
        systemd-creds encrypt --name=$key "$1/$key" /etc/credstore.encrypted/$key
    done
}

check_keys_are_elsewhere() {
    check_service
    sign
    strongroom audit verify
    test -z "$(find $home -name root.key -o -name maker.key)"
}

strongroom down
mkdir -p old /etc/credstore.encrypted "$(dirname $override)"
mv $home/root.key $home/maker.key old
encrypt old
cat > $override <<END
[Service]
LoadCredentialEncrypted=root.key:/etc/credstore.encrypted/root.key
LoadCredentialEncrypted=maker.key:/etc/credstore.encrypted/maker.key
END
systemctl daemon-reload
strongroom up
check_keys_are_elsewhere

strongroom root-keys generate --to new
backup=$(strongroom root-keys rotate --keys new | grep --only-matching 'backup-[a-z0-9]*')
encrypt new
systemctl restart strongroom
wait_for_daemon
check_keys_are_elsewhere

strongroom backup copy --id "$backup" --to image
strongroom down
rm -r $home
strongroom backup restore --file image
check_keys_are_elsewhere

strongroom down
rm $override
systemctl daemon-reload
install --owner strongroom --mode 600 new/root.key new/maker.key $home
strongroom up
