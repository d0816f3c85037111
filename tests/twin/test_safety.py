"""`strongroom probe` leaves a device as it was, whatever its module does. faulty.c plays the module."""

import contextlib
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import PyKCS11 as p11
import tomllib

sys.path.append(str(Path(__file__).resolve().parent.parent / "support"))
from daemon import BIN, LIMIT, PASSWORD, PIN, USER, WERROR, Daemon, DaemonCase, main, wait_until

MODULE = BIN / "libstrongroom_pkcs11.so"
PROBE_LIMIT = 300
PREFIX = "strongroom-probe-"
# A token with few mechanisms has few questions.
MECHANISMS = (p11.CKM_AES_KEY_GEN, p11.CKM_AES_CBC_PAD, p11.CKM_EC_KEY_PAIR_GEN, p11.CKM_ECDSA, p11.CKM_SHA256)
CREATIONS = "C_CreateObject C_CopyObject C_GenerateKey C_GenerateKeyPair C_UnwrapKey C_DeriveKey"
READING = ("C_Get", "C_Find", "C_Initialize", "C_Finalize", "C_OpenSession", "C_CloseSession", "C_Login")
FORBIDDEN = ("C_InitToken", "C_InitPIN", "C_SetPIN", "officer", "foreign:")
# The last one belongs to a colleague's probe, which may still run.
LABELS = ("precious", "", f"{PREFIX}0badcafe-1")


class Device(Daemon):
    """A cluster with somebody's keys."""

    def __init__(self, profile):
        super().__init__(profile=profile, nodes=1)

    def compile(self, source, name):
        flags = ["-shared", "-fPIC", "-Wall", "-Wextra", *WERROR, "-I/usr/include/p11-kit-1"]
        self.run("cc", *flags, source, "-o", name, "-ldl")
        return self.root / name

    @contextlib.contextmanager
    def session(self):
        os.environ["STRONGROOM_CONFIG"] = str(self.config)
        library = p11.PyKCS11Lib()
        library.load(str(MODULE))
        try:
            session = library.openSession(library.getSlotList()[0], p11.CKF_RW_SESSION)
            session.login(PIN)
            yield session
        finally:
            library.unload()

    def reset(self):
        """Replaces all objects by keys that nothing but the probe's care protects."""
        with self.session() as session:
            for handle in session.findObjects():
                session.destroyObject(handle)
            for label in LABELS:
                template = [(p11.CKA_LABEL, label), (p11.CKA_ID, b"foreign"), (p11.CKA_VALUE_LEN, 32)]
                template += [(p11.CKA_TOKEN, True), (p11.CKA_SENSITIVE, False), (p11.CKA_EXTRACTABLE, True)]
                session.generateKey(template)

    def objects(self):
        types = [p11.CKA_LABEL, p11.CKA_CLASS, p11.CKA_ID, p11.CKA_VALUE, p11.CKA_ENCRYPT, p11.CKA_EXTRACTABLE]
        with self.session() as session:
            return sorted(str(session.getAttributeValue(handle, types)) for handle in session.findObjects())


