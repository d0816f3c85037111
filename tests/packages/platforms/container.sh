#!/bin/sh
# container.sh IMAGE ARCHITECTURE: loads the image with podman, starts it, and signs in the container.
# Prints the times that try.sh reads. It needs namespaces of its own, with which all state of podman disappears.
set -eux
for folder in /run /var/lib; do
    mount -t tmpfs -o mode=755 none $folder
done
# The runtime needs version 2 of the control groups, which the machine may have mounted elsewhere. It creates none.
mount -t cgroup2 none /sys/fs/cgroup
podman() { command podman --storage-driver vfs --runtime crun --cgroup-manager cgroupfs --events-backend none "$@"; }

date '+began %s.%N'
if [ "$2" = "$(dpkg --print-architecture)" ]; then
    podman load --input "$1"
else
    podman pull --arch "$2" "oci-archive:$1"
fi
name=$(podman images --format '{{.Repository}}:{{.Tag}}')
podman run --detach --name hsm --network none --cgroups disabled --ulimit host --pull never --arch "$2" "$name"
strongroom() { podman exec hsm strongroom "$@"; }
# The daemon answers before it has created the cluster. The caller limits the wait.
until strongroom key list; do
    [ "$(podman inspect --format '{{.State.Running}}' hsm)" = true ] || exit 1
    sleep 0.1
done
strongroom key generate-asymmetric-pair ec --curve secp256r1 --public-label first --private-label first --private-attributes sign=true
strongroom crypto sign ecdsa --key-filter attr.label=first attr.class=private-key --hash-function sha256 --data bGV0dGVy
date '+signed %s.%N'
[ "$(podman image inspect --format '{{.Architecture}}' "$name")" = "$2" ]
podman stop hsm
[ "$(podman inspect --format '{{.State.ExitCode}}' hsm)" = 0 ]
