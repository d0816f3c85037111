"""The files of docs/guides/ci.md pass their linters, and their commands work in a clean Debian."""

import re
import shutil
from xml.etree import ElementTree

import yaml
from sandbox import (
    ACTIONLINT,
    GITLAB,
    SIGN,
    SYSTEM_PATH,
    TARGET,
    Container,
    Guide,
    main,
    package,
    pages,
    run,
    save_script,
    unpack,
)

ONE_TASK = '#!/bin/sh\npkcs11-tool --module "$PKCS11_MODULE" --generate-random 8 > /dev/null\n'


class Ci(Guide):
    page = "docs/guides/ci.md"

    def setUp(self):
        super().setUp()
        self.root = self.debian()
        self.project = self.root / "project"
        self.project.mkdir()
        save_script(self.project / "run-tests", SIGN)
        save_script(self.project / "one-task", ONE_TASK)
        self.runner = Container(self.root, "0:0", {"PATH": SYSTEM_PATH, "HOME": "/srv", "LANG": "C.UTF-8"})

    def test_github_workflow_builds_tests_and_explores(self):
        workflow = self.block("runs-on:")
        self.lint(ACTIONLINT, workflow, "outputs.cache-hit", "outputs.hit")
        variables = self.repository()
        steps = yaml.safe_load(re.sub(r"\$\{\{ vars\.(\w+) }}", lambda name: variables[name[1]], workflow))
        steps = steps["jobs"]["test"]["steps"]
        actions = {step["uses"].partition("@")[0]: step.get("with") for step in steps if "uses" in step}
        added = self.root / "tmp/path"
        added.touch()
        said = ""
        for step in steps:
            path = ":".join([*added.read_text().split(), SYSTEM_PATH])
            if "run" in step:
                said += self.shell(step["run"], {"PATH": path, "GITHUB_PATH": "/tmp/path", **step.get("env", {})})
        self.assertIn("Verified OK", said)
        restore, save = actions["actions/cache/restore"], actions["actions/cache/save"]
        self.assertIn(variables["STRONGROOM_COMMIT"], restore["key"])
        self.assertEqual(restore["path"], save["path"])
        self.shell(f"ls {save['path']}/strongroom-*.whl")
        report = self.project / actions["actions/upload-artifact"]["path"]
        self.check_reports(report, report / "junit.xml")

    def test_gitlab_pipeline_builds_once_tests_and_explores(self):
        pipeline = self.block("stage:")
        self.lint(GITLAB, pipeline, "expire_in:", "expires:")
        jobs = yaml.safe_load(pipeline)
        build, test = jobs["strongroom"], jobs["test"]
        self.shell("\n".join(build["script"]), self.repository())
        # With the cache, the job needs no repository.
        self.shell("\n".join(build["script"]))
        self.assertIn("$STRONGROOM_COMMIT", build["cache"]["key"])
        [cached] = build["cache"]["paths"]
        self.assertEqual(build["artifacts"]["paths"], [cached])
        self.shell(f"ls {cached}/strongroom-*.whl")
        self.assertIn("Verified OK", self.shell("\n".join(test["script"])))
        [report] = test["artifacts"]["paths"]
        self.check_reports(self.project / report, self.project / test["artifacts"]["reports"]["junit"])

    def test_package_replaces_the_wheel(self):
        shutil.copy(package("*.deb"), self.project)
        # The system has no `sudo`.
        said = self.shell(f'sudo() {{ "$@"; }}\n{self.block(".deb")}\nstrongroom run -- ./run-tests')
        self.assertIn("Verified OK", said)
        # docs/guides/containers.md names this path.
        self.shell("ls /usr/lib/$(uname -m)-linux-gnu/pkcs11/libstrongroom_pkcs11.so")

    def repository(self):
        """Makes a repository from which pip builds the wheel without a network or cargo. Returns the CI variables."""
        source = self.root / "source"
        source.mkdir()
        files = ["Cargo.toml", "LICENSE", "pyproject.toml", "docs/guides/pytest.md", "kits/python"]
        run(["env", "-C", pages.ROOT, "cp", "--recursive", "--parents", *files, source])
        shutil.copy("/usr/bin/git", self.root / "usr/bin")
        (self.root / "usr/bin/git-upload-pack").symlink_to("git")
        commit = self.shell(
            "cd /source && git init -q && git add . && "
            "git -c user.name=test -c user.email=test@example.com commit -qm test && git rev-parse HEAD"
        )
        binaries = ["*/bin/strongroom", "*/libstrongroom_pkcs11.so"]
        unpack(package("*-linux.tar.gz"), self.root / "built", "--strip-components=2", "--wildcards", *binaries)
        self.runner.mounts = [(TARGET / "wheels", "/index", True)]
        self.runner.environment |= {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": "/index", "STRONGROOM_BIN_DIR": "/built"}
        return {"STRONGROOM_REPOSITORY": "file:///source", "STRONGROOM_COMMIT": commit.strip()}

    def shell(self, script, variables=None):
        assignments = [f"{name}={value}" for name, value in (variables or {}).items()]
        return run(self.runner.command(["env", "-C", "/project", *assignments, "bash", "-ec", script]))

    def check_reports(self, folder, junit):
        self.assertIn("one-task", (folder / "report.html").read_text())
        cases = list(ElementTree.parse(junit).iter("testcase"))
        self.assertTrue(any(case.find("skipped") is None for case in cases), "no plan has run")


if __name__ == "__main__":
    main()
