"""What scripts rely on. Where it can, a test runs with the real SoftHSM too, and compares."""

import re
import sys

import PyKCS11
from project import SOFTHSM, Project, main

# Logs in and unloads the library without `C_Finalize`, in a thread that ends afterward. Then it forks.
RELOAD = """import _ctypes, ctypes, os, sys, threading
def use():
    before = len(os.listdir("/proc/self/fd"))
    library, slots, number = ctypes.CDLL(sys.argv[1]), (ctypes.c_ulong * 2)(), ctypes.c_ulong(2)
    codes = [library.C_Initialize(None)]
    library.C_GetSlotList(1, slots, ctypes.byref(number))
    codes += [library.C_OpenSession(slots[0], 6, None, None, ctypes.byref(number))]
    codes += [library.C_Login(number, 1, b"1234", 4)]
    _ctypes.dlclose(library._handle)
    print(codes, len(os.listdir("/proc/self/fd")) - before, flush=True)
for _ in range(3):
    thread = threading.Thread(target=use)
    thread.start()
    thread.join()
os.waitpid(os.fork() or os._exit(0), 0)
"""
# A forked child uses its parent's session, and then starts anew.
FORK = """import ctypes, os, sys
library, slots, session = ctypes.CDLL(sys.argv[1]), (ctypes.c_ulong * 2)(), ctypes.c_ulong()
def start():
    codes = [library.C_Initialize(None)]
    library.C_GetSlotList(1, slots, ctypes.byref(ctypes.c_ulong(2)))
    codes += [library.C_OpenSession(slots[0], 6, None, None, ctypes.byref(session))]
    return codes + [library.C_Login(session, 1, b"1234", 4)]
start()
if not os.fork():
    print(library.C_FindObjectsInit(session, None, 0), start(), flush=True)
    os._exit(0)
os.wait()
print(library.C_FindObjectsInit(session, None, 0))
"""
MAPS_AFTER_DLCLOSE = """import _ctypes, ctypes, sys
_ctypes.dlclose(ctypes.CDLL(sys.argv[1])._handle)
print(open("/proc/self/maps").read())"""


def mechanisms(module):
    """Returns the first slot's list exactly as the library has it."""
    found = PyKCS11.LowLevel.ckulonglist()
    assert module.lib.C_GetMechanismList(module.getSlotList()[0], found) == 0
    return sorted(PyKCS11.CKM.get(number, hex(number)) for number in found)


def result(call, *arguments):
    """Returns the name of a call's return code."""
    try:
        call(*arguments)
    except PyKCS11.PyKCS11Error as error:
        return PyKCS11.CKR[error.value]
    return "CKR_OK"


