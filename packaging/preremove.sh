#!/bin/sh
set -e
# An upgrade restarts the daemon afterwards, so that applications wait for it only shortly.
if [ "$1" = remove ]; then
    /usr/lib/strongroom/cloudhsm-links remove || echo "Some links for OpenSSL and Java remain." >&2
    if [ -d /run/systemd/system ]; then
        systemctl disable --now strongroom
    else
        strongroom down --home /var/lib/strongroom > /dev/null
    fi
fi
