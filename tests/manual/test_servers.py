"""The recipes for servers with pkcs11-provider in Debian 13. They need root, so that workers get another user."""

import json
import sys
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1] / "support"))
import pages
from daemon import become_root, wait_until
from reader import MODULE, UP
from test_recipes import TEMPORARY, Recipe

NOBODY = 65534
FAULT = '[[fault]]\nfunction = "C_SignFinal"\nreturn = "CKR_DEVICE_ERROR"\n'
GET = "OPENSSL_CONF= curl -fsS --max-time 20 --cacert web.pem https://localhost/page"
OTHER_METRICS = "127.0.0.1:9100"
ZONE = "$TTL 60\n@ SOA ns admin 1 60 60 60 60\n@ NS ns\nns A 192.0.2.1\n"


class Server(Recipe):
    """An HTTPS server whose master starts as root, and writes the file `master.pid`."""

    worker_count = 2
    # The signal that makes the master replace its workers.
    reload = "HUP"

    def start(self):
        raise NotImplementedError

    def follow(self):
        self.start_default_cluster()
        self.enter_debian_13()
        self.type_sections("Connecting PKCS#11 clients", "OpenSSL", "pkcs11-provider")
        self.type("chmod o+x . && echo served > page")
        self.save("fault.toml", FAULT)
        requests = self.requests_of_default_cluster()

        self.type("export STRONGROOM_LOG=warn STRONGROOM_LOG_FILE=$PWD/module.log STRONGROOM_TRACE=$PWD/calls.jsonl")
        self.start()
        self.type("unset STRONGROOM_LOG STRONGROOM_LOG_FILE STRONGROOM_TRACE")
        first = self.wait_for_workers(replacing=set())
        self.check_workers(first)

        self.type(f"kill -{self.reload} $(< master.pid)")
        self.check_workers(self.wait_for_workers(replacing=first))

        self.assertEqual(self.requests_of_default_cluster(), requests)
        self.type("stat -c %a:%U module.log calls.jsonl", "^600:root\n600:root$")

    def recipe(self, heading):
        """Returns the first block below a heading of the page, with this test's paths."""
        return pages.blocks(self.page, heading)[0][1].replace("/path/to", str(self.folder))

    def start_default_cluster(self):
        """Starts a second cluster with the same PIN, which a process without an environment finds."""
        self.type(f"{UP} --home $PWD/other --metrics {OTHER_METRICS}")
        self.type("[ ! -e /etc/strongroom ] || mount -t tmpfs none /etc/strongroom")
        self.type("mount -t tmpfs none /var/lib && mkdir /var/lib/strongroom && mount --bind other /var/lib/strongroom")

        requests = self.requests_of_default_cluster()
        as_worker = f"setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups env -i"
        self.type(f"chmod o+x . && cp {MODULE} module.so")
        self.type(f"{as_worker} pkcs11-tool --module ./module.so --list-objects --pin app:1234-secret")
        self.assertNotEqual(self.requests_of_default_cluster(), requests)

    def requests_of_default_cluster(self):
        metrics = f"OPENSSL_CONF= curl -fsS --max-time 20 http://{OTHER_METRICS}/metrics"
        return self.type(f"{metrics} | grep ^strongroom_request_duration_seconds_count || true")

    def wait_for_workers(self, replacing):
        """Returns the IDs of the master's children, once all are new and have dropped their privileges."""
        workers = set()

        def are_ready():
            _, printed = self.terminal.type("cat /proc/$(< master.pid)/task/*/children")
            workers.clear()
            workers.update(int(word) for word in printed.split() if word.isdigit())
            return len(workers) == self.worker_count and workers.isdisjoint(replacing) and all(map(is_nobody, workers))

        def is_nobody(worker):
            return self.terminal.type(rf"grep -q '^Uid:\s{NOBODY}\s' /proc/{worker}/status")[0]

        wait_until(are_ready, lambda: f"the workers don't start:\n{self.type('cat *.log')}")
        return workers

    def check_workers(self, workers):
        """Has each worker serve a page, fail a handshake under the plan, and serve the page again."""
        for worker in workers:
            # A stopped worker accepts no connection.
            others = " ".join(str(other) for other in workers - {worker})
            self.type(f"for other in {others}; do kill -STOP $other; done")

            self.type(GET, "served")
            self.type("strongroom fault load fault.toml")
            self.type(GET, ok=False)
            self.type("strongroom fault clear")
            self.type(GET, "served")
            self.type(f"for other in {others}; do kill -CONT $other; done")

            self.assertEqual(self.signatures_of(worker), ["CKR_OK", "CKR_DEVICE_ERROR", "CKR_OK"])
            log = (self.folder / "module.log").read_text()
            self.assertRegex(log, rf"\[{worker}\] .*C_SignFinal: .*CKR_DEVICE_ERROR")

    def signatures_of(self, worker):
        """Returns the results of a worker's `C_SignFinal` in the recording."""
        calls = map(json.loads, (self.folder / "calls.jsonl").read_text().splitlines())
        return [call["result"] for call in calls if call["process"] == worker and call["function"] == "C_SignFinal"]


