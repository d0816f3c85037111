//! Attacks on keys, through the module under each profile. `docs/reference/attacks.md` lists them by the ids that comments cite.

mod deriving;
mod guards;
mod using;
mod wrapping;

use cryptoki_sys::*;
use strongroom_model::ReturnCode;
use strongroom_testkit::Cluster;
use strongroom_tests::alone;
use strongroom_tests::raw::{Mechanism, P256, Raw, Rv, Session, Template, Word, ZERO_PAD};

use crate::lenient::lenient;

const PROFILES: [&str; 3] = ["standard", "cloudhsm", "strict"];
const REFUSED: Rv<()> = Err(ReturnCode::TEMPLATE_INCONSISTENT);

/// Runs `attack` under each profile, in a session of the crypto user's.
fn under_each(attack: impl Fn(&str, &Session<'_>)) {
    for profile in PROFILES {
        let cluster = lenient(Cluster::builder().secure_password_hashes(), profile).start();
        let raw = Raw::start(&cluster);
        attack(profile, &raw.logged_in(&cluster));
        raw.finalize().expect("C_Finalize");
    }
}

fn kwp() -> Mechanism {
    Mechanism::plain(ZERO_PAD)
}

fn aes(session: &Session<'_>, more: Template) -> Rv<CK_OBJECT_HANDLE> {
    session.generate(CKM_AES_KEY_GEN, &more.number(CKA_VALUE_LEN, 32))
}

fn secret() -> Template {
    Template::key(CKO_SECRET_KEY, CKK_AES)
}

fn extractable() -> Template {
    Template::new().flag(CKA_EXTRACTABLE, true)
}

fn may(flags: &[CK_ATTRIBUTE_TYPE]) -> Template {
    Template::new().may(flags)
}
