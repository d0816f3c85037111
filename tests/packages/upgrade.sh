#!/bin/sh
# upgrade.sh PACKAGE: installs a package over itself while NGINX serves with a key in the cluster.
# RATE limits the handshakes per second, which saves time on the processor.
# shellcheck source=tests/packages/common.sh
. /tmp/common.sh

PKCS11_MODULE_PATH=$(module)
export PKCS11_MODULE_PATH
key="pkcs11:token=default;object=web;type=private?pin-value=$pin"
token --keypairgen --key-type rsa:2048 --label web --id 02
openssl req -new -x509 -engine pkcs11 -keyform engine -key "$key" -subj /CN=localhost -days 30 -out web.pem
cat > nginx.conf <<END
worker_processes 2;
pid $PWD/nginx.pid;
error_log $PWD/error.log;
env PKCS11_MODULE_PATH;
ssl_engine pkcs11;
events {}
http {
    access_log $PWD/access.log;
    limit_req_zone \$server_port zone=all:1m rate=${RATE:-40}r/s;
    server {
        listen 127.0.0.1:8443 ssl;
        ssl_session_tickets off;
        ssl_certificate $PWD/web.pem;
        ssl_certificate_key "engine:pkcs11:$key";
        location / { limit_req zone=all burst=100; empty_gif; }
    }
}
END

wait_for_handshakes() {
    wait_until "[ \$(wc -l < access.log) -gt $(($(wc -l < access.log) + 20)) ]"
}

nginx -c "$PWD/nginx.conf"
# The load comes in short runs, so that each ends with a full report and needs no signal.
for _ in $(seq 2000); do
    [ ! -e enough ] || break
    ab -q -n 50 -c 4 https://127.0.0.1:8443/
done > load 2>&1 &
wait_for_handshakes
before=$(daemon)
install_package
# The next command finds the new daemon, which has written its number by then.
strongroom key list --filter attr.label=web | grep '"total_key_count":2'
test "$(daemon)" != "$before"
check_daemon
wait_for_handshakes
touch enough
wait $! || echo "ab has failed" >> load
cat load error.log
grep 'Failed requests: *0$' load
grep -e 'Failed requests: *[1-9]' -e 'has failed' -e 'handshake failed' -e Non-2xx load && exit 1
nginx -s stop -c "$PWD/nginx.conf"
wait_until '[ ! -e nginx.pid ]'
