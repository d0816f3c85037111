"""Clusters with a handwritten file as their profile, and `probe compare`."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import tomllib

sys.path.append(str(Path(__file__).resolve().parent.parent / "support"))
from daemon import BIN, LIMIT, PIN, DaemonCase, end, main, wait_until

KIT = Path(__file__).resolve().parents[2] / "kits/python/src"
INVALID = "CKR_ATTRIBUTE_VALUE_INVALID"
DEVICE = '["generate ec-private"]\nATTRIBUTE_VALUE_INVALID = ["TOKEN=false"]\n'
REFUSAL = f"device.toml:2: generate ec-private: TOKEN=false is {INVALID}"
OTHER = '["generate aes"]\nTEMPLATE_INCONSISTENT = ["TOKEN=false"]\n'
WEAK = """
["default generate ec-private"]
false = ["SENSITIVE", "PRIVATE"]
true = ["EXTRACTABLE"]
["generate ec-private"]
ignored = ["SENSITIVE=true", "PRIVATE=true", "EXTRACTABLE=false"]
"""
CARD = '[token]\n"number 6" = ["max-sessions"]\n"number 3" = ["max-rw-sessions"]\ntrue = ["removable"]\n'
PIN_PAD = '[token]\ntrue = ["pin-pad"]\n'

# An application. Its arguments are expressions, and it prints their values or return codes.
CLIENT = """
import ctypes, json, os, sys
from concurrent.futures import ThreadPoolExecutor
import PyKCS11
from PyKCS11 import *

def connect(label=os.environ["PKCS11_TOKEN_LABEL"]):
    global slot, session
    slot, = (one for one in library.getSlotList() if library.getTokenInfo(one).label.strip() == label)
    session = library.openSession(slot, CKF_RW_SESSION)
    if session.getSessionInfo().state != CKS_RW_USER_FUNCTIONS:
        session.login(os.environ["PKCS11_PIN"])

def template(**values):
    return [(getattr(PyKCS11, "CKA_" + name), value) for name, value in values.items()]

def aes(**values):
    return session.generateKey(template(VALUE_LEN=32, **values))

def ec(**values):
    public = template(EC_PARAMS=bytes.fromhex("06082a8648ce3d030107"), TOKEN=values.get("TOKEN", False))
    return session.generateKeyPair(public, template(SIGN=True, **values), MechanismECGENERATEKEYPAIR)[1]

def rsa(bits):
    return session.generateKeyPair(template(MODULUS_BITS=bits), template(SIGN=True))[1]

def gcm():
    session.encrypt(aes(ENCRYPT=True), b"text", AES_GCM_Mechanism(os.urandom(12), b"", 128))

def unwrap(**values):
    key, mechanism = aes(TOKEN=True, WRAP=True, UNWRAP=True), Mechanism(CKM_AES_KEY_WRAP)
    wrapped = session.wrapKey(key, aes(EXTRACTABLE=True), mechanism)
    return session.unwrapKey(key, wrapped, template(CLASS=CKO_SECRET_KEY, KEY_TYPE=CKK_AES, **values), mechanism)

def mechanisms():
    numbers, count = (ctypes.c_ulong * 1000)(), ctypes.c_ulong(1000)
    assert raw.C_GetMechanismList(ctypes.c_ulong(slot), numbers, ctypes.byref(count)) == 0
    return sorted(CKM.get(number, hex(number)) for number in numbers[:count.value])

def opened(attempts, flags=0):
    def attempt(_):
        arguments = map(ctypes.c_ulong, (slot, CKF_SERIAL_SESSION | flags))
        return raw.C_OpenSession(*arguments, None, None, ctypes.byref(ctypes.c_ulong()))
    codes = list(ThreadPoolExecutor(8).map(attempt, range(attempts)))
    assert set(codes) <= {CKR_OK, CKR_SESSION_COUNT}, codes
    return codes.count(CKR_OK)

def log_in_on_pad():
    session.logout()
    assert library.getTokenInfo(slot).flags & CKF_PROTECTED_AUTHENTICATION_PATH
    session.login(None)
    aes()