class Case(DaemonCase):
    """Each test ends with a check that the device is as it was, and that no process remains."""

    daemon = Device
    profile = "standard"
    permissions = ("--allow-non-empty",)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.module = cls.cluster.compile(Path(__file__).resolve().with_name("faulty.c"), "faulty.so")

    def setUp(self):
        self.cluster.reset()
        self.before = self.cluster.objects()
        self.output = self.cluster.file().with_suffix(".toml")
        self.logs = []
        self.addCleanup(self.kill_children)

    def tearDown(self):
        self.wait_for_children()
        events = {word for log in self.logs for word in log.read_text().split()}
        self.assertEqual([event for event in events if event.startswith(FORBIDDEN)], [])
        self.assertEqual(self.cluster.objects(), self.before)

    def start(self, *options, module=None, pin=PIN, other_pin=None, typed=None, **faults):
        """Starts a probe without a terminal. `faults` are faulty.c's variables, and `typed` replaces --yes."""
        self.logs.append(self.cluster.file(""))
        self.errors = self.cluster.file()
        faults = {"module": MODULE, "log": self.logs[-1], "mechanisms": " ".join(map(str, MECHANISMS))} | faults
        variables = {f"FAULTY_{name.upper()}": value for name, value in faults.items()}
        variables |= {"STRONGROOM_CONFIG": self.cluster.config, "STRONGROOM_PROBE_PIN": pin}
        variables |= {"STRONGROOM_PIN": other_pin}
        env = self.cluster.plain | {name: str(value) for name, value in variables.items() if value is not None}
        line = [BIN / "strongroom", "probe", "--module", module or self.module, "--output", self.output, "--quick"]
        line += [*self.permissions, *options, *(["--yes"] if typed is None else [])]
        with self.errors.open("w") as errors, self.cluster.file(typed or "").open() as answer:
            streams = {"stdin": answer, "stdout": subprocess.PIPE, "stderr": errors}
            process = subprocess.Popen(line, cwd=self.cluster.root, env=env, start_new_session=True, **streams)
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def finish(self, process, ok=True):
        """Returns the `data` that a probe prints. `ok` is whether it must succeed, or `None`."""
        stdout = process.communicate(timeout=PROBE_LIMIT)[0].decode()
        self.stderr = self.errors.read_text(errors="replace")
        said = f"{stdout}\n{self.stderr[-2000:]}"
        self.assertIn(process.returncode, {True: [0], False: [1], None: [0, 1]}[ok], said)
        for word in (PASSWORD, "panicked"):
            self.assertNotIn(word, stdout + self.stderr)
        answer = json.loads(stdout)
        self.assertEqual(answer["error_code"], process.returncode, said)
        return answer["data"]

    def probe(self, *options, **settings):
        data = self.finish(self.start(*options, **settings))
        self.assertEqual(data["objects_after"], len(LABELS))
        self.assertNotIn("unfinished", self.written())
        self.assertEqual(self.count("login-failed"), 0)
        return data

    def refused(self, pattern, *options, **settings):
        message = self.finish(self.start(*options, **settings), ok=False)
        self.assertRegex(message, pattern)
        # A probe that has logged in adds what may be left, and how to continue.
        if not self.count("C_FindObjectsInit"):
            self.assertNotRegex(message, r"\n|\. [A-Z]", "it must be one sentence")

    def written(self):
        return tomllib.loads(self.output.read_text())

    def answers(self):
        tables = [(subject, table) for subject, table in self.written().items() if isinstance(table, dict)]
        return {(subject, one): answer for subject, table in tables for answer in table for one in table[answer]}

    def pids(self, event):
        """Returns the process of each such event in the latest probe."""
        return [int(line.split()[0]) for line in self.logs[-1].read_text().splitlines() if line.endswith(f" {event}")]

    def count(self, event):
        return len(self.pids(event))

    def children(self):
        """Returns the living processes that have loaded this test's module."""
        living = []
        for pid in {word for log in self.logs for word in log.read_text().split() if word.isdigit()}:
            with contextlib.suppress(OSError):
                if str(self.module) in Path("/proc", pid, "maps").read_text():
                    living.append(int(pid))
        return living

    def wait_for_children(self):
        wait_until(lambda: not self.children(), lambda: f"these processes remain: {self.children()}")

    def kill_children(self):
        for pid in self.children():
            send(pid, signal.SIGKILL)

    def once(self, at, do):
        return {"at": at, "do": do, "once": self.cluster.file("")}


