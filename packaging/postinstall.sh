#!/bin/sh
set -e
home=/var/lib/strongroom

if [ "$1" = triggered ]; then
    /usr/lib/strongroom/cloudhsm-links yield || echo "Some links for the Java provider remain." >&2
    exit 0
fi

# Commands work as soon as the package is installed. A daemon with many keys may take longer than this waits.
wait_for_daemon() {
    for _ in $(seq 100); do
        if strongroom status --home $home | grep --quiet '"running":true'; then
            return
        fi
        sleep 0.1
    done
}

if ! getent passwd strongroom > /dev/null; then
    useradd --system --user-group --home-dir $home --no-create-home --shell /usr/sbin/nologin strongroom
fi
if [ ! -e $home ]; then
    install --directory --mode 0711 --owner strongroom --group strongroom $home
fi

# The daemon and the module work without these links, for example if /opt is read-only.
/usr/lib/strongroom/cloudhsm-links add || echo "Some links for OpenSSL and Java are missing." >&2

if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    if [ -z "$2" ]; then
        systemctl enable --now strongroom
    else
        systemctl try-restart strongroom
    fi
    if systemctl is-active --quiet strongroom; then
        wait_for_daemon
    fi
# A daemon that `strongroom up` started, as in a container: the new version takes over its clusters.
elif strongroom down --home $home | grep --quiet '"was_running":true'; then
    start-stop-daemon --start --chuid "$(stat --format %U $home)" --background --exec /usr/bin/strongroom -- \
        serve --background --home $home
    wait_for_daemon
fi