def log_in_on_pad_as(name):
    session.logout()
    handle, user, length = map(ctypes.c_ulong, (session.session.value(), CKU_USER, len(name)))
    return raw.C_LoginUser(handle, user, None, ctypes.c_ulong(0), name, length)

def ecdh(kdf):
    public = template(EC_PARAMS=bytes.fromhex("06082a8648ce3d030107"))
    public, private = session.generateKeyPair(public, template(DERIVE=True), MechanismECGENERATEKEYPAIR)
    mechanism = ECDH1_DERIVE_Mechanism(bytes(read(public, CKA_EC_POINT)[0]), kdf)
    session.deriveKey(private, template(CLASS=CKO_SECRET_KEY, KEY_TYPE=CKK_AES, VALUE_LEN=16), mechanism)

def read(key, *types):
    return session.getAttributeValue(key, types)

def protection(key):
    return read(key, CKA_SENSITIVE, CKA_PRIVATE, CKA_EXTRACTABLE)

def continue_in_child():
    if os.fork():
        os._exit(os.waitstatus_to_exitcode(os.wait()[1]))
    assert raw.C_Initialize(None) == 0
    connect()

def outcome(expression):
    try:
        value = eval(expression)
        return value if isinstance(value, (list, int)) else "ok"
    except PyKCS11Error as error:
        return CKR[error.value]

