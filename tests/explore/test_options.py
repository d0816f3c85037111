"""The options that choose plans and say how the command runs."""

import itertools
import json

from sandbox import MAX_BASELINES, Case, main, names, results, shell
from twelve import BY_NAME, ONE_PLAN, api_token, build

TWO_PLANS = ["--calls", "C_GenerateRandom", "--failures", "error,outage"]


def counted(script):
    """Returns a command that notes its beginning and end."""
    return shell(f"echo 1 >> $ROOT/log; trap 'echo -1 >> $ROOT/log' EXIT; {script}")


def tree(folder):
    return {path: (path.stat().st_mtime_ns, path.is_file() and path.read_bytes()) for path in folder.rglob("*")}


class Plans(Case):
    def listed(self, *options):
        return self.explore("--list", *options, *BY_NAME["invoices"].arguments("correct"))["plans"]

    def test_list_runs_only_the_baseline_and_has_the_rounds_in_order(self):
        listed = self.explore("--list", *counted(api_token("correct")))
        self.assertIn(self.box.lines("log").count("1"), range(2, MAX_BASELINES + 1))
        self.assertEqual(set(listed), {"baseline", "plans", "expected_seconds", "notes"})
        self.assertGreater(listed["expected_seconds"], 0)
        plans = listed["plans"]
        self.assertEqual(len(set(names(plans))), len(plans))
        self.assertEqual(plans[0]["function"], "C_GenerateRandom", "calls that produce something come first")
        rounds = {
            "error": 1,
            "outage": 1,
            "lost-reply": 1,
            "logout": 1,
            "restart": 1,
            "leading-zero": 1,
            "short-page": 1,
            "other-slot": 1,
            "code": 3,
            "node": 3,
            "broken": 3,
        }
        order = [rounds.get(plan["failure"], 2) for plan in plans]
        self.assertEqual((order, set(order)), (sorted(order), {1, 2, 3}))
        self.assertNotIn("hang", [plan["failure"] for plan in plans])

    def test_calls_and_failures_choose_plans_and_thorough_takes_every_call(self):
        options = ["--calls", "C_Sign*,C_Login", "--failures", "error,hang"]
        plans = self.listed(*options)
        chosen = {(plan["function"], plan["failure"]) for plan in plans}
        self.assertEqual(chosen, set(itertools.product(["C_SignInit", "C_Sign", "C_Login"], ["error", "hang"])))
        self.assertNotIn("C_Sign #3: error", names(plans))
        self.assertLessEqual(
            {f"C_Sign #{nth}: error" for nth in (1, 2, 3)}, set(names(self.listed("--thorough", *options)))
        )

    def test_hidden_fault_in_the_users_plan_gets_a_warning(self):
        plan = self.box.root / "own.toml"
        plan.write_text('[[fault]]\ndelay = "1ms"\n[[fault]]\nfunction = "C_Sign"\nreturn = "CKR_DEVICE_ERROR"\n')

        self.listed("--faults", plan)
        self.assertRegex(" ".join(self.box.stderr.split()), "warning .*own.toml, .*line 3.* never fires.*line 1")

    def test_note_about_token_changes_ignores_logins(self):
        tool = "pkcs11-tool --module $PKCS11_MODULE --pin $PKCS11_PIN"
        for arguments, is_noted in [("--list-objects", False), ("--keygen --key-type AES:32 --label a", True)]:
            self.explore("--list", *shell(f"{tool} {arguments}"))
            self.assertEqual("changes the token" in " ".join(self.box.stderr.split()), is_noted, arguments)

    def test_the_shards_together_are_all_plans(self):
        shards = [names(self.listed("--shard", f"{number}/2")) for number in (1, 2)]
        self.assertCountEqual(shards[0] + shards[1], names(self.listed()))
        self.assertLess(abs(len(shards[0]) - len(shards[1])), len(shards[0]) / 2)

    def test_a_mistake_in_an_option_is_named_before_anything_runs(self):
        mistakes = [
            ("--failures", "earthquake"),
            ("--calls", "C_Sing"),
            ("--shard", "3/2"),
            ("--budget", "soon"),
            ("--jobs", "0"),
            ("--expect", "nothing"),
        ]
        for option, value in mistakes:
            with self.subTest(option):
                message = self.explore(option, value, *counted(api_token("correct")), code=1)
                self.assertIn(value, message)
                self.assertEqual(self.box.lines("log"), [])

    def test_failed_repeats_only_the_plans_with_findings(self):
        variant = self.box.work / "variant"
        variant.write_text("mistaken")
        arguments = ["--calls", "C_GenerateRandom,C_Login", "--failures", "error", *shell(api_token("$(cat variant)"))]
        self.assertEqual(self.explore(*arguments, code=2)["counts"]["runs"], 2)
        variant.write_text("correct")
        self.assertEqual(names(self.explore("--failed", *arguments)["runs"]), ["C_GenerateRandom #1: error"])

    def test_test_runs_only_the_test_that_made_the_call(self):
        (self.box.work / "suite").write_text(f"""
            echo "${{1-all}}" >> $ROOT/log
            run() {{ echo "{{\\"test\\":\\"$1\\"}}" >> "$STRONGROOM_TRACE"; }}
            case ${{1-all}} in all | keys) run keys; {build("ensure_key.c")[0]} correct;; esac
            case ${{1-all}} in all | "token[a b]") run "token[a b]"; {api_token("mistaken")};; esac
        """)
        report = self.explore(*ONE_PLAN, "--test", "sh -e suite {}", "--", "sh", "-e", "suite", code=2)
        self.assertEqual([(run["test"], run["result"]) for run in report["runs"]], [("token[a b]", "silent")])
        self.assertEqual(set(self.box.lines("log")[2:]), {"token[a b]"})


