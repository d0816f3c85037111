"""Sessions, logins, handles, searches, and keys that too few HSMs have."""

import ctypes
import os
import sys
from ctypes import byref

import cryptoki
import replay
from cryptoki import READ_ONLY, ULONG, Library, name_of, template
from evidence import HERE
from outcome import Refusal, attempt
from samples import OIDS, generate_aes, generate_ec, private_rsa

NOTIFY = ctypes.CFUNCTYPE(ULONG, ULONG, ULONG, ctypes.c_void_p)


class Sessions(cryptoki.ModuleCase):
    def replay_read_only_session_generates(self):
        with self.library.open(READ_ONLY) as session:
            return attempt(generate_aes, session)

    def replay_session_callback(self):
        return attempt(self.library.open, application=byref(ULONG()), notify=NOTIFY(lambda *_: 0))

    def replay_login_of_all_sessions(self):
        self.keeper.call("C_Logout")
        self.keeper.login()
        info = (ULONG * 4)()
        self.session.call("C_GetSessionInfo", info)
        return {"state of another": name_of("CKS_", info[1]), "C_Login in another": attempt(self.session.login)}

    def replay_login_without_user_name(self):
        self.keeper.call("C_Logout")
        outcome = attempt(self.keeper.login, replay.PASSWORD)
        self.keeper.login()
        return outcome

    def replay_handle_of_earlier_run(self):
        key = generate_aes(self.session, TOKEN=True)
        self.session.run("Sign", "AES_CMAC", key, b"data")
        line = [sys.executable, "-B", HERE / "programs/sign_with_handle.py", self.cluster.config, key]
        said = self.cluster.run(*line, env=os.environ | {"STRONGROOM_BIN_DIR": str(replay.BIN)}).stdout.decode().strip()
        return Refusal(*said.split(": ")) if ": " in said else said

    def replay_handle_of_other_session(self):
        with self.library.open() as other:
            key = generate_aes(other)
            before = attempt(self.session.run, "Sign", "AES_CMAC", key, b"data")
        after = attempt(self.session.run, "Sign", "AES_CMAC", key, b"data")
        return {"while that is open": before, "after it's closed": after}

    def replay_search_without_array(self):
        for _ in range(2):
            generate_aes(self.session, LABEL=b"twice")
        count = ULONG()
        self.session.call("C_FindObjectsInit", *template({"LABEL": b"twice"}))
        self.session.call("C_FindObjects", None, 2, byref(count))
        return str(count.value)

    def replay_search_by_point(self):
        public, _ = generate_ec(self.session)
        generate_ec(self.session)
        wanted = {"EC_PARAMS": OIDS["P-256"], "EC_POINT": self.session.read(public, "EC_POINT")}
        self.assertEqual(self.session.find(wanted | {"CLASS": "CKO_PUBLIC_KEY"}), [public])


class OneHsm(replay.ReplayCase):
    nodes = 1

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.library = Library()
        cls.addClassCleanup(cls.library.finalize)
        session = cls.library.log_in(cls.config_with("key_availability_check = false"))
        generate_aes(session, TOKEN=True, ENCRYPT=True)
        session.create(private_rsa(2048, TOKEN=True, SIGN=True))

    def replay_key_on_one_hsm(self):
        session = self.library.log_in(self.cluster.config)
        [key] = session.find({"KEY_TYPE": "CKK_AES"})
        return {
            "sign": attempt(session.run, "Sign", "AES_CMAC", key, bytes(16)),
            "encrypt": attempt(session.run, "Encrypt", "AES_ECB", key, bytes(16)),
        }

    def replay_key_on_one_hsm_code(self):
        session = self.library.log_in(self.cluster.config)
        [key] = session.find({"KEY_TYPE": "CKK_RSA"})
        return attempt(session.run, "Sign", "SHA256_RSA_PKCS", key, b"data")

    # This one stops the daemon, so it comes last.
    def replay_initialize_without_hsm(self):
        self.library.finalize()
        config = self.config_with("reconnect_ms = 0")
        self.cluster.stop()
        return attempt(self.library.initialize, config)


if __name__ == "__main__":
    replay.main()
