"""Fault plans, recordings, the console, twins and `explore` reach scripts that know nothing of them."""

import json
import re
import sys
import urllib.request

from project import LIMIT, Project, main

PLAN = '[[fault]]\nfunction = "C_Sign"\nnth = 2\nreturn = "CKR_DEVICE_ERROR"\n'
TWIN = 'format = 1\n[mechanisms]\nMECHANISM_INVALID = ["CKM_ECDSA"]\n'
BARE = "AS='env -i SOFTHSM2_CONF=softhsm2.conf'"
# The tool retries a failed C_Sign in several parts, so only the module's log shows the fault.
THREE_SIGNATURES = "for n in 1 2 3; do STRONGROOM_LOG=warn sign a 2>&1 | grep -c 'C_Sign:.*DEVICE_ERROR' || true; done"


class Run(Project):
    def setUp(self):
        super().setUp()
        (self.folder / "plan.toml").write_text(PLAN)

    def test_plan_counts_over_processes_and_is_reported_for_a_deleted_token(self):
        self.script("tests", f"({BARE}; init a; keygen a 01) >/dev/null\n{THREE_SIGNATURES}\nrm -rf tokens/*")
        self.assertEqual(self.sh("strongroom run --faults - -- ./tests <plan.toml"), "0\n1\n0\n")
        missed = self.sh("sed -i s/2/9/ plan.toml; strongroom run --faults plan.toml -- ./tests")
        self.assertIn("line 1 of plan.toml never fired (matching calls: 3)", missed)

    def test_plan_follows_a_token_through_copies_and_restarts(self):
        self.sh("init a; keygen a 01; cp -a tokens saved")
        for step in ("rm -r tokens; cp -a saved tokens", "strongroom softhsm with a down >/dev/null"):
            self.script("tests", THREE_SIGNATURES.replace("; done", f"; {step}; unset STRONGROOM_SOFTHSM_RUN; done"))
            self.assertEqual(self.sh("strongroom run --faults plan.toml -- ./tests"), "0\n1\n0\n", step)
        self.assertEqual(self.sh(f"grep -ls {self.root} /tmp/strongroom-run-of-token-* || true"), "")

    def test_metrics_add_up_the_daemons_of_a_token(self):
        fetch = "import sys, urllib.request as r; print(r.urlopen(sys.argv[1]).read().decode())"
        self.sh("init a; keygen a 01; cp -a tokens saved")
        restore = "rm -r tokens; cp -a saved tokens"
        self.script("tests", f"sign a; {restore}; sign a; {sys.executable} -c '{fetch}' $(grep -o 'http.*' errors)")
        printed = self.sh("strongroom run --metrics 127.0.0.1:0 -- ./tests 2>errors")
        counts = re.findall(r'(?mi)^strongroom_\w+_count\{cluster="softhsm-\d+".*"sign"\} (\d+)', printed)
        self.assertEqual(sum(map(int, counts)), 2, printed)

    def test_plan_ends_with_its_run(self):
        self.script("tests", "sign a")
        self.sh("init a; keygen a 01; strongroom run --faults plan.toml -- ./tests")
        self.assertEqual(self.sh(THREE_SIGNATURES), "0\n0\n0\n")

    def test_run_says_what_had_no_effect(self):
        self.script("tests", "init a >/dev/null; rm -rf tokens/*")
        self.assertEqual(self.sh("strongroom run -- ./tests"), "")
        self.assertIn("no program has used the cluster", self.sh("LIB=$SOFTHSM strongroom run -- ./tests"))
        self.assertIn("had no effect", self.sh("strongroom run --profile cloudhsm -- ./tests"))
        self.assertEqual(self.sh("strongroom run -- strongroom key list >/dev/null"), "")

    def test_run_names_its_pin_if_a_suite_with_tokens_fails(self):
        self.sh("init a")
        self.script("tests", 'public a --login --pin "${PKCS11_PIN:-1234}" -O')
        self.assertIn("put `env -u PKCS11_PIN` before", self.sh("strongroom run -- ./tests", ok=False))
        self.assertEqual(self.sh("strongroom run -- env -u PKCS11_PIN ./tests"), "")

    def test_run_prints_the_console_of_each_token(self):
        self.script("tests", "init a; for try in $(seq 600); do grep 'of the token' errors && break; sleep 0.05; done")
        self.assertRegex(self.sh("strongroom run --console -- ./tests 2>errors"), "/tokens/.* at http://127.0.0.1:")

    def test_commands_reach_the_daemon_of_a_token(self):
        self.sh("init a; keygen a 01; init b; strongroom softhsm with a down; STRONGROOM_TRACE=calls sign a")
        self.assertIn('"C_Sign"', (self.folder / "calls").read_text())
        self.assertNotIn("Problems", self.sh("strongroom softhsm with a status --human"))
        self.sh("strongroom softhsm with a fault load plan.toml; strongroom softhsm with a fault node stop 0")
        self.assertEqual(self.sh(THREE_SIGNATURES), "0\n1\n0\n")
        self.assertEqual(self.data("softhsm with b fault list")["faults"], [])
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(self.data("softhsm with a console")["url"], timeout=LIMIT) as page:
            self.assertIn(b"Strongroom", page.read())
        self.assertIn("has no backups", self.data("softhsm with a backup create", ok=False))
        self.assertIn('no token "c"', self.data("softhsm with c status", ok=False))

    def test_twin_also_applies_to_a_child_without_the_environment(self):
        (self.folder / "twin.toml").write_text(TWIN)
        self.script("tests", f"init a; keygen a 01; {BARE} sign a")
        self.assertIn("CKR_MECHANISM_INVALID", self.sh("strongroom run --profile twin.toml -- ./tests", ok=False))
        self.sh("sign a")


