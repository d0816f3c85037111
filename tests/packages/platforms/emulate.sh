#!/bin/sh
# emulate.sh PROCESSOR COMMAND ARGS: runs a command as root, so that it and its children can start programs for that processor.
# The emulator is registered in a user namespace (Linux 6.7), so the machine's own settings stay as they are.
set -eu
processor=$1
shift
[ "$processor" != "$(uname -m)" ] || exec "$@"
[ -f "/usr/lib/binfmt.d/qemu-$processor.conf" ] || {
    echo "The emulator for $processor is missing: install qemu-user-static." >&2
    exit 1
}

# The child waits until its namespace has users. It gets its rights there with the next program.
# shellcheck disable=SC2016
unshare --user sh -c 'until read -r _ < /proc/self/gid_map; do sleep 0.01; done; exec "$@"' wait \
    unshare --mount --pid --fork --kill-child --mount-proc sh -ec '
    mount -t binfmt_misc none /proc/sys/fs/binfmt_misc || {
        echo "This kernel has no emulators for a single namespace: use Linux 6.7 or later." >&2
        exit 1
    }
    grep -v "^#" "/usr/lib/binfmt.d/qemu-$0.conf" > /proc/sys/fs/binfmt_misc/register
    exec "$@"' "$processor" "$@" &
child=$!
trap 'kill -KILL $child' INT TERM
while [ "$(readlink /proc/$child/ns/user)" = "$(readlink /proc/$$/ns/user)" ]; do
    sleep 0.01
done
echo '0 0 65536' > /proc/$child/uid_map
echo '0 0 65536' > /proc/$child/gid_map
wait $child