class Nginx(Server):
    def start(self):
        # The workers must stay with their master's cluster although they lose both variables.
        self.type("export STRONGROOM_CONFIG=$STRONGROOM_HOME/client.toml")
        recipe = self.recipe("NGINX").replace("env STRONGROOM_CONFIG;", "")
        self.assertNotIn("STRONGROOM", recipe)

        recipe = recipe.replace("http {", f"http {{ access_log off; root {self.folder}; {TEMPORARY}")
        process = "user nobody nogroup; worker_processes 2; pid master.pid; error_log server.log;"
        self.save("nginx.conf", f"{process}\n{recipe}")
        self.type("nginx -e stderr -p $PWD -c nginx.conf < /dev/null")


class Apache(Server):
    reload = "USR1"

    def start(self):
        modules = ["mpm_event", "authz_core", "ssl"]
        lines = [f"LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so" for name in modules]
        lines += ["ServerName localhost", "User nobody", "Group nogroup", f"DocumentRoot {self.folder}"]
        lines += ["PidFile master.pid", "ErrorLog server.log", f"DefaultRuntimeDir {self.folder}"]
        # With these numbers, Apache neither adds nor ends a worker.
        lines += ["StartServers 2", "ThreadsPerChild 4", "MaxRequestWorkers 8", "MinSpareThreads 8"]
        lines += ["Listen 443", "<VirtualHost *:443>", self.recipe("Apache"), "</VirtualHost>"]
        self.save("apache.conf", "\n".join(lines))
        self.type("apache2 -d $PWD -f apache.conf < /dev/null")


class HaProxy(Server):
    # HAProxy has one worker process, with several threads.
    worker_count = 1
    reload = "USR2"

    def start(self):
        lines = ["global", "user nobody", "group nogroup", "nbthread 2", "maxconn 100"]
        lines += ["defaults", "mode http", "timeout client 60s", self.recipe("HAProxy")]
        lines += ["http-request return content-type text/plain string served", ""]
        self.save("haproxy.cfg", "\n".join(lines))
        self.type("cat web.pem web.key > site.pem")
        self.type("haproxy -W -D -p $PWD/master.pid -f $PWD/haproxy.cfg < /dev/null")


class Bind(Recipe):
    def follow(self):
        self.enter_debian_13()
        self.type_sections("Connecting PKCS#11 clients", "OpenSSL", "pkcs11-provider")
        self.sign_zone()

    def sign_zone(self):
        self.save("example.test", ZONE)
        self.type("export STRONGROOM_TRACE=$PWD/calls.jsonl")
        self.type_sections("BIND")

        self.type("OPENSSL_CONF= dnssec-verify -z -o example.test example.test.signed")
        self.type("grep -Ec '\"C_Sign(Final)?\"' calls.jsonl")


if __name__ == "__main__":
    become_root()
    unittest.main(defaultTest=["Nginx", "Apache", "HaProxy", "Bind"], verbosity=2)