class Explore(Project):
    def explore(self, options, ok):
        printed = self.sh(f"strongroom explore --json --jobs 2 {options} -- ./tests 2>errors", ok, 5 * LIMIT)
        self.assertEqual(self.daemons(), {})
        return json.loads(printed)["data"]

    def test_ignored_error_is_found_and_its_correction_passes(self):
        script = "init a >/dev/null; keygen a 01; user a --sign -m ECDSA -i tests -o signature"
        self.script("tests", script + " || true")
        report = self.explore("--calls C_SignInit --failures error", ok=False)
        self.assertEqual(len(report["findings"]), 1, report)
        self.assertEqual(list(self.tokens.iterdir()), [])
        self.script("tests", "rm -rf tokens/*;" + script)
        report = self.explore("--calls C_SignInit --failures error", ok=True)
        self.assertNotRegex(json.dumps(report["notes"]), "leaves processes|strongroom.store")

    def test_suite_is_not_blamed_for_its_setup(self):
        self.sh("openssl genpkey -algorithm EC -pkeyopt group:P-256 -out key.pem")
        # With two tokens of one label, the result of a second run would depend on their random slots.
        setup = "rm -rf tokens/*; init a >/dev/null; "
        setup += "util --import key.pem --token a --label k --id 01 --pin 1234 >/dev/null"
        self.script("tests", f"{setup} || true; for n in $(seq 6); do sign a || failed=1; done; exit ${{failed:-0}}")
        self.assertEqual(self.explore("--calls C_CreateObject --failures error", ok=True)["findings"], [])

        # Each failure of the tool would be a finding here.
        self.script("tests", "init a >/dev/null || echo ignored; pkcs11-tool --module $LIB -I >/dev/null")
        report = self.explore("--failures error", ok=True)
        self.assertIn("softhsm2-util count as setup", json.dumps(report["notes"]))

    def test_duplicate_key_in_a_prepared_token_is_found(self):
        self.sh("init a")
        self.stop_daemons()
        self.script("tests", "keygen a 01 || keygen a 01")
        report = self.explore("--calls C_GenerateKeyPair --failures lost-reply", ok=False)
        self.assertIn("key-01", json.dumps(report["findings"]))
        self.assertEqual(self.keys(), [])

    def test_server_that_stays_down_after_an_outage_is_found(self):
        self.script("setup", "init a; keygen a 01")
        self.script("tests", 'test -p requests; echo >requests; test "$(cat answers)" = 0')
        server = "mkfifo answers requests; while read <requests; do %s; sign a || failed=1; echo $failed >answers; done"
        options = "--setup ./setup --server ./server --calls C_SignInit --failures outage --recovery 1s"
        for reset, findings in (("failed=0", 0), (":", 1)):
            self.script("server", "failed=0; " + server % reset)
            report = self.explore(f"{options} --client reconnect_ms=50", ok=findings == 0)
            self.assertEqual(len(report["findings"]), findings, report)

    def test_token_outside_the_working_directory_gets_one_run_at_a_time(self):
        self.sh('echo "directories.tokendir = $PWD/tokens" >softhsm2.conf; init a; keygen a 01')
        self.script("tests", "sign a")
        report = self.explore("--calls C_SignInit --failures error", ok=True)
        self.assertTrue(any("runs happen one at a time" in note for note in report["notes"]), report)


if __name__ == "__main__":
    main()
