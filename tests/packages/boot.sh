#!/bin/sh
# boot.sh ROOT LINES: boots systemd in another root file system, with a network of its own, and runs lines of a shell in it.
# It prints their output and ends with their exit code. No process, mount or control group remains.
set -eu
root=$1

printf '%s\n' "$2" > "$root/tmp/lines"
cat > "$root/etc/systemd/system/test.service" <<END
[Unit]
SuccessAction=exit-force
FailureAction=exit-force

[Service]
Type=oneshot
Environment=LANG=C.UTF-8 HOME=/root
ExecStart=/bin/sh -e /tmp/lines
StandardOutput=append:/tmp/output
END
: > "$root/tmp/output"

# The container gets a control group below ours, and sees no other. So containers don't disturb each other or this machine.
unified=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || {
    echo "The tests of the service need control groups of version 2: mount cgroup2." >&2
    exit 1
}
group=$unified$(sed -n 's/^0:://p' /proc/self/cgroup)/strongroom-$(basename "$root")
mkdir "$group"

clean_up() {
    status=$?
    trap '' HUP INT TERM
    echo 1 > "$group/cgroup.kill" || true
    for _ in $(seq 200); do
        grep --quiet 'populated 0' "$group/cgroup.events" && break
        sleep 0.1
    done
    find "$group" -depth -type d -delete
    cat "$root/tmp/output"
    [ $status = 0 ] || cat "$root/tmp/console" >&2
    exit $status
}
trap clean_up EXIT
trap 'exit 1' HUP INT TERM

# The scripts are in /tmp, so it gets no file system of its own, and tmpfiles must not empty it. A lock file could remain.
export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 SYSTEMD_NSPAWN_TMPFS_TMP=0 SYSTEMD_NSPAWN_LOCK=0
# The limit is below that of the test, which would kill this script before it has cleaned up.
# shellcheck disable=SC2016 # The inner shells expand these.
timeout --foreground --signal KILL 200 \
    sh -ec 'echo $$ > "$0/cgroup.procs" && exec "$@"' "$group" \
    unshare --cgroup --mount --pid --fork --kill-child --mount-proc sh -ec '
        mount -t tmpfs tmpfs /run
        mount -t tmpfs tmpfs /sys/fs/cgroup
        mount -t cgroup2 cgroup2 /sys/fs/cgroup
        exec "$@"' boot \
    systemd-nspawn --quiet --register=no --keep-unit --private-network --link-journal=no --console=read-only \
    --machine=test --directory="$root" --boot systemd.unit=test.service systemd.mask=systemd-tmpfiles-setup.service \
    < /dev/null > "$root/tmp/console" 2>&1 &
wait $!
