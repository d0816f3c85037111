"""The reports, the folder with the results, and known findings."""

import json
import shlex
import subprocess
from html.parser import HTMLParser
from xml.etree import ElementTree

from sandbox import BIN, Case, main, results, shell
from twelve import ONE_PLAN, api_token

# One run with a finding, and one with a clean error.
TWO_PLANS = ["--calls", "C_GenerateRandom,C_Login", "--failures", "error"]
MARKUP = "</pre></script>]]><img src=x onerror=alert(1)><b id='planted'>&amp;"


class Page(HTMLParser):
    def __init__(self, path):
        super().__init__()
        self.text, self.elements = "", []
        self.feed(path.read_text())

    def handle_starttag(self, tag, attributes):
        self.elements.append((tag, dict(attributes)))

    def handle_data(self, data):
        self.text += data


class Reports(Case):
    def has(self, value, members):
        self.assertLessEqual(set(members.split()), set(value))

    def test_the_json_report_and_the_folder_have_what_scripts_read(self):
        report = self.explore(*TWO_PLANS, *shell(api_token("mistaken")), code=2, out=False)
        self.has(report, "complete baseline counts findings runs left hints notes advice coverage seconds")
        self.has(report["baseline"], "seconds calls same_calls")
        counts = {"plans": 2, "runs": 2, "left": 0, "findings": 1, "known": 0, "results": {"silent": 1, "error": 1}}
        self.assertEqual((report["complete"], report["counts"]), (True, counts))
        (finding,) = report["findings"]
        self.has(finding, "id name result reason confirmed calls failures plan files")
        self.assertEqual((finding["calls"], finding["failures"]), (["C_GenerateRandom #1"], ["error"]))
        for run in report["runs"]:
            self.has(run, "id name call function failure plan result reason finding seconds exit_code calls")
        tried = {used["name"]: used["runs"] for used in report["coverage"]["functions"]}
        self.assertEqual((tried["C_GenerateRandom"], tried["C_OpenSession"]), (1, 0))
        self.assertIn("C_Sign", report["coverage"]["unused_functions"])

        out = self.box.work / "explore.out"
        self.assertEqual(list(self.box.work.iterdir()), [out])
        self.assertEqual(json.loads((out / "report.json").read_text()), report)
        self.has([path.name for path in out.iterdir()], "report.html junit.xml runs.jsonl baseline findings")
        files = [self.box.work / name for name in finding["files"]]
        self.has([path.name for path in files if path.is_file()], "plan.toml stdout stderr calls.jsonl differences.txt")

        # The plan reproduces the fault without `explore`.
        line = [BIN / "strongroom", "run", "--faults", out / "findings/F1/plan.toml", *shell(api_token("correct"))]
        alone = subprocess.run(line, env=self.box.environment, capture_output=True, text=True, timeout=60, check=False)
        self.assertIn("can't get random bytes: error 0x30", alone.stderr)

    def test_log_has_the_finding_and_the_hint_beside_the_json(self):
        options = ["--calls", "C_GetSlotList,C_GenerateRandom", "--failures", "error,other-slot"]
        report = self.explore(*options, *shell(api_token("mistaken")), code=2)
        for shown in report["findings"][0]["id"], "api_token.c:", "hint-other-slot":
            self.assertIn(shown, self.box.stderr)

    def test_hint_fails_the_job_on_request_unless_it_is_known(self):
        arguments = ["--fail-on-hints", "--failures", "other-slot", *shell(api_token("correct"))]
        self.explore(*arguments, code=2)
        self.assertEqual(len(ElementTree.parse(self.box.out / "junit.xml").findall(".//failure")), 1)

        (self.box.work / "explore-known.toml").write_text('[[known]]\nid = "hint-other-slot"\nreason = "one slot"\n')
        (hint,) = self.explore(*arguments)["hint_details"]
        self.assertEqual(hint["known"], "one slot")

    def test_process_without_the_recording_is_reported_as_not_tried(self):
        program = api_token("correct")
        self.assertEqual(self.explore(*ONE_PLAN, *shell(program))["unreached_calls"], 0)

        report = self.explore(*ONE_PLAN, *shell(f"{program}; env -u STRONGROOM_TRACE {program}"))
        self.assertGreater(report["unreached_calls"], 0)
        self.assertIn("Not tried", self.box.stderr)

    def test_markup_that_the_command_prints_stays_text(self):
        script = f"echo {shlex.quote(MARKUP)}; printf '\\033[31m\\001\\377' >&2; {api_token('mistaken')}"
        html, junit = self.box.root / "page.html", self.box.root / "tests.xml"
        self.explore(*TWO_PLANS, "--html", html, "--junit", junit, *shell(script), code=2)
        page = Page(html)
        self.assertIn(MARKUP, page.text)
        self.assertIn("C_GenerateRandom never succeeded", page.text)
        for tag, attributes in page.elements:
            self.assertFalse({"src", "onerror"} & set(attributes) or attributes.get("id") == "planted", tag)
        suites = ElementTree.parse(junit).iter("testsuite")
        failures = {suite.get("name"): len(suite.findall("testcase/failure")) for suite in suites}
        self.assertEqual(failures, {"C_GenerateRandom": 1, "C_Login": 0})

    def test_replay_takes_a_name_or_an_id_and_notices_a_correction(self):
        variant = self.box.work / "variant"
        variant.write_text("mistaken")
        (finding,) = self.explore(*ONE_PLAN, *shell(api_token("$(cat variant)")), code=2)["findings"]
        again = self.explore("--replay", finding["id"], code=2)
        self.has(again, "finding plan result reason same stdout stderr")
        self.assertEqual((again["same"], again["result"]), (True, "silent"))
        self.assertIn("token: ", again["stdout"])
        self.assertIn("F9", self.explore("--replay", "F9", code=1))
        variant.write_text("correct")
        again = self.explore("--replay", "F1")
        self.assertEqual((again["same"], again["result"]), (False, "error"))
        self.assertIn("can't get random bytes", again["stderr"])


