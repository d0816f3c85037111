#!/bin/sh
# dpkg runs this with `configure` and the earlier version, if there is one. RPM runs it with 1, or with 2 in an upgrade.
set -e
home=/var/lib/strongroom
# The service's EnvironmentFile, which `strongroom up` writes, too.
settings=/run/strongroom.env
# postremove.sh makes this file, because dpkg names an earlier version after a removal as it does in an upgrade.
removed=/var/lib/strongroom.removed

if [ "$1" = triggered ]; then
    /usr/bin/strongroom cloudhsm off --human --conflicting || echo "Some links to Strongroom's Java provider couldn't be removed." >&2
    exit 0
fi

# label PATH...: gives files the labels that SELinux's policy has for them.
label() {
    if command -v restorecon > /dev/null; then
        restorecon -i -R "$@" || echo "SELinux may deny access to $*: run \`restorecon -R $*\` as root." >&2
    fi
}

# Commands work as soon as the package is installed. A daemon with many keys may take longer than this waits.
wait_for_daemon() {
    for _ in $(seq 100); do
        if strongroom status --home $home | grep --quiet '"running":true'; then
            return
        fi
        sleep 0.1
    done
    echo "Strongroom's daemon isn't responding yet. Run \`strongroom up\` as root to wait for the daemon, or to see why it can't start." >&2
}

# A service that doesn't start must not leave the package half installed.
start_service() {
    if systemctl "$1" strongroom; then
        wait_for_daemon
    else
        echo "The strongroom service didn't start. To see why, run \`systemctl status strongroom\`." >&2
    fi
}

start_without_service() {
    # chroot only changes the user here. Every distribution has it, and it leaves no process of its own.
    # shellcheck disable=SC2086 # These are an option and its value.
    chroot --userspec="$(stat --format %u:%g $home)" --groups="$(stat --format %g $home)" / \
        /usr/bin/strongroom serve --background --home $home $aws < /dev/null > /dev/null 2>&1 &
    wait_for_daemon
}

# Ends a daemon that runs outside the service. Fails if there is none.
end_daemon() {
    strongroom down --home $home | grep --quiet '"was_running":true' || return 1
    echo "Restarting Strongroom's daemon. The new daemon doesn't inherit the old daemon's environment variables." >&2
}

is_new=
if [ "$1" = 1 ] || [ -e $removed ] || { [ "$1" != 2 ] && [ -z "$2" ]; }; then
    is_new=yes
fi

if ! getent passwd strongroom > /dev/null; then
    useradd --system --user-group --home-dir $home --no-create-home --shell /usr/sbin/nologin strongroom
fi
if [ ! -e $home ]; then
    install --directory --mode 0711 --owner strongroom --group strongroom $home
    label $home
fi

# The daemon and the module work without these links, for example if /opt is read-only.
env -i /usr/bin/strongroom cloudhsm on --human || echo "Strongroom couldn't create all its links in /opt/cloudhsm. The daemon and the PKCS#11 module work without them." >&2
label /opt/cloudhsm /usr/lib64/engines-* /usr/lib64/ossl-modules

# The command line of a daemon that runs outside the service. The number in the lock stays when a daemon ends.
pid=$(head --bytes 10 $home/lock 2> /dev/null | tr -cd 0-9)
words=
if [ -n "$pid" ] && ! grep --quiet --no-messages '/strongroom\.service$' "/proc/$pid/cgroup"; then
    words=$(tr '\0' ' ' 2> /dev/null < "/proc/$pid/cmdline" | grep 'strongroom.* serve ' || true)
fi
aws=$(echo "$words" | grep --only-matching --extended-regexp -e '--aws([ =][][0-9a-fA-F.:%]+)?' || true)

if [ ! -d /run/systemd/system ]; then
    if end_daemon; then
        start_without_service
    elif [ -n "$is_new" ]; then
        echo "This system doesn't run systemd, so start Strongroom with \`strongroom up\` as root, now and after each reboot."
    fi
else
    systemctl daemon-reload
    if [ -n "$is_new" ]; then
        systemctl enable strongroom || echo "The strongroom service couldn't be enabled, so it won't start after a reboot." >&2
    fi
    case $words in
    '')
        if [ -n "$is_new" ]; then
            start_service restart
        else
            # A service that is stopped stays so.
            case $(systemctl is-active strongroom) in
            active | activating) start_service restart ;;
            esac
        fi
        ;;
    # `strongroom up` has started it. The new version takes over its clusters.
    *' --background '*)
        if ! end_daemon; then
            echo "Strongroom's daemon (process $pid) didn't stop. To restart it, run \`strongroom down\` and then \`strongroom up\` as root." >&2
        elif systemctl is-enabled --quiet strongroom; then
            (umask 077 && echo "STRONGROOM_SERVE_OPTIONS=\"--background $aws\"" > $settings)
            label $settings
            start_service restart
        else
            start_without_service
        fi
        ;;
    *)
        echo "Strongroom's daemon (process $pid) isn't managed by the strongroom service. Restart the daemon yourself to use the new version." >&2
        ;;
    esac
fi
rm -f $removed
