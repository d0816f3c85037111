#!/bin/sh
# up.sh PACKAGE: what `up` and `down` do with the service. It follows life.sh.
# shellcheck source=tests/packages/common.sh
. /tmp/common.sh

# fails WORDS COMMAND...: the command fails with these words, and leaves nothing.
fails() {
    words=$1
    shift
    "$@" > said && exit 1
    grep --fixed-strings "$words" said
    check_stopped
}

check_stopped() {
    check_no_daemon
    test "$(systemctl is-active strongroom)" = inactive
    test ! -e /run/strongroom.env
}

variables() {
    tr '\0' '\n' < "/proc/$(daemon)/environ"
}

strongroom down
check_stopped
# shellcheck disable=SC2016 # Nobody must expand this.
secret='a "b" \c $d %e'
AWS_SECRET_ACCESS_KEY=$secret STRONGROOM_PIN=$pin strongroom up --aws 127.0.0.1:443 --capacity hsm1.medium > said
grep --fixed-strings http://127.0.0.1:443 said
check_service
variables | grep --line-regexp --fixed-strings "AWS_SECRET_ACCESS_KEY=$secret"
variables | grep STRONGROOM_PIN && exit 1
test "$(stat --format %U:%a /run/strongroom.env)" = root:600
test -z "$(find $home ! -user strongroom)"

# systemd would start this daemon again.
killed=$(daemon)
kill -KILL "$killed"
wait_until "[ \$(systemctl show --property MainPID --value strongroom) != $killed ]"
strongroom down
check_stopped

echo 'lag = "debug"' > $home/config.toml
fails "unknown field \`lag\`" strongroom up
rm $home/config.toml
fails 'run this command with sudo' setpriv --reuid strongroom --regid strongroom --clear-groups strongroom up --home $home
systemctl mask strongroom
fails 'systemctl unmask strongroom' strongroom up
systemctl unmask strongroom

# Other home directories have no service.
strongroom up --home /srv/other --nodes 1
check_stopped
strongroom up
strongroom down --home /srv/other
check_service
