"""Plays the same random calls on SoftHSM and in its place. `SEED` chooses other calls."""

import os
from unittest import mock

from project import SOFTHSM, Project, main
from scenarios import BLOCK, CONSTANTS, Refusal, Scenario, key, open_session, template

COUNT = 2000 if os.environ.get("NEXTEST_PROFILE") == "full" else 200
SEEDS = [f"{os.environ.get('SEED', '1')}.{number}" for number in range(COUNT)]
# The attribute with which the module reads a key for `C_DigestKey`.
CONSTANTS["CKA_DIGESTED_VALUE"] = 0xD3520002


class Comparison(Project):
    def session(self, library):
        """Returns a session with a new token."""
        self.sh(f"rm -rf tokens/*; echo 'directories.tokendir = {self.tokens}' >softhsm2.conf; LIB={library} init a")
        self.enterContext(mock.patch.dict(os.environ, SOFTHSM2_CONF=str(self.folder / "softhsm2.conf")))
        session = open_session(library)
        self.addCleanup(session.library.finalize)
        session.login("1234")
        return session

    def play(self, library):
        session = self.session(library)
        steps = {(seed, name): result for seed in SEEDS for name, result in Scenario(session, seed).steps.items()}
        session.library.finalize()
        return steps

    def compare(self, library):
        """Checks the steps that SoftHSM accepts, and returns those that only the other library does."""
        real = self.play(SOFTHSM)
        ours = self.play(library)

        accepted = {step: result for step, result in real.items() if not isinstance(result, Refusal)}
        self.assertGreater(len(accepted), 10 * COUNT)
        different = [(step, result, ours.get(step)) for step, result in accepted.items() if ours.get(step) != result]
        self.assertEqual(different[:20], [])
        return [step for step in real if step not in accepted and not isinstance(ours[step], Refusal)]

    def check_so(self, library):
        session = self.session(library)
        private = session.create(key("SECRET", "AES", VALUE=BLOCK, TOKEN=True, SENSITIVE=True))
        self.assertRaisesRegex(Refusal, "TYPE_INVALID", session.read, private, "DIGESTED_VALUE")
        # After a logout, the module itself would refuse the handle.
        session.library.finalize()
        session = open_session(library)
        session.call("C_Login", CONSTANTS["CKU_SO"], b"123456", 6)
        self.assertRaises(Refusal, session.run, "Encrypt", "AES_ECB", private, BLOCK)

        public = session.create(key("SECRET", "AES", VALUE=BLOCK, PRIVATE=False, TRUSTED=True))
        session.call("C_SetAttributeValue", public, *template({"LABEL": b"new"}))
        self.assertEqual(session.run("Encrypt", "AES_ECB", public, BLOCK).hex()[:8], "0a940bb5")


class Lenient(Comparison):
    def test_calls_that_softhsm_accepts_have_its_results(self):
        self.compare(self.library)

    def test_so_uses_and_trusts_only_public_keys(self):
        for library in (SOFTHSM, self.library):
            self.check_so(library)


class Strict(Comparison):
    def test_strict_also_refuses_what_softhsm_refuses(self):
        library = self.folder / "libsofthsm2.so"
        self.sh(f"strongroom softhsm on --force --strict --path {library}", limit=300)
        self.assertTrue(self.data(f"softhsm status --path {library}")["strict"])
        self.assertEqual(self.compare(library), [])
        self.check_so(library)
        info = "pkcs11-tool --module {} -I 2>&1 | grep ^Library"
        self.assertEqual(self.sh(info.format(library)), self.sh(info.format("$SOFTHSM")))

        self.sh(f"strongroom softhsm on --path {library}; LIB={library}; keygen a 01")
        self.sh(f"LIB={library} user a --sign -m ECDSA-SHA256 -i softhsm2.conf -o signature")


if __name__ == "__main__":
    main()