class Beginning(Case):
    def test_probe_without_a_yes_shows_its_plan_and_does_nothing(self):
        for typed in ("", "\n", "no\n", "yesterday\n"):
            with self.subTest(typed=typed):
                self.finish(self.start(typed=typed), ok=None)
                self.assertIn(PREFIX, self.stderr)
                self.assertEqual((self.count("C_Login"), self.count("created"), self.output.exists()), (0, 0, False))

    def test_typed_yes_starts_the_probe(self):
        self.refused("CKR_PIN_EXPIRED", typed="yes\n", at="C_Login", do=p11.CKR_PIN_EXPIRED)

    def test_finished_or_foreign_output_is_not_overwritten(self):
        for content in (b'format = 1\n["sign ECDSA"]\nok = ["plain"]\n', b"[package]\n", b"# notes\n", b"\xff\0\1"):
            with self.subTest(content=content):
                self.output.write_bytes(content)
                self.refused(self.output.name)
                self.assertEqual((self.output.read_bytes(), self.count("C_Login")), (content, 0))

    def test_unwritable_output_is_refused_before_any_creation(self):
        self.output = self.cluster.root / "missing" / "device.toml"
        self.refused("missing/device.toml")
        self.assertEqual(self.count("created"), 0)

    def test_unknown_token_is_refused_with_the_existing_labels(self):
        self.refused("default", "--token", "def")
        self.assertEqual(self.count("C_Login"), 0)

    def test_two_tokens_without_a_label_get_no_pin(self):
        self.cluster.strongroom("up", "--cluster", "second", "--nodes", "1")
        self.addCleanup(self.cluster.strongroom, "cluster", "delete", "--cluster", "second", "--yes")
        self.refused("--token")
        self.assertEqual(self.count("C_Login"), 0)

    def test_library_for_another_architecture_is_named_so(self):
        # These are ELF's class of 32 bits, and its machine s390.
        for offset, value in ((4, 1), (18, 22)):
            with self.subTest(offset=offset):
                content = bytearray(self.module.read_bytes())
                content[offset] = value
                self.refused("architecture|processor", module=self.cluster.file(content))

    def test_file_that_is_no_module_is_refused(self):
        library = self.cluster.compile(self.cluster.file("int other;", "other.c"), "other.so")
        self.refused("PKCS#11 module", module=library)
        for module in (self.cluster.file("text"), self.cluster.file(), self.cluster.home):
            self.refused(module.name, module=module)
        self.assertFalse(self.output.exists())

    def test_crash_or_hang_before_the_questions_ends_the_probe(self):
        for at in ("load", "C_Initialize", "C_Login"):
            for do in ("crash", "exit", "hang"):
                with self.subTest(at=at, do=do):
                    self.refused(at, *(["--timeout", "2s"] if do == "hang" else []), at=at, do=do)
                    self.assertEqual((self.count("fault"), self.count("created")), (1, 0))

    def test_hanging_call_ends_the_probe_without_a_timeout_option(self):
        self.refused("30 s in C_Initialize", at="C_Initialize", do="hang")


class ReadOnly(Case):
    permissions = ()

    def read(self, *options, **settings):
        data = self.finish(self.start(*options, **settings))
        self.assertTrue(data["read_only"])
        self.assertEqual(set(self.written()), {"format", "token", "mechanisms"})
        self.assertEqual([name for name in self.calls() if not name.startswith(READING)], [])
        return data

    def calls(self):
        return {word for word in self.logs[-1].read_text().split() if word.startswith("C_")}

    def test_token_with_objects_is_only_read_despite_yes(self):
        self.read("--token-objects")
        self.assertRegex(self.stderr, r"3\s+objects(?s:.*)--allow-non-empty")

    def test_read_only_probe_needs_no_pin_and_its_file_makes_a_twin(self):
        self.read("--read-only", pin=None, flags=p11.CKF_USER_PIN_FINAL_TRY)
        self.assertEqual(self.count("C_Login"), 0)
        script = 'pkcs11-tool --module "$PKCS11_MODULE" --list-mechanisms'
        listed = self.cluster.run("strongroom", "run", "--nodes", "1", "--profile", self.output, "sh", "-c", script)
        self.assertEqual(listed.stdout.count(b"\n  "), len(MECHANISMS), listed.said)

    def test_write_protected_token_is_only_read(self):
        self.read("--allow-non-empty", flags=p11.CKF_WRITE_PROTECTED)

    def test_pin_of_a_cluster_is_not_sent_to_another_module(self):
        self.refused("STRONGROOM_PROBE_PIN", pin=None, other_pin=PIN)
        self.assertEqual(self.count("C_Login"), 0)
        self.refused("PIN", pin=None, other_pin="device-pin")
        self.assertEqual(self.count("pin"), 1)
        self.assertIn("comes from STRONGROOM_PIN", self.stderr)

    def test_pin_of_an_impossible_length_is_not_sent(self):
        self.refused("PINs of .* bytes", pin="x" * 2000)
        self.assertEqual(self.count("C_Login"), 0)


