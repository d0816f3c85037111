#!/bin/sh
# service.sh PACKAGE: crashes of the service, and upgrades and a removal while it doesn't run. It follows life.sh.
# shellcheck source=tests/packages/common.sh
. /tmp/common.sh

# As `strongroom up` of version 0.2.0 did.
start_outside() {
    strongroom down
    setpriv --reuid strongroom --regid strongroom --clear-groups strongroom serve --background --home $home "$@" &
    wait_for_daemon
}

# Runs only the script that ends an upgrade, because unpacking takes four times as long.
end_upgrade() {
    case $package in
    *.deb) /var/lib/dpkg/info/strongroom.postinst configure 0.2.0 ;;
    *) sh -c "$(rpm --query --queryformat '%{POSTIN}' strongroom)" script 2 ;;
    esac
}

killed=$(daemon)
kill -KILL "$killed"
wait_until "[ \$(cat $home/lock) != $killed ]"
wait_for_daemon
check_service
sign

start_outside --aws 127.0.0.1:5001
install_package
check_service
strongroom status | grep --fixed-strings http://127.0.0.1:5001

systemctl stop strongroom
end_upgrade
check_no_daemon

systemctl disable strongroom
start_outside
before=$(daemon)
end_upgrade
test "$(daemon)" != "$before"
check_daemon
test "$(systemctl is-enabled strongroom) $(systemctl is-active strongroom)" = 'disabled inactive'

remove_package
check_no_daemon