class Runs(Case):
    def most_at_once(self):
        return max(itertools.accumulate(map(int, self.box.lines("log"))))

    def test_setup_runs_once_and_each_run_has_its_own_copy_of_everything(self):
        (self.box.work / "folder").mkdir()
        (self.box.work / "folder/mine").write_text("the user's\n")
        (self.box.work / "link").symlink_to("folder/mine")
        before = tree(self.box.work)
        setup = """
            echo once >> $ROOT/setups; echo prepared > prepared
            strongroom key generate-symmetric aes --label prepared --key-length-bytes 16
        """
        script = f"""
            echo $(cat prepared link; ls $TMPDIR; strongroom key list | grep -o '"total_key_count":[0-9]*') >> $ROOT/seen
            echo changed > link; rm prepared; touch $TMPDIR/temporary
            strongroom key delete --filter attr.label=prepared
            {api_token("mistaken")}
        """
        report = self.explore(*TWO_PLANS, "--setup", setup, *shell(script), code=2)
        self.assertEqual(self.box.lines("setups"), ["once"])
        # A second run begins with what its first run left, so only these are counted.
        fresh = self.box.lines("seen").count('prepared the user\'s "total_key_count":1')
        self.assertGreaterEqual(fresh, 2 + report["counts"]["runs"], self.box.lines("seen"))
        self.assertEqual(tree(self.box.work), before)

    def test_setup_and_command_find_the_exploring_strongroom_first(self):
        other = self.box.root / "other"
        other.mkdir()
        (other / "strongroom").symlink_to("/bin/false")
        self.box.environment["PATH"] = f"{other}:/usr/bin:/bin"
        version = "strongroom --version"
        self.explore(*TWO_PLANS, "--setup", version, *shell(f"{version} && {api_token('mistaken')}"), code=2)

    def test_path_ends_with_the_directory_of_the_exploring_strongroom(self):
        self.box.environment["PATH"] = "/usr/bin:/bin"
        script = 'echo "${PATH##*:}/strongroom"; realpath "$(command -v strongroom)"'
        self.explore("--list", *shell(f"({script}) > $ROOT/found; {api_token('correct')}"))
        last, own = self.box.lines("found")
        self.assertEqual(last, own)

    def test_links_into_the_working_directory_lead_into_the_copy(self):
        (self.box.work / "releases").mkdir()
        (self.box.work / "releases/mine").write_text("the user's\n")
        (self.box.work / "absolute").symlink_to(self.box.work / "releases")
        (self.box.work / "around").symlink_to(f"../{self.box.work.name}/releases")
        before = tree(self.box.work)
        script = f"echo changed | tee absolute/mine around/new; grep changed releases/new; {api_token('correct')}"
        self.explore(*TWO_PLANS, *shell(script))
        self.assertEqual(tree(self.box.work), before)

    def test_copy_is_as_private_as_the_working_directory(self):
        for parent, own, expected in (0o755, 0o700, "700"), (0o700, 0o755, "700"), (0o755, 0o755, "755"):
            self.box.root.chmod(parent)
            self.box.work.chmod(own)
            self.explore("--list", *shell(f"stat -c %a . > $ROOT/mode; {api_token('correct')}"))
            self.assertEqual(self.box.lines("mode"), [expected])

    def test_check_has_a_working_hsm_and_counts_only_if_the_command_succeeded(self):
        options = ["--calls", "C_GenerateRandom,C_CloseSession", "--failures", "outage"]
        check = f"test -s token.bin; {api_token('correct')}"
        report = self.explore(*options, "--check", check, *shell(api_token("correct")))
        found = {run["function"]: run["exit_code"] for run in report["runs"]}
        self.assertEqual(found, {"C_GenerateRandom": 1, "C_CloseSession": 0})

    def test_expect_success_makes_a_clean_error_a_finding(self):
        report = self.explore("--expect", "success", *ONE_PLAN, *shell(api_token("correct")), code=2)
        self.assertEqual(results(report), ["error"])

    def test_jobs_says_how_many_runs_go_on_at_once(self):
        options = ["--calls", "C_GenerateRandom,C_Log*,C_OpenSession", "--failures", "slow"]
        report = self.explore("--jobs", "3", *options, *counted(api_token("correct")))
        self.assertEqual((report["counts"]["results"], self.most_at_once()), ({"survived": 4}, 3))

    def test_in_place_uses_the_working_directory_for_one_run_at_a_time(self):
        self.explore("--in-place", *TWO_PLANS, *counted(f"pwd >> $ROOT/places; sleep 0.3; {api_token('correct')}"))
        self.assertEqual((set(self.box.lines("places")), self.most_at_once()), ({str(self.box.work)}, 1))
        self.assertTrue((self.box.work / "token.bin").exists())

    def test_results_counts_the_tests_that_fail(self):
        script = f"""
            mkdir -p reports
            for name in a b c; do
                failure=; {api_token("correct")} || failure='<failure message="no token"/>'
                echo "<testsuite><testcase name='$name'>$failure</testcase></testsuite>" > reports/$name.xml
            done
            ! grep -q failure reports/*
        """
        report = self.explore(*TWO_PLANS, "--quick", "--results", "reports/*.xml", *shell(script))
        failed = {run["name"]: run["failed_tests"] for run in report["runs"]}
        self.assertEqual(failed, {"C_GenerateRandom #1: error": 1, "C_GenerateRandom #1: outage": 3})

    def test_the_options_of_a_new_cluster_apply_to_every_run(self):
        script = f"strongroom status >> $ROOT/states; grep -q 'retry = .off' $STRONGROOM_CONFIG; {api_token('correct')}"
        options = ["--nodes", "3", "--profile", "cloudhsm", "--client", "retry=off"]
        self.assertEqual(self.explore(*options, *ONE_PLAN, *shell(script))["counts"]["results"], {"error": 1})
        clusters = [json.loads(line)["data"]["clusters"][0] for line in self.box.lines("states")]
        self.assertGreater(len(clusters), 2)
        self.assertEqual({(len(cluster["nodes"]), cluster["profile"]) for cluster in clusters}, {(3, "cloudhsm")})

    def test_a_cluster_that_the_command_starts_gets_the_plan(self):
        report = self.explore(*ONE_PLAN, *shell(f"strongroom run -- {api_token('mistaken')}"), code=2)
        self.assertEqual([(run["cluster"], run["result"]) for run in report["runs"]], [(1, "silent")])


if __name__ == "__main__":
    main()