class Habits(Project):
    def same(self, observe):
        """Returns what a function observes with each of the two libraries."""
        real = observe(SOFTHSM)
        self.sh("rm -rf tokens/*")
        self.assertEqual(observe(self.library), real)
        return real

    def same_output(self, script):
        random = r"[0-9a-f-]{36}|\b[0-9a-f]{16}\b|\b0x[0-9a-f]{3,8} *|\b\d{4,10}\b"
        return self.same(lambda library: re.sub(random, "N", self.sh(f"LIB={library}\n{script}")))

    def test_softhsm2_util_prints_the_same(self):
        self.sh("openssl genpkey -algorithm EC -pkeyopt group:P-256 -out key.pem")
        # The key is read as a line of text.
        self.sh("printf %s $(openssl rand -hex 16) > aes")
        self.sh("openssl genpkey -algorithm X25519 -out x25519.pem")
        printed = self.same_output("""
            util --show-slots
            slot=$(util --init-token --slot 0 --label 'my token' --pin p@ss:word --so-pin so:1234 | awk '{print $NF}')
            util --import key.pem --slot $slot --label k --id 01 --pin p@ss:word
            util --import key.pem --slot $slot --label k --id 01 --pin p@ss:word || echo exists
            util --import x25519.pem --slot $slot --label x --id 03 --pin p@ss:word
            util --import aes --aes --token 'my token' --label s --id 02 --pin p@ss:word
            util --show-slots
            util --init-token --token 'my token' --label a --pin 1234 --so-pin wrong || echo refused
            util --init-token --token 'my token' --label a --pin 1234 --so-pin so:1234
            user a -O
            init b
            util --delete-token --token a
            pkcs11-tool --module $LIB -L
            p11tool --provider $LIB --list-token-urls
        """)
        self.assertIn("model=SoftHSM%20v2;manufacturer=SoftHSM%20project;serial=N;token=b", printed)
        self.assertIn("Strongroom in place of SoftHSM", self.sh("pkcs11-tool --module $LIB -I"))

    def test_one_process_creates_tokens_in_spare_slots(self):
        def observe(library):
            with self.loaded(library) as module:
                seen = [result(module.openSession, 0), result(module.initToken, 0, "123", "short pin")]
                self.assertIn("CKM_ECDSA", mechanisms(module))
                for label in ("padded".ljust(32), "with zero"):
                    slots = list(module.getSlotList())
                    module.initToken(slots[-1], "123456", label)
                    info = module.getTokenInfo(slots[-1])
                    seen += [slots, info.label, info.flags]
            with self.loaded(library) as module:
                *slots, spare = module.getSlotList()
                serials = [int(module.getTokenInfo(slot).serialNumber, 16) for slot in slots]
                self.assertEqual(slots, sorted(serial & 0x7FFFFFFF for serial in serials))
                return [*seen, spare, module.getTokenInfo(spare).flags]

        self.assertIn([0, 1], self.same(observe))

    def test_pins_are_exact_and_never_lock(self):
        def observe(library):
            self.sh(f"LIB={library} init a")
            with self.loaded(library) as module:
                slot = module.getSlotList()[0]
                session = module.openSession(slot, PyKCS11.CKF_RW_SESSION)
                pins = ["app:1234", "1234\n", *["wrong"] * 12, "1234"]
                seen = [(result(session.login, pin), module.getTokenInfo(slot).flags) for pin in pins]
                session.setPin("1234", "app:line\n")
                session.logout()
                return seen + [result(session.login, pin) for pin in ("app:line", "line\n", "app:line\n")]

        self.assertEqual(self.same(observe)[-1], "CKR_OK")

    def test_public_objects_need_no_login_and_so_sees_only_them(self):
        printed = self.same_output("""
            init a; keygen a 01
            public a --session-rw --login --login-type so --so-pin 123456 -O | grep -o '.* Key Object'
            public a --session-rw --delete-object --type pubkey --id 01
            user a -O | grep -o '.* Key Object'
        """)
        self.assertEqual(re.findall(r"(\w+) Key Object", printed), ["Public", "Private"])

    def test_defaults_handles_and_codes_are_softhsms(self):
        p = PyKCS11
        protection = [p.CKA_SENSITIVE, p.CKA_EXTRACTABLE]
        secret = [(p.CKA_CLASS, p.CKO_SECRET_KEY), (p.CKA_KEY_TYPE, p.CKK_GENERIC_SECRET)]

        def observe(library):
            self.sh(f"LIB={library} init a")
            with self.loaded(library) as module:
                slot = module.getSlotList()[0]
                session = module.openSession(slot)
                seen = [result(session.logout), mechanisms(module).count("CKM_ML_DSA")]
                session.login("1234")
                x25519 = [(p.CKA_EC_PARAMS, bytes.fromhex("06032b656e"))]
                edwards = p.Mechanism(p.CKM_EC_EDWARDS_KEY_PAIR_GEN)
                public, private = session.generateKeyPair(x25519, [(p.CKA_DERIVE, True)], edwards)
                agreement = p.ECDH1_DERIVE_Mechanism(bytes(*session.getAttributeValue(public, [p.CKA_EC_POINT])))
                whole = [*secret, (p.CKA_VALUE_LEN, 0), (p.CKA_EXTRACTABLE, True)]
                shared = session.deriveKey(private, whole, agreement)
                aes, wrap = session.generateKey([(p.CKA_VALUE_LEN, 16)]), p.Mechanism(p.CKM_AES_KEY_WRAP)
                wrapped = session.wrapKey(aes, shared, wrap)
                keys = [private, session.unwrapKey(aes, wrapped, secret, wrap)]
                seen += [len(wrapped), private.value() >> 32]
                return seen + [session.getAttributeValue(key, protection) for key in keys]

        self.assertEqual(self.same(observe), ["CKR_OK", 0, 40, 0, [False, False], [False, False]])
        self.configure("slots.mechanisms = CKM_ML_DSA")
        with self.loaded() as module:
            self.assertEqual(mechanisms(module), ["CKM_ML_DSA"])

    def test_slots_mechanisms_limits_the_list_and_the_use_of_keys(self):
        def observe(library):
            self.configure()
            self.sh(f"LIB={library}; init a; keygen a 01")
            self.configure("slots.mechanisms = CKM_RSA_PKCS,CKM_SHA_1\nunknown.setting = 1")
            with self.loaded(library) as module:
                slot = module.getSlotList()[0]
                session = module.openSession(slot)
                session.login("1234")
                [key] = session.findObjects([(PyKCS11.CKA_CLASS, PyKCS11.CKO_PRIVATE_KEY)])
                signed = result(session.sign, key, b"data", PyKCS11.Mechanism(PyKCS11.CKM_ECDSA))
                digested = result(session.digest, b"data", PyKCS11.Mechanism(PyKCS11.CKM_SHA256))
                return mechanisms(module), signed, digested

        self.assertEqual(self.same(observe), (["CKM_RSA_PKCS", "CKM_SHA_1"], "CKR_MECHANISM_INVALID", "CKR_OK"))

    def test_recent_mechanisms_are_listed_only_by_name(self):
        def listed():
            with self.loaded() as module:
                found = PyKCS11.LowLevel.ckulonglist()
                module.lib.C_GetMechanismList(module.getSlotList()[0], found)
                return set(found) & {0x56, 0x57, 0x140B, 0x210C, *range(0x402E, 0x4032), *range(0x4038, 0x403B)}

        self.assertEqual(listed(), set())
        self.configure("slots.mechanisms = CKM_AES_KEY_WRAP_PKCS7")
        self.assertEqual(listed(), {0x210C})

    def test_reset_on_fork_ends_only_the_sessions_of_the_child(self):
        self.configure("library.reset_on_fork = true")
        (self.folder / "fork.py").write_text(FORK)
        printed = self.same_output(f"init a >/dev/null; {sys.executable} fork.py $LIB")
        self.assertEqual(printed, f"{PyKCS11.CKR_CRYPTOKI_NOT_INITIALIZED} [0, 0, 0]\n0\n")

    def test_listing_has_the_same_lines(self):
        self.same_output("init a; keygen a 01; user a -O --type privkey")

    def test_unloading_resets_the_library_and_leaks_no_descriptor(self):
        (self.folder / "reload.py").write_text(RELOAD)
        script = f"init a >/dev/null; {sys.executable} reload.py $LIB"

        # Whether SoftHSM can be unloaded depends on how it was built. The module must reset either way.
        stays_loaded = "libsofthsm2.so" in self.sh(f"{sys.executable} -c '{MAPS_AFTER_DLCLOSE}' $SOFTHSM")
        printed = self.sh(script) if stays_loaded else self.same_output(script)
        self.assertEqual(printed, "[0, 0, 0] 0\n" * 3)

        variables = "STRONGROOM_LOG=warn STRONGROOM_LOG_FILE=log STRONGROOM_TRACE=calls"
        self.assertEqual(self.sh(f"{variables} {sys.executable} reload.py $LIB"), printed)


if __name__ == "__main__":
    main()
