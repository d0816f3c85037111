#!/bin/sh
# dpkg runs this with `remove` for a removal, and later with `purge`. RPM runs it with 0 for both.
set -e
home=/var/lib/strongroom
# postinstall.sh enables the service again if this file exists.
removed=/var/lib/strongroom.removed

if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
fi
case $1 in
remove)
    touch $removed
    ;;
purge | 0)
    rm -f $removed
    if [ -d $home ]; then
        echo "The keys are still in $home. Delete that directory if you no longer need them." >&2
    fi
    ;;
esac
