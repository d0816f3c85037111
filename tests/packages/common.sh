# shellcheck shell=sh
# What life.sh and the scripts that follow it share. Their first argument is a .deb or an .rpm.
set -eux
package=$1
home=/var/lib/strongroom
pin=app:1234-secret
# The daemon's user can't read this folder.
cd "$(mktemp -d)" || exit

# Installs the package, also over itself. RPM's database is empty in this Debian system, so it finds no dependencies.
install_package() {
    case $package in
    *.deb) dpkg --install "$package" ;;
    *) if [ -e /usr/bin/strongroom ]; then rpm --reinstall --nodeps "$package"; else rpm --install --nodeps "$package"; fi ;;
    esac > said 2>&1 || { cat said; exit 1; }
    cat said
}

remove_package() {
    case $package in
    *.deb) dpkg --remove strongroom ;;
    *) rpm --erase strongroom ;;
    esac
    test ! -e /usr/bin/strongroom
    test ! -e /usr/lib/strongroom
}

has_systemd() {
    [ -d /run/systemd/system ]
}

wait_until() {
    timeout 60 sh -c "until $1; do sleep 0.1; done"
}

wait_for_daemon() {
    wait_until "strongroom status | grep --quiet '\"running\":true'"
}

daemon() {
    cat $home/lock
}

# The daemon runs the installed file, as the package's user.
check_daemon() {
    test "$(readlink "/proc/$(daemon)/exe")" = /usr/bin/strongroom
    test "$(stat --format %U "/proc/$(daemon)")" = strongroom
}

check_service() {
    check_daemon
    systemctl is-active strongroom
    test "$(systemctl show --property MainPID --value strongroom)" = "$(daemon)"
    grep '^0::/system.slice/strongroom.service$' "/proc/$(daemon)/cgroup"
}

check_no_daemon() {
    flock --nonblock $home/lock true
}

module() {
    find /usr/lib/*/pkcs11 /usr/lib64 -name libstrongroom_pkcs11.so
}

token() {
    pkcs11-tool --module "$(module)" --login --pin $pin "$@"
}

# Signs with the key that life.sh has made.
sign() {
    token --sign --mechanism ECDSA-SHA256 --id 01 --signature-format openssl --input-file /etc/passwd --output-file signature
    openssl dgst -sha256 -verify /tmp/public.der -keyform DER -signature signature /etc/passwd
}