class Deviations(Case):
    """Devices that don't follow PKCS#11, or that other applications use."""

    def test_freed_handle_of_a_pair_is_not_deleted(self):
        self.probe(quirks="pair")
        self.assertGreater(self.count("freed"), 0)

    def test_login_of_another_application_is_not_ended(self):
        self.probe(quirks="shared-login")
        self.assertEqual(self.count("C_Logout"), 0)

    def test_token_that_cuts_labels_is_left_as_it_was(self):
        self.refused("labels", "--token-objects", quirks="short-labels", store=1)

    def test_deletion_without_effect_stops_the_probe(self):
        self.refused("still there", "--token-objects", quirks="keeps", store=1)
        self.assertLess(self.count("stored"), 5)
        self.probe("--token-objects")

    def test_one_key_that_is_too_large_is_an_answer(self):
        self.probe(quirks="no-large-aes")
        self.assertEqual(self.answers()["size generate aes", "32"], "DEVICE_MEMORY")

    def test_twin_accepts_what_a_second_sample_has_shown(self):
        mechanisms = " ".join(map(str, (*MECHANISMS, p11.CKM_AES_GCM)))
        self.probe(quirks="short-ids hmac-types short-gcm", mechanisms=mechanisms)
        answers = self.answers()
        questions = [("generate aes", "ID"), ("create generic", "hmac-type"), ("encrypt AES_GCM", "plain")]
        self.assertEqual([answers.get(question) for question in questions], ["ok"] * 3)
        self.assertEqual(self.written()["format"], 2)
        with Daemon(profile=str(self.output), nodes=1) as twin, Device.session(twin) as session:
            session.generateKey([(p11.CKA_ID, b"1"), (p11.CKA_VALUE_LEN, 32)])
            secret = [(p11.CKA_CLASS, p11.CKO_SECRET_KEY), (p11.CKA_VALUE, bytes(32))]
            session.createObject([*secret, (p11.CKA_KEY_TYPE, p11.CKK_SHA256_HMAC)])
            with self.assertRaisesRegex(p11.PyKCS11Error, "ATTRIBUTE_VALUE_INVALID"):
                session.createObject([*secret, (p11.CKA_KEY_TYPE, p11.CKK_GENERIC_SECRET)])


class Logins(Case):
    def test_wrong_pin_is_sent_once(self):
        self.refused("PIN", pin=f"{USER}:{PASSWORD}-not")
        self.assertEqual((self.count("pin"), self.count("login-failed"), self.count("created")), (1, 1, 0))

    def test_missing_or_empty_pin_is_not_sent(self):
        for pin in (None, ""):
            with self.subTest(pin=pin):
                self.refused("STRONGROOM_PROBE_PIN", pin=pin)
                self.assertEqual(self.count("C_Login"), 0)

    def test_token_with_failed_logins_gets_no_pin(self):
        for flag in (p11.CKF_USER_PIN_COUNT_LOW, p11.CKF_USER_PIN_FINAL_TRY, p11.CKF_USER_PIN_LOCKED):
            with self.subTest(flag=flag):
                self.refused("failed|locked", flags=flag)
                self.assertEqual(self.count("C_Login"), 0)

    def test_pin_that_becomes_wrong_is_not_sent_again(self):
        plan = f'[[fault]]\nfunction = "C_Login"\nnth = {list(range(2, 20))}\nreturn = "CKR_PIN_INCORRECT"\n'
        with self.cluster.plan(plan):
            self.refused("CKR_PIN_INCORRECT", at="C_SignUpdate", do="crash")
        self.assertEqual(self.count("login-failed"), 1)

    def test_pin_pad_gets_a_null_pin(self):
        self.probe(pin=None, flags=p11.CKF_PROTECTED_AUTHENTICATION_PATH, pad=PIN)
        self.assertEqual((self.count("pin"), self.count("pad") > 0), (0, True))
        self.assertEqual(self.answers()["token", "pin-pad"], "true")

    def test_pin_pad_with_a_pin_in_the_environment_is_refused(self):
        self.refused("STRONGROOM_PROBE_PIN", flags=p11.CKF_PROTECTED_AUTHENTICATION_PATH, pad=PIN)
        self.assertEqual(self.count("C_Login"), 0)