class Known(Case):
    def test_a_known_finding_does_not_count(self):
        arguments = [*ONE_PLAN, *shell(api_token("mistaken"))]
        default = self.box.work / "explore-known.toml"
        default.write_text('[[known]]\nresult = "crash"\ncalls = ["C_GenerateRandom"]\nreason = "another finding"\n')
        (finding,) = self.explore(*arguments, code=2)["findings"]

        default.write_text('[[known]]\nresult = "silent"\ncalls = ["C_Generate*"]\nreason = "by its kind"\n')
        report = self.explore(*arguments)
        self.assertEqual((report["counts"]["findings"], report["counts"]["known"]), (0, 1))
        self.assertEqual((results(report), report["findings"][0]["known"]), (["silent"], "by its kind"))
        cases = ElementTree.parse(self.box.out / "junit.xml")
        self.assertEqual((len(cases.findall(".//skipped")), len(cases.findall(".//failure"))), (1, 0))

        # As an editor on Windows saves it.
        other = self.box.root / "known.toml"
        other.write_bytes(f'\ufeff[[known]]\r\nid = "{finding["id"]}"\r\nreason = "by its id"\r\n'.encode())
        self.assertEqual(self.explore("--known", other, *arguments)["findings"][0]["known"], "by its id")

    def test_a_mistake_in_the_file_is_named_before_anything_runs(self):
        mistakes = [
            ('[[known]]\nid = "0123abcd"\n', "reason"),
            ('[[known]]\nresult = "quiet"\nreason = "why"\n', "quiet"),
            ('[[known]]\nreslut = "silent"\nreason = "why"\n', "reslut"),
            ('[[known]]\nreason = "it would hide every finding"\n', "id"),
            ("[[known]\n", "line 1"),
            (None, "no file"),
        ]
        for number, (text, word) in enumerate(mistakes):
            with self.subTest(text):
                path = self.box.root / f"known-{number}.toml"
                if text:
                    path.write_text(text)
                message = self.explore("--known", path, *shell("echo ran >> $ROOT/log"), code=1)
                self.assertIn(path.name, message)
                self.assertIn(word, message)
                self.assertEqual(self.box.lines("log"), [])


if __name__ == "__main__":
    main()
