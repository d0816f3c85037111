#!/bin/sh
# dpkg runs this with `remove` for a removal, and RPM with 0.
set -e
# An upgrade restarts the daemon in postinstall.sh, so that applications wait for it only shortly.
if [ "$1" = remove ] || [ "$1" = 0 ]; then
    /usr/bin/strongroom cloudhsm off --human || echo "Some of Strongroom's links in /opt/cloudhsm couldn't be removed." >&2
    # Without the command, the module in SoftHSM's place would make all tokens unusable.
    /usr/bin/strongroom softhsm off --human || echo "SoftHSM mode couldn't be turned off, so Strongroom's module may still replace SoftHSM's library." >&2
    if [ -d /run/systemd/system ]; then
        # A mask is the administrator's, and old versions of systemd would delete it.
        if [ "$(systemctl is-enabled strongroom)" != masked ]; then
            systemctl disable strongroom
        fi
        systemctl stop strongroom || true
    fi
    # This also ends a daemon that runs outside the service.
    said=$(strongroom down --home /var/lib/strongroom) || echo "Strongroom's daemon may still be running: $said" >&2
fi