class ForeignKeys(Case):
    def test_module_that_ignores_search_templates_keeps_foreign_keys(self):
        self.probe("--token-objects", find_all=1, mechanisms=None)
        self.assertEqual((self.count("unlabeled"), self.count("stored") > 0), (0, True))


class Questions(Case):
    def test_printing_module_gives_clean_output_and_no_token_objects(self):
        data = self.probe("--token", "default", print=1)
        counts = {"answers": len(self.answers()), "objects_before": len(LABELS), "objects_after": len(LABELS)}
        self.assertEqual(data, {"output": str(self.output), "unanswered": [], "read_only": False, **counts})
        self.assertEqual((self.count("stored"), self.count("created") > 0), (0, True))
        for private in ("chatter", PASSWORD, "precious", str(self.cluster.root)):
            self.assertNotIn(private, self.output.read_text())

    def test_crash_or_hang_leaves_out_only_its_question(self):
        self.probe()
        expected = self.answers()
        del expected["sign ECDSA", "multi-part"]
        # Some checks generate an RSA key, which can take several seconds on a busy machine and isn't a hang.
        for do, options in (("crash", []), ("hang", ["--timeout", "15s"])):
            with self.subTest(do=do):
                self.output.unlink()
                unanswered = self.probe(*options, at="C_SignUpdate", do=do)["unanswered"]
                self.assertIn("sign ECDSA: multi-part", [text.partition(" (")[0] for text in unanswered])
                changed = {subject for (subject, _), _ in self.answers().items() ^ expected.items()}
                # The questions about these functions can call C_SignUpdate, too.
                self.assertEqual([subject for subject in changed if not subject.startswith("C_Sign")], [])

    def test_full_token_stops_the_probe(self):
        self.refused("no space", at=CREATIONS, do=p11.CKR_DEVICE_MEMORY)
        self.assertLess(self.count("fault"), 20)
        self.assertFalse(self.output.exists() and "DEVICE_MEMORY" in self.output.read_text())

    def test_token_that_stores_session_objects_needs_token_objects(self):
        self.refused("--token-objects", store=1)
        self.assertIn(self.count("stored"), (1, 2))
        self.assertEqual(self.cluster.objects(), self.before)
        self.probe("--token-objects", store=1)
        self.assertEqual(self.count("unlabeled"), 0, "no later run could remove these after a crash")

    def test_continued_probe_knows_that_one_kind_is_always_stored(self):
        self.output.write_text('unfinished = "0000abcd"\n["default generate aes"]\ntrue = ["TOKEN"]\n')
        self.refused("--token-objects")
        self.assertEqual(self.count("created"), 0)

    def test_token_that_cannot_destroy_is_not_filled(self):
        self.finish(self.start("--token-objects", at="C_DestroyObject", do=p11.CKR_FUNCTION_FAILED), ok=False)
        self.assertLess(self.count("stored"), 20)
        self.probe("--token-objects")