raw = ctypes.CDLL(os.environ["PKCS11_MODULE"])
library = PyKCS11Lib()
library.load(os.environ["PKCS11_MODULE"])
connect()
print(json.dumps([outcome(expression) for expression in sys.argv[1:]]))
"""
REFUSED, ALLOWED = "ec(TOKEN=False)", "ec(TOKEN=True)"


class Case(DaemonCase):
    """Tests that add the cluster `twin` to a home whose cluster `default` is none."""

    profile = "standard"

    def setUp(self):
        self.strongroom = self.cluster.strongroom
        self.device = self.cluster.file(DEVICE, "device.toml")
        self.copy = self.cluster.home / "twins/twin/device.toml"
        self.client = [sys.executable, self.cluster.file(CLIENT, "client.py")]
        self.addCleanup(shutil.rmtree, self.copy.parent, ignore_errors=True)
        self.addCleanup(self.delete)

    def delete(self):
        self.strongroom("cluster", "delete", "--cluster", "twin", "--yes", ok=None)

    def up(self, *options, ok=True):
        line = ["up", "--home", self.cluster.home, "--cluster", "twin", "--nodes", "1", "--crypto-user", PIN, *options]
        # Daemon.run refuses output with the PIN, which `up` prints.
        settings = {"cwd": self.cluster.root, "env": self.cluster.plain, "capture_output": True, "timeout": LIMIT}
        ended = subprocess.run([BIN / "strongroom", *line], check=False, **settings)
        self.assertEqual(ended.returncode, 0 if ok else 1, ended)
        return json.loads(ended.stdout)["data"]

    def twin(self, content=DEVICE, *options, ok=True):
        return self.up("--profile", self.cluster.file(content, "device.toml").name, *options, ok=ok)

    def environment(self):
        token = {"PKCS11_MODULE": self.cluster.up["module"], "PKCS11_TOKEN_LABEL": "twin", "PKCS11_PIN": PIN}
        return self.cluster.plain | token | {"STRONGROOM_CONFIG": str(self.cluster.config)}

    def call(self, *expressions, **variables):
        ended = self.cluster.run(*self.client, *expressions, env=self.environment() | variables)
        self.stderr = ended.stderr
        return json.loads(ended.stdout)

    def twins(self):
        return {cluster["name"]: cluster.get("twin") for cluster in self.strongroom("status")["clusters"]}


class Files(Case):
    def test_two_lines_refuse_only_their_question_and_create_nothing(self):
        self.twin()
        found = self.call(REFUSED, "len(session.findObjects())", ALLOWED, "aes(TOKEN=False)")
        self.assertEqual(found, [INVALID, 0, "ok", "ok"])

    def test_prefixes_and_encodings_give_the_same_refusal_and_line(self):
        windows = DEVICE.replace("\n", "\r\n")
        prefixed = DEVICE.replace("ATTR", "CKR_ATTR").replace("TOKEN", "CKA_TOKEN")
        encoded = [f"\ufeff{windows}".encode(encoding) for encoding in ("utf-8", "utf-16-le", "utf-16-be")]
        for content in (prefixed, DEVICE.strip(), windows, *encoded):
            with self.subTest(content=content):
                self.delete()
                self.twin(content)
                self.assertEqual(self.call(REFUSED, STRONGROOM_LOG="warn"), [INVALID])
                self.assertIn(REFUSAL, self.stderr)

    def test_hidden_mechanism_is_neither_listed_nor_usable(self):
        self.twin('format = 1\n[mechanisms]\nMECHANISM_INVALID = ["CKM_AES_GCM"]\n')
        calls = ["mechanisms()", "gcm()", "library.getMechanismInfo(slot, 'CKM_AES_GCM')"]
        listed, *codes = self.call(*calls)
        standard, *successes = self.call(*calls, PKCS11_TOKEN_LABEL="default")
        self.assertEqual(set(standard) ^ set(listed), {"CKM_AES_GCM"})
        self.assertEqual((codes, successes), (["CKR_MECHANISM_INVALID"] * 2, ["ok"] * 2))

    def test_others_hides_all_mechanisms_that_are_not_ok(self):
        self.twin('[mechanisms]\nok = ["AES_KEY_GEN", "AES_GCM"]\nMECHANISM_INVALID = ["others"]\n')
        found = self.call("mechanisms()", "gcm()", ALLOWED)
        self.assertEqual(found, [["CKM_AES_GCM", "CKM_AES_KEY_GEN"], "ok", "CKR_MECHANISM_INVALID"])

    def test_ecdh_is_refused_only_with_a_key_derivation_function(self):
        self.twin('["derive ECDH1_DERIVE"]\nMECHANISM_PARAM_INVALID = ["hash=SHA_1", "hash=SHA256"]\n')
        calls = ["ecdh(CKD_NULL)", "ecdh(CKD_SHA1_KDF)", "ecdh(CKD_SHA256_KDF)"]
        self.assertEqual(self.call(*calls), ["ok", *["CKR_MECHANISM_PARAM_INVALID"] * 2])
        self.assertEqual(self.call(*calls, PKCS11_TOKEN_LABEL="default"), ["ok"] * 3)

    def test_same_label_is_refused_only_for_the_second_key(self):
        self.twin('["generate aes"]\nATTRIBUTE_VALUE_INVALID = ["same LABEL"]\n')
        self.assertEqual(self.call(*(f"aes(LABEL='{label}')" for label in "aab")), ["ok", INVALID, "ok"])

    def test_lost_reply_meets_the_call_and_not_a_lookup_of_the_twin(self):
        self.twin()
        plan = self.cluster.file('[[fault]]\nfunction = "C_UnwrapKey"\nnth = 1\ndrop = "after"\n')
        self.strongroom("fault", "load", plan, "--cluster", "twin")
        found = self.call("unwrap(TOKEN=True, LABEL='new')", "len(session.findObjects(template(LABEL='new')))")
        self.assertEqual(found, ["CKR_DEVICE_ERROR", 1])

    def test_refused_size_leaves_other_sizes(self):
        self.twin('["size generate rsa"]\nKEY_SIZE_RANGE = ["1024"]\n')
        self.assertEqual(self.call("rsa(1024)", "rsa(2048)"), ["CKR_KEY_SIZE_RANGE", "ok"])

    def test_default_applies_unless_the_template_has_a_value(self):
        keys = [f"read(aes({values}), CKA_DERIVE, CKA_ENCRYPT)" for values in ("", "DERIVE=False, ENCRYPT=True")]
        # A default that adds a usage is a weak one.
        for options, derives in (([], False), (["--weak-defaults"], True)):
            self.twin('["default generate aes"]\ntrue = ["DERIVE"]\nfalse = ["ENCRYPT"]\n', *options)
            self.assertEqual(self.call(*keys), [[derives, False], [False, True]])

    def test_bad_file_names_its_cause_and_makes_no_cluster(self):
        mistakes = {
            DEVICE.replace("ec-private", "teapot"): "line 1: unknown subject.*teapot",
            DEVICE.replace("TOKEN", "TOKN"): "line 2: unknown check.*TOKN",
            DEVICE.replace("VALUE", "VALU"): "line 2: unknown result.*VALU_",
            f'{DEVICE}ok = [\r\n"LABEL",\r\n"TOKEN=false"]': "line 5.*line 2",
            DEVICE[:-5]: "line 2",
            f"format = 4\n{DEVICE}": "line 1: format 4 is newer",
            f'unfinished = "0badcafe"\n{DEVICE}': "unfinished",
            "": "no probe results",
        }
        for content, pattern in mistakes.items():
            with self.subTest(content=content):
                self.assertRegex(self.twin(content, ok=False), f"device.toml.*{pattern}")
        with self.device.open("w") as file:
            file.truncate(100_000_000)
        self.cluster.run("mkfifo", "pipe.toml")
        for name, cause in {"device.toml": "larger", "pipe.toml": "regular file", "missing.toml": "missing"}.items():
            self.assertIn(cause, self.up("--profile", name, ok=False))
        self.assertEqual((self.twins(), self.copy.exists()), ({"default": None}, False))


class Slots(Case):
    """The client begins with one read/write session."""

    def test_session_limits_hold_for_threads_and_closing_frees_places(self):
        self.twin(CARD)
        self.assertEqual(self.call("opened(40, CKF_RW_SESSION)", "opened(40)"), [2, 3])

        found = self.call(
            "opened(9)", "session.closeSession()", "opened(9)", "library.closeAllSessions(slot)", "opened(9)"
        )
        self.assertEqual(found, [5, "ok", 1, "ok", 6])

    def test_forked_child_counts_the_sessions_that_it_inherits(self):
        self.twin(CARD)
        self.assertEqual(self.call("opened(2)", "continue_in_child()", "opened(9)"), [2, "ok", 2])

    def test_report_mode_names_the_limit_and_opens_the_session(self):
        self.twin(CARD)
        self.assertEqual(self.call("opened(9)", STRONGROOM_TWIN="report", STRONGROOM_LOG="warn"), [9])
        self.assertIn("device.toml:2: token: max-sessions", self.stderr)

    def test_pin_pad_takes_the_pin_from_the_environment(self):
        self.twin(PIN_PAD)
        for entry, result in (PIN, "ok"), (f"{PIN}x", "CKR_PIN_INCORRECT"), ("", "CKR_FUNCTION_CANCELED"):
            self.assertEqual(self.call("log_in_on_pad()", STRONGROOM_PIN=entry), [result])
        self.assertEqual(self.call("log_in_on_pad_as(b'web')", STRONGROOM_PIN=PIN), [0])

    def test_twin_without_a_pin_pad_refuses_a_null_pin(self):
        self.twin(CARD)
        found = self.call("session.logout()", "session.login(None)", STRONGROOM_PIN=PIN)
        self.assertEqual(found, ["ok", "CKR_ARGUMENTS_BAD"])

    def test_probe_of_a_twin_finds_its_limits_and_its_removable_slot(self):
        self.twin(CARD)
        output = self.cluster.root / "probed.toml"
        probe = ["probe", "--module", self.cluster.up["module"], "--token", "twin", "--read-only", "--output", output]
        self.cluster.run(BIN / "strongroom", *probe, "--yes", env=self.environment())

        probed = tomllib.loads(output.read_text())
        self.assertEqual(probed["format"], 3)
        self.assertEqual(
            [probed["token"][f"number {most}"] for most in (6, 3)], [["max-sessions"], ["max-rw-sessions"]]
        )
        self.assertIn("removable", probed["token"]["true"])


class Protection(Case):
    keys = ("protection(ec())", "protection(ec(SENSITIVE=True, PRIVATE=True, EXTRACTABLE=False))")

    def test_weak_file_weakens_no_key(self):
        twin = self.twin(WEAK)["twin"]
        self.assertEqual((twin["weak_defaults"], self.twins()["twin"]["weak_defaults"]), (False, False))
        for name in ("SENSITIVE", "PRIVATE", "EXTRACTABLE"):
            self.assertIn(name, str(twin["overridden"]))
        for variables in ({}, {"STRONGROOM_TWIN": "report"}):
            self.assertEqual(self.call(*self.keys, **variables), [[True, True, False]] * 2)

    def test_ignored_restrictions_still_restrict(self):
        names = ("DECRYPT", "MODIFIABLE", "COPYABLE", "DESTROYABLE")
        self.twin(f'["generate aes"]\nignored = {json.dumps([f"{name}=false" for name in names])}\n')
        self.assertEqual(self.call(*(f"read(aes({name}=False), CKA_{name})" for name in names)), [[False]] * 4)

    def test_weak_defaults_option_applies_the_weak_file(self):
        twin = self.twin(WEAK, "--weak-defaults")["twin"]
        self.assertEqual((twin["weak_defaults"], twin["overridden"]), (True, []))
        self.assertIs(self.twins()["twin"]["weak_defaults"], True)
        self.assertEqual(self.call(*self.keys), [[False, False, True]] * 2)

    def test_new_file_does_not_inherit_weak_defaults(self):
        self.twin(DEVICE, "--weak-defaults")
        self.twin(WEAK)
        self.assertEqual(self.call(*self.keys), [[True, True, False]] * 2)

    def test_file_cannot_make_a_sensitive_key_readable(self):
        self.twin('["secret generate aes"]\nok = ["SENSITIVE=true & EXTRACTABLE=false"]\n', "--weak-defaults")
        self.assertEqual(self.call("read(aes(SENSITIVE=True, EXTRACTABLE=False), CKA_VALUE)"), [[None]])

    def test_weak_defaults_without_a_file_is_refused(self):
        self.assertIn("--weak-defaults", self.up("--profile", "standard", "--weak-defaults", ok=False))


class Recordings(Case):
    def notes(self, recording):
        calls = map(json.loads, recording.read_text().split("\n")[:-1])
        return [(call["function"], call["result"], sorted(call["twin"])) for call in calls if "twin" in call]

    def expect_in_summary(self, recording, refusals):
        summary = json.dumps(self.strongroom("trace", "summary", recording))
        text = self.cluster.run("strongroom", "trace", "summary", "--human", recording).stdout.decode()
        self.assertIn('"refused-by-twin"', summary)
        for refusal in refusals:
            self.assertIn(refusal, summary)
            self.assertIn(refusal, " ".join(text.split()))

    def test_refusal_names_its_line_in_the_trace_and_the_summary(self):
        self.twin()
        recording = self.cluster.file()
        self.call(REFUSED, ALLOWED, STRONGROOM_TRACE=str(recording))
        self.assertEqual(self.notes(recording), [("C_GenerateKeyPair", INVALID, [REFUSAL])])
        self.expect_in_summary(recording, [REFUSAL])

    def test_trace_record_has_the_refusal(self):
        self.twin()
        recording = self.cluster.file()
        line = [BIN / "strongroom", "trace", "record", "--home", self.cluster.home, "--cluster", "twin"]
        with recording.open("w") as output:
            self.addCleanup(end, subprocess.Popen(line, env=self.cluster.plain, stdout=output))
        wait_until(lambda: self.call(REFUSED) and self.notes(recording), recording.read_text)
        self.assertEqual(self.notes(recording)[0], ("C_GenerateKeyPair", INVALID, [REFUSAL]))

    def test_report_mode_passes_calls_and_notes_all_refusals(self):
        self.twin(f'{DEVICE}TEMPLATE_INCONSISTENT = ["SIGN=true"]\n[mechanisms]\nMECHANISM_INVALID = ["AES_GCM"]\n')
        recording = self.cluster.file()
        found = self.call(REFUSED, "gcm()", STRONGROOM_TWIN="report", STRONGROOM_TRACE=str(recording))
        self.assertEqual(found, ["ok", "ok"])
        pair = [REFUSAL, "device.toml:3: generate ec-private: SIGN=true is CKR_TEMPLATE_INCONSISTENT"]
        gcm = ["device.toml:5: mechanisms: AES_GCM is CKR_MECHANISM_INVALID"]
        expected = [("C_GenerateKeyPair", "CKR_OK", pair), ("C_EncryptInit", "CKR_OK", gcm)]
        self.assertEqual(self.notes(recording), expected)
        self.expect_in_summary(recording, pair + gcm)

    def test_codes_of_a_fault_plan_pass_through(self):
        self.twin(f'{DEVICE}["sign ECDSA"]\nKEY_TYPE_INCONSISTENT = ["no-usage"]\n')
        sign = f"session.sign({ALLOWED}, bytes(32), Mechanism(CKM_ECDSA))"
        # The second code is the one that `standard` has for the file's question.
        codes = {"C_GenerateKeyPair": "CKR_DEVICE_ERROR", "C_SignInit": "CKR_KEY_FUNCTION_NOT_PERMITTED"}
        plan = "".join(f'[[fault]]\nfunction = "{name}"\nnth = 1\nreturn = "{code}"\n' for name, code in codes.items())
        self.strongroom("fault", "load", "--cluster", "twin", self.cluster.file(plan))
        self.assertEqual(self.call(sign, sign, sign, REFUSED), [*codes.values(), "ok", INVALID])


class Clusters(Case):
    def test_up_copies_the_file_and_names_the_copy(self):
        twin = self.twin()["twin"]
        self.device.unlink()
        self.assertEqual(self.copy.read_text(), DEVICE)
        self.assertEqual(twin, {"file": str(self.copy), "weak_defaults": False, "overridden": []})
        self.assertEqual(self.twins(), {"default": None, "twin": {"file": str(self.copy), "weak_defaults": False}})
        named = tomllib.loads(self.cluster.config.read_text())["cluster"][-1]["twin"]
        self.assertEqual(self.cluster.home / named, self.copy)
        self.assertEqual(self.call(REFUSED), [INVALID])

    def test_path_with_a_slash_is_a_file_whatever_its_name(self):
        for name in ("strict", 'Büro "2".txt'):
            self.up("--profile", f"./{self.cluster.file(DEVICE, name).name}")
            self.assertEqual(self.call(REFUSED), [INVALID])

    def test_twin_survives_a_restart_and_up_again(self):
        self.twin()
        self.cluster.stop()
        self.cluster.start()
        self.assertEqual(self.call(REFUSED), [INVALID])
        for options in ([], ["--profile", self.copy]):
            self.up(*options)
            self.assertEqual(self.call(REFUSED), [INVALID])

    def test_other_file_replaces_the_first_and_keeps_the_keys(self):
        self.twin()
        self.call(ALLOWED)
        self.up("--profile", self.cluster.file(OTHER, "other.toml"))
        found = self.call("len(session.findObjects())", REFUSED, "aes(TOKEN=False)")
        self.assertEqual(found, [2, "ok", "CKR_TEMPLATE_INCONSISTENT"])
        self.assertEqual([path.name for path in self.copy.parent.iterdir()], ["other.toml"])

    def test_bad_file_or_standard_leaves_the_twin_as_it_is(self):
        self.twin()
        self.twin("format = 4\n", ok=False)
        self.assertIn("device.toml", self.up("--profile", "standard", ok=False))
        self.assertEqual(self.call(REFUSED), [INVALID])

    def test_file_for_an_ordinary_cluster_is_refused(self):
        self.up()
        self.assertIn("standard", self.twin(ok=False))
        self.assertEqual((self.call(REFUSED), self.copy.exists()), (["ok"], False))

    def test_new_cluster_with_the_name_of_a_deleted_twin_is_ordinary(self):
        self.twin()
        self.delete()
        self.up()
        self.assertEqual((self.call(REFUSED), self.twins()["twin"]), (["ok"], None))
        self.assertFalse(self.copy.exists())

    def test_second_cluster_in_the_same_process_is_unaffected(self):
        self.twin()
        self.assertEqual(self.call(REFUSED, "connect('default')", REFUSED), [INVALID, "ok", "ok"])

    def test_forked_child_has_the_twin(self):
        self.twin()
        self.assertEqual(self.call(REFUSED, "continue_in_child()", REFUSED, ALLOWED), [INVALID, "ok", INVALID, "ok"])

    def test_missing_or_damaged_copy_fails_c_initialize_until_up(self):
        script = "import ctypes, os; print(ctypes.CDLL(os.environ['PKCS11_MODULE']).C_Initialize(None))"
        self.twin()
        for content, cause in ((None, "No such file"), (DEVICE[:-5], "line 2"), ("", "no probe results")):
            with self.subTest(cause=cause):
                self.copy.unlink()
                if content is not None:
                    self.copy.write_text(content)
                self.cluster.stop()
                self.cluster.start()
                ended = self.cluster.run(sys.executable, "-c", script, env=self.environment())
                self.assertNotEqual(int(ended.stdout), 0)
                self.assertRegex(ended.stderr, f"device.toml.*{cause}")
                self.twin()
                self.assertEqual(self.call(REFUSED), [INVALID])

    def test_lost_client_toml_does_not_turn_the_twin_into_standard(self):
        self.twin()
        self.cluster.config.unlink()
        self.cluster.stop()
        self.cluster.start()
        self.up()
        self.assertEqual(self.call(REFUSED), [INVALID])


class Backups(Case):
    def test_twin_survives_a_restore_into_an_empty_home(self):
        self.twin(DEVICE, "--weak-defaults")
        self.strongroom("backup", "copy", "--id", self.strongroom("backup", "create")["id"], "--to", "all.image")
        self.cluster.stop()
        for name in ("root.key", "maker.key"):
            shutil.copy(self.cluster.home / name, self.cluster.root)
        shutil.rmtree(self.cluster.home)
        self.device.unlink()
        self.cluster.home = self.cluster.root / "new"
        self.cluster.config = self.cluster.home / "client.toml"
        self.addClassCleanup(self.strongroom, "down", ok=None)
        self.strongroom("backup", "restore", "--file", "all.image", "--keys", self.cluster.root, "--all-settings")
        self.assertEqual(self.call(REFUSED, ALLOWED), [INVALID, "ok"])
        self.assertIs(self.twins()["twin"]["weak_defaults"], True)


class Commands(Case):
    def test_run_takes_a_file_and_weak_defaults(self):
        self.device.write_text(OTHER + WEAK)
        for options, protection in (([], [True, True, False]), (["--weak-defaults"], [False, False, True])):
            line = ["strongroom", "run", "--profile", "device.toml", *options, "--", *self.client]
            ended = self.cluster.run(*line, "aes(TOKEN=False)", "protection(ec())")
            self.assertEqual(json.loads(ended.stdout), ["CKR_TEMPLATE_INCONSISTENT", protection])

    def test_run_and_explore_with_a_bad_file_start_nothing(self):
        self.device.write_text(DEVICE.replace("TOKEN", "TOKN"))
        for command in ("run", "explore"):
            ended = self.cluster.run("strongroom", command, "--profile", self.device, "--", "touch", "ran", ok=False)
            self.assertIn("line 2", ended.said)
            self.assertFalse((self.cluster.root / "ran").exists())

    def test_explore_has_the_twin_in_every_run(self):
        self.device.write_text(OTHER + WEAK)
        seen = self.cluster.file()
        line = ["strongroom", "explore", "--profile", "device.toml", "--weak-defaults", "--calls", "C_GenerateRandom"]
        line += ["--failures", "error", "--", "sh", "-c", f'"$@" >> {seen}', "sh", *self.client]
        calls = ["aes(TOKEN=False)", "protection(ec())[0]", "session.generateRandom(8)"]
        ended = self.cluster.run(*line, *calls, ok=None, limit=300)
        self.assertEqual(json.loads(ended.stdout)["error_code"], 0, ended.said)
        runs = {tuple(json.loads(line)) for line in seen.read_text().splitlines()}
        self.assertEqual(runs, {("CKR_TEMPLATE_INCONSISTENT", False, code) for code in ("ok", "CKR_DEVICE_ERROR")})

    def test_explore_names_the_line_that_fails_its_baseline(self):
        script = 'pkcs11-tool --module "$PKCS11_MODULE" -l -p "$PKCS11_PIN" --keygen --key-type AES:32'
        self.device.write_text(OTHER.replace("TOKEN=false", "TOKEN=true"))
        ended = self.cluster.run("strongroom", "explore", "--profile", "device.toml", "sh", "-c", script, ok=False)
        self.assertIn("The twin rejected a call because of this rule: device.toml:2: generate aes", ended.said)

    def test_python_kit_takes_a_file_as_a_string_or_a_path(self):
        env = self.cluster.plain | {"PYTHONPATH": str(KIT), "STRONGROOM_BIN_DIR": str(BIN)}
        for profile in ("'device.toml'", "pathlib.Path('device.toml')"):
            with self.subTest(profile=profile):
                script = "import pathlib, subprocess, sys, strongroom\n"
                script += f"with strongroom.Cluster(profile={profile}) as cluster, cluster.active():\n"
                script += "    subprocess.run(sys.argv[1:], check=True)"
                ended = self.cluster.run(sys.executable, "-B", "-c", script, *self.client, REFUSED, env=env)
                self.assertEqual(json.loads(ended.stdout), [INVALID])


class Comparisons(Case):
    def compare(self, *files, ok=True):
        return self.strongroom("probe", "compare", *files, ok=ok)

    def test_compare_defaults_to_standard(self):
        found = self.compare("device.toml")
        self.assertEqual(found, self.compare("device.toml", "standard"))
        question = {"subject": "generate ec-private", "question": "TOKEN=false"}
        answers = {"first": "ATTRIBUTE_VALUE_INVALID", "second": "ok"}
        self.assertEqual(found["differences"], [{"kind": "only-first-refuses", **question, **answers}])

    def test_compare_has_four_kinds_and_begins_with_refusals_of_the_first(self):
        both = '["default generate aes"]\n{} = ["DERIVE"]\n["size generate ec"]\n{} = ["p384"]\n'
        first = self.cluster.file(both.format("true", "CURVE_NOT_SUPPORTED") + DEVICE)
        second = self.cluster.file(both.format("false", "KEY_SIZE_RANGE") + OTHER)
        found = self.compare(first, second)
        expected = {
            "only-first-refuses": "generate ec-private",
            "only-second-refuses": "generate aes",
            "values": "default generate aes",
            "codes": "size generate ec",
        }
        self.assertEqual([(one["kind"], one["subject"]) for one in found["differences"]], list(expected.items()))
        self.assertEqual(found["compared"], 4)
        text = self.cluster.run("strongroom", "probe", "compare", "--human", first, second).stdout.decode()
        self.assertLess(text.index("ec-private"), min(map(text.index, ("aes", "DERIVE", "p384"))), text)

    def test_built_in_profiles_equal_themselves_and_differ_from_standard(self):
        for name in ("cloudhsm", "strict"):
            same = self.compare(name, name)
            self.assertEqual((same["differences"], same["compared"] > 1000), ([], True))
            self.assertEqual(self.compare(name)["differences"][0]["kind"], "only-first-refuses")

    def test_compare_names_the_bad_file_and_its_line(self):
        self.cluster.file(DEVICE.replace("TOKEN", "TOKN"), "bad.toml")
        self.assertRegex(self.compare("device.toml", "bad.toml", ok=False), "bad.toml.*line 2")


if __name__ == "__main__":
    main()
