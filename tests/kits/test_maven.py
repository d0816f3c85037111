"""The Java kits as Maven projects, and the sample and the guide with Maven and Gradle."""

import re
import shutil
import zipfile
from pathlib import Path
from xml.etree import ElementTree

import tomllib
from workspace import BIN, FAILING_LOGIN, JDK_17, QUICK, TARGET, Workspace, blocks, main, pages, wait_until

PAGE = "docs/guides/junit.md"
VERSION = tomllib.loads((pages.ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
RELEASED = "c82ccfcd"
SAMPLE_TESTS = 6
# A test without the extension, as in a suite that was written for another HSM.
PLAIN_TEST = r"""
import java.security.*;

class LoginTest {
    @org.junit.jupiter.api.Test
    void userLogsIn() throws Exception {
        String config = "--name = Test\nslotListIndex = 0\nlibrary = " + System.getenv("PKCS11_MODULE");
        KeyStore store = KeyStore.getInstance("PKCS11", Security.getProvider("SunPKCS11").configure(config));
        store.load(null, System.getenv("PKCS11_PIN").toCharArray());
        System.out.println("token " + System.getenv("PKCS11_TOKEN_LABEL"));
    }
}
"""


class Case(Workspace):
    def setUp(self):
        super().setUp()
        self.use_maven()
        self.sample = self.checkout / "kits/java/sample"
        self.install, self.install_file, self.maven, self.gradle = blocks(PAGE, "sh")
        self.save("pom.xml", *blocks(PAGE, "xml"))
        self.save("src/test/java/SigningTest.java", blocks(PAGE, "java")[0])

    def install_both(self):
        (self.checkout / "target").mkdir()
        (self.checkout / "target/release").symlink_to(BIN)
        self.sh("mvn -f kits install", self.checkout)

    def jar(self, kit):
        return self.repository / f"strongroom/strongroom-{kit}/{VERSION}/strongroom-{kit}-{VERSION}.jar"

    def assert_passed(self, count, printed):
        self.assertRegex(printed, rf"Tests run: {count}, Failures: 0, Errors: 0, Skipped: 0\n")


class Guide(Case):
    def test_new_project_passes_with_the_commands_of_the_guide(self):
        self.sh(self.install, self.checkout)
        self.assert_passed(1, self.sh(self.maven))

    def test_guide_shows_the_files_of_the_sample(self):
        self.assertEqual(blocks(PAGE, "xml"), [(self.sample / "pom.xml").read_text()])
        self.assertEqual(blocks(PAGE, "groovy"), [(self.sample / "build.gradle").read_text()])

    def test_kits_and_sample_have_the_version_of_the_workspace(self):
        for name in "pom.xml", "java/pom.xml", "jce/pom.xml":
            self.assertEqual(ElementTree.parse(self.checkout / "kits" / name).findtext("{*}version"), VERSION, name)
        self.assertRegex(*blocks(PAGE, "xml"), rf"strongroom-junit</artifactId>\s*<version>{re.escape(VERSION)}<")
        self.assertIn(f"'strongroom:strongroom-junit:{VERSION}'", *blocks(PAGE, "groovy"))


class Builds(Case):
    def test_one_command_installs_both_kits(self):
        self.assertIn("cargo build --release", self.sh("mvn -f kits/jce install", self.checkout, ok=False))
        self.install_both()
        self.assert_passed(SAMPLE_TESTS, self.sh("mvn test", self.sample))

        guide = "docs/guides/testing-for-cloudhsm.md"
        self.save("src/test/java/OrdersTest.java", *blocks(guide, "java"))
        pom = (self.project / "pom.xml").read_text()
        extension = re.search(r"(?s)<dependency>.*?</dependency>", pom)[0]
        self.save("pom.xml", pom.replace(extension, extension + extension.replace("-junit", "-jce")))
        self.assert_passed(2, self.sh("mvn test"))

    def test_script_makes_the_same_jar_that_maven_can_install(self):
        self.install_both()
        installed = {kit: self.jar(kit).read_bytes() for kit in ("junit", "jce")}
        shutil.rmtree(self.repository / "strongroom")

        self.sh(f"$CHECKOUT/kits/java/build.sh . {VERSION}; $CHECKOUT/kits/jce/build.sh . {VERSION}")
        for kit, content in installed.items():
            self.sh(self.install_file.replace("junit-VERSION", f"{kit}-{VERSION}"))
            self.assertTrue(self.jar(kit).read_bytes() == content, f"the jars of {kit} differ")
        self.assert_passed(1, self.sh(self.maven))

    def test_script_names_the_jar_and_its_manifest_by_its_argument(self):
        self.sh(f"$CHECKOUT/kits/jce/build.sh out dev {BIN}/libstrongroom_jce.so")

        with zipfile.ZipFile(self.project / "out/strongroom-jce-dev.jar") as jar:
            manifest = jar.read("META-INF/MANIFEST.MF").decode().splitlines()
            self.assertIn("META-INF/LICENSE", jar.namelist())
        self.assertLessEqual({"Implementation-Version: dev", "Multi-Release: true"}, set(manifest))

    def test_sample_compiled_against_the_released_kit_passes(self):
        self.sh(self.install, self.checkout)
        self.sh(f"git -C '{pages.ROOT}' archive {RELEASED} kits/java | tar -x")
        released = self.project / "kits/java"
        shutil.copy(self.sample / "pom.xml", released / "sample")

        # The compiler prefers the released sources to the jar, and writes no classes for them.
        libraries = [self.repository / "org" / name for name in ("junit", "opentest4j", "apiguardian")]
        path = ":".join(str(jar) for folder in libraries for jar in sorted(folder.rglob("*.jar"), reverse=True))
        options = f"-implicit:none -sourcepath ../src -cp {path} -d target/test-classes"
        self.sh(f"javac {options} $(find src -name '*.java')", released / "sample")
        self.assert_passed(
            SAMPLE_TESTS, self.sh("mvn org.apache.maven.plugins:maven-surefire-plugin:test", released / "sample")
        )

    def test_options_reach_plain_tests(self):
        self.sh(self.install, self.checkout)
        self.save("src/test/java/LoginTest.java", PLAIN_TEST)
        (command,) = [command.text for command in pages.commands("docs/start/testing.md") if "mvn" in command.text]

        printed = self.sh(command)
        self.assert_passed(2, printed)
        self.assertIn("token hsm1", printed)
        self.assertIn("--nodes, --profile had no effect on the tests that started their own clusters", printed)


def is_gradle_daemon(pid):
    try:
        return b"GradleDaemon" in Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return False


class Gradle(Case):
    def setUp(self):
        super().setUp()
        self.assertTrue((TARGET / "gradle").is_dir(), "Gradle is missing: run `cargo xtask tools --full`")
        self.sh(self.install, self.checkout)
        self.env["PATH"] = f"{TARGET}/gradle/bin:{self.env['PATH']}"
        self.env["GRADLE_USER_HOME"] = str(self.root / "gradle")
        # Gradle's daemon outlives a build, as on a developer's machine.
        properties = f"org.gradle.daemon.idletimeout=120000\norg.gradle.jvmargs={QUICK}\n"
        self.save("../gradle/gradle.properties", f"{properties}systemProp.maven.repo.local={self.repository}\n")
        self.addCleanup(self.stop_gradle)
        self.gradle = self.gradle.strip() + " --offline --console=plain"

    def stop_gradle(self):
        # `--stop` returns while the daemon still writes to its caches, which the next cleanup deletes.
        self.sh("gradle --stop")
        logs = list(self.root.glob("gradle/daemon/*/daemon-*.out.log"))
        self.assertTrue(logs, "Gradle has started no daemon")
        for log in logs:
            pid = re.search(r"\d+", log.name)[0]
            wait_until(
                lambda pid=pid: not is_gradle_daemon(pid), lambda pid=pid: f"Gradle's daemon {pid} keeps running"
            )

    def test_sample_passes(self):
        self.sh(self.gradle, self.sample)
        suites = [ElementTree.parse(file).getroot() for file in self.sample.glob("build/test-results/test/*.xml")]
        self.assertEqual(sum(int(suite.get("tests")) - int(suite.get("skipped")) for suite in suites), SAMPLE_TESTS)

    def test_up_to_date_tests_are_reported_or_run_again(self):
        (build,) = blocks(PAGE, "groovy")
        self.save("src/test/java/LoginTest.java", PLAIN_TEST)
        self.save("../login.toml", FAILING_LOGIN)
        passing, failing = (f"strongroom run {options} -- {self.gradle}" for options in ("", "--faults ../login.toml"))

        self.save("build.gradle", re.sub(r"inputs\.property.*", "", build))
        self.sh(passing)
        self.assertRegex(self.sh(failing), r"(?s):test UP-TO-DATE.*no program has used the cluster.*--rerun")
        self.assertIn("userLogsIn() FAILED", self.sh(f"{failing} --rerun", ok=False))

        self.save("build.gradle", build)
        self.sh(passing)
        self.assertIn("userLogsIn() FAILED", self.sh(failing, ok=False))


class Versions(Case):
    def test_extension_passes_its_tests_with_each_junit_and_jdk(self):
        self.install_both()
        launchers = sorted((TARGET / "junit").glob("*.jar"))
        self.assertEqual(len(launchers), 3, "run `cargo xtask tools --full`")
        self.assertTrue(JDK_17.is_dir(), "run `cargo xtask tools --full`")
        # Java prints a line about this variable, and some of the tests expect no output.
        del self.env["JDK_JAVA_OPTIONS"]
        # The script reads the examples of the guide.
        (self.checkout / "docs").symlink_to(pages.ROOT / "docs")

        for launcher in launchers:
            for path in "$PATH", f"{JDK_17}/bin:$PATH":
                with self.subTest(launcher=launcher.name, path=path):
                    command = "JUNIT_COMMAND=execute" if "-6." in launcher.name else ""
                    arguments = f"{self.jar('junit')} {self.jar('jce')} $(mktemp -d)"
                    self.sh(f"PATH={path} JUNIT='{launcher}' {command} $CHECKOUT/kits/java/check.sh {arguments}")


if __name__ == "__main__":
    main()