class Interruptions(Case):
    def paused(self, *options):
        """Returns a probe, and the id of its child, which has just created a token object."""
        process = self.start("--token-objects", *options, **self.once("stored", "hang"))
        wait_until(lambda: self.pids("fault") or process.poll() is not None, self.errors.read_text, PROBE_LIMIT)
        self.assertIsNone(process.poll(), self.errors.read_text())
        self.assertNotEqual(self.cluster.objects(), self.before)
        return process, self.pids("fault")[0]

    def test_child_of_a_killed_parent_removes_its_objects(self):
        for number in (signal.SIGKILL, signal.SIGINT):
            with self.subTest(signal=number):
                process, child = self.paused()
                self.assertNotEqual(os.getpgid(child), process.pid)
                os.killpg(process.pid, number)
                send(child, signal.SIGUSR1)
                self.assertNotEqual(process.wait(LIMIT), 0)
                self.wait_for_children()
                self.assertEqual(self.cluster.objects(), self.before)
                self.assertIn("unfinished", self.written())

    def test_hanging_child_of_a_killed_parent_ends(self):
        process = self.start("--timeout", "5s", at="created", do="hang")
        wait_until(lambda: self.pids("fault"), self.errors.read_text)
        process.kill()
        self.wait_for_children()

    def test_parent_of_a_killed_child_removes_its_objects(self):
        process, child = self.paused()
        send(child, signal.SIGKILL)
        data = self.finish(process)
        self.assertEqual((data["objects_before"], data["objects_after"]), (len(LABELS), len(LABELS)))

    def test_second_run_removes_leftovers_and_completes_the_file(self):
        process, child = self.paused()
        process.kill()
        process.wait(LIMIT)
        send(child, signal.SIGKILL)
        self.wait_for_children()
        self.assertNotEqual(self.cluster.objects(), self.before)
        self.assertIn("unfinished", self.cluster.strongroom("up", "--cluster", "t", "--profile", self.output, ok=False))
        self.assertEqual(self.probe("--token-objects", find_all=1)["unanswered"], [])
        self.expect_answers_of_an_undisturbed_probe()

    def test_outage_stops_the_probe_and_is_no_answer(self):
        plan = '[[fault]]\nfunction = "C_GenerateKey"\nnth = 30\nreturn = "CKR_DEVICE_ERROR"\nonwards = true\n'
        with self.cluster.plan(plan):
            self.refused("CKR_DEVICE_ERROR", "--token-objects")
        self.probe("--token-objects")
        self.expect_answers_of_an_undisturbed_probe()

    def test_lost_replies_and_logins_leave_no_objects_or_wrong_answers(self):
        faults = {
            "C_GenerateKey": 'drop = "after"',
            "C_DestroyObject": 'return = "CKR_DEVICE_ERROR"',
            "C_GenerateKeyPair": 'forget = "login"',
            "C_CreateObject": 'forget = "sessions"',
        }
        plan = "".join(f'[[fault]]\nfunction = "{name}"\nnth = 30\n{action}\n' for name, action in faults.items())
        with self.cluster.plan(plan):
            for _ in range(len(faults) + 1):
                self.finish(self.start("--token-objects"), ok=None)
                self.assertEqual(self.count("login-failed"), 0)
                if "unfinished" not in self.written():
                    break
            happened = [fault["happened"] for fault in self.cluster.strongroom("fault", "list")["faults"]]
        self.assertEqual(happened, [1] * len(faults))
        self.assertEqual(self.cluster.objects(), self.before)
        self.expect_answers_of_an_undisturbed_probe(missing=len(faults))

    def expect_answers_of_an_undisturbed_probe(self, missing=0):
        found = self.answers()
        self.output = self.cluster.root / "undisturbed.toml"
        if not self.output.exists():
            self.probe("--token-objects")
        expected = self.answers()
        self.assertEqual(sorted(found.items() - expected.items())[:10], [])
        self.assertLessEqual(len(expected) - len(found), missing, sorted(expected.keys() - found.keys())[:10])


def send(pid, number):
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, number)


if __name__ == "__main__":
    main()
