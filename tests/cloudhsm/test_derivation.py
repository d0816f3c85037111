"""ECDH, with and without a KDF."""

import cryptoki
import replay
from outcome import attempt, each, flag
from samples import CURVES, ecdh, generate_ec, octet_string, point

SECRET = {"CLASS": "CKO_SECRET_KEY", "KEY_TYPE": "CKK_GENERIC_SECRET", "VALUE_LEN": 32}


class ByDefault(cryptoki.ModuleCase):
    def replay_ecdh_without_kdf(self):
        _, key = generate_ec(self.session, DERIVE=True)
        self.session.derive(ecdh(point("P-256"), "Sha256"), key, SECRET)
        return attempt(self.session.derive, ecdh(point("P-256")), key, SECRET)

    def replay_ecdh_point_encodings(self):
        _, key = generate_ec(self.session, DERIVE=True)
        points = {"bare": point("P-256"), "DER": octet_string(point("P-256"))}
        return each(lambda peer: self.session.derive(ecdh(peer, "Sha256"), key, SECRET), points)


class WithoutKdfInBothModes:
    @classmethod
    def start_daemon(cls):
        cluster = super().start_daemon()
        cluster.strongroom("configure", "--enable-ecdh-without-kdf")
        return cluster

    def replay_ecdh_with_option(self):
        return each(self.derive, CURVES)

    def replay_ecdh_secret_attributes(self):
        key = self.derive()
        return {f"CKA_{name}": flag(self.session.is_true(key, name)) for name in ("SENSITIVE", "EXTRACTABLE")}

    def replay_ecdh_secret_value(self):
        return attempt(self.session.read, self.derive(SENSITIVE=True), "VALUE")

    def replay_ecdh_not_extractable(self):
        return attempt(self.derive, EXTRACTABLE=False)

    def replay_ecdh_not_sensitive(self):
        return attempt(self.derive, SENSITIVE=False)

    def replay_ecdh_in_read_only_session(self):
        _, key = generate_ec(self.session, DERIVE=True)
        with self.library.open(cryptoki.READ_ONLY) as session:
            return attempt(session.derive, ecdh(point("P-256")), key, SECRET)

    def derive(self, curve="P-256", **more):
        _, key = generate_ec(self.session, curve, DERIVE=True)
        return self.session.derive(ecdh(point(curve)), key, SECRET | more)


class WithoutKdfFips(WithoutKdfInBothModes, cryptoki.ModuleCase):
    mode = "FIPS"


class WithoutKdfNonFips(WithoutKdfInBothModes, cryptoki.ModuleCase):
    mode = "NON_FIPS"


if __name__ == "__main__":
    replay.main()
