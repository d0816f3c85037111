"""The Go package and its guide, and `go test` under `run` and `explore`."""

import json
import os

from workspace import FAILING_LOGIN, Workspace, blocks, main

PAGE = "docs/guides/go.md"
# Go's cache doesn't see the variables that a program's child reads.
UNSEEN_LOGIN = """
package example

import ("os/exec"; "testing")

func TestLogin(t *testing.T) {
    login := `pkcs11-tool --module "$PKCS11_MODULE" --login --pin "$PKCS11_PIN" --list-objects`
    if said, err := exec.Command("/bin/sh", "-c", login).CombinedOutput(); err != nil {
        t.Fatalf("%s", said)
    }
}
"""
SEEDED = """
package example

import ("testing"; "strongroom/strongroomtest")

func TestLabel(t *testing.T) {
    if label := strongroomtest.Start(t, "--seed=testdata/hsm.toml").TokenLabel; label != "first" {
        t.Fatalf("the label is %s", label)
    }
}
"""


class Case(Workspace):
    def setUp(self):
        super().setUp()
        self.use_go()
        self.sh("go mod init example")

    def install(self):
        """Runs the guide's commands, which end with `go test`."""
        return self.sh(blocks(PAGE, "sh")[0])


class Guide(Case):
    def test_new_module_passes_with_the_commands_of_the_guide(self):
        self.save("hsm_test.go", "\n".join(blocks(PAGE, "go")))
        self.assertRegex(self.install(), r"ok\s+example")

        printed = self.sh("strongroom run --nodes 3 -- go test -v ./...")
        self.assertEqual(printed.count("--- PASS"), 2, printed)
        self.assertIn("--nodes had no effect on the tests that started their own clusters", printed)

    def test_cached_pass_is_not_reported_under_a_fault_plan(self):
        self.save("login_test.go", UNSEEN_LOGIN)
        self.save("../login.toml", FAILING_LOGIN)

        # The second `go test` shows that Go caches this test.
        self.assertIn("(cached)", self.sh("strongroom run -- sh -c 'go test ./... && go test ./...'"))
        self.assertIn("CKR_DEVICE_ERROR", self.sh("strongroom run --faults ../login.toml -- go test ./...", ok=False))


class Package(Case):
    def explore(self, arguments, folder=None):
        self.sh(f"strongroom explore --json --out {self.root}/out {arguments} > {self.root}/report", folder)
        report = json.loads((self.root / "report").read_text())["data"]
        self.assertTrue(report["complete"], report)
        self.assertEqual(report["counts"]["findings"], 0, report)
        return report["runs"]

    def test_own_tests_and_the_sample_pass_with_the_race_detector(self):
        for module, count in [("strongroomtest", 14), ("sample", 3)]:
            printed = self.sh("go test -race -count=1 -v ./...", self.checkout / "kits/go" / module)
            self.assertEqual(printed.count("--- PASS"), count, printed)

    def test_changed_seed_file_makes_the_test_run_again(self):
        self.save("label_test.go", SEEDED)
        seed = self.save("testdata/hsm.toml", '[[token]]\nlabel = "first"')
        os.utime(seed, (0, 0))
        self.install()
        self.assertIn("(cached)", self.sh("go test ./..."))

        seed.write_text('[[token]]\nlabel = "other"')
        self.assertIn("the label is other", self.sh("go test ./...", ok=False))

    def test_explore_runs_go_test_for_each_plan(self):
        self.save("login_test.go", UNSEEN_LOGIN)
        runs = self.explore("--in-place --calls C_Login --failures error -- go test ./...")
        self.assertEqual({run["result"] for run in runs}, {"error"})

    def test_commands_of_the_guide_explore(self):
        self.save("hsm_test.go", blocks(PAGE, "go")[0])
        self.install()
        self.sh(blocks(PAGE, "sh")[1])
        runs = json.loads((self.project / "explore.out/report.json").read_text())["runs"]
        self.assertEqual({run["test"] for run in runs}, {"TestUserLogsIn"})

    def test_sample_survives_failures(self):
        self.sh(f"go test -c -o {self.project}/signer.test", self.checkout / "kits/go/sample")
        runs = self.explore("--failures error,lost-reply -- ./signer.test -test.run=Document")

        (lost,) = [run for run in runs if (run["function"], run["failure"]) == ("C_GenerateKeyPair", "lost-reply")]
        self.assertEqual(lost["result"], "error")


if __name__ == "__main__":
    main()
