//! What nodes allow AWS's JCE provider beyond the PKCS#11 library.

mod common;

use strongroom_model::{
    AttributeType as A, Attributes, Blob, CloudHsmOptions, HsmType, Kbkdf, KbkdfField, KeyType, Library,
    Mechanism, MechanismType as M, NumberFormat, ObjectClass, Params, Prf, Profile, ProfileSettings,
    ReturnCode, ck,
};
use strongroom_wire::{AttributeResult, Extras, Request, Response};

use common::{Client, operation, world, world_under};

/// Returns the return codes of a request for the PKCS#11 library and for Java.
fn codes(client: &mut Client, request: &Request) -> [ReturnCode; 2] {
    [Library::Pkcs11, Library::Jce].map(|library| {
        let result = client.ask_with(Extras { library, ..Extras::default() }, request.clone());
        result.err().map_or(ReturnCode::OK, |error| error.code)
    })
}

fn new_aes() -> Attributes {
    Attributes::new().with(A::CLASS, ObjectClass::SecretKey.to_ck()).with(A::KEY_TYPE, KeyType::Aes.to_ck())
}

fn ml_dsa_pair() -> Request {
    Request::GeneratePair {
        mechanism: Mechanism::plain(M::ML_DSA_KEY_PAIR_GEN),
        public: Attributes::new().with(A::PARAMETER_SET, ck::CKP_ML_DSA_44),
        private: Attributes::new().with(A::SIGN, true).with(A::LABEL, &b"quantum"[..]),
    }
}

#[test]
fn only_java_unwraps_with_cbc_and_counts_in_8_bits_under_cloudhsm() {
    let mut app = world(Profile::CloudHsm).app(1);
    let key = app.aes(Attributes::new().with(A::UNWRAP, true).with(A::DERIVE, true));
    let unwrap = Request::Unwrap {
        mechanism: Mechanism { kind: M::AES_CBC, params: Params::Iv(Blob::zeroed(16)) },
        unwrapping: key,
        wrapped: Blob::from([7; 32]),
        template: new_aes(),
    };
    assert_eq!(codes(&mut app, &unwrap), [ReturnCode::MECHANISM_INVALID, ReturnCode::OK]);
    let fields = vec![KbkdfField::Counter(NumberFormat { little_endian: false, bits: 8 })];
    let params = Params::Kbkdf(Kbkdf { prf: Prf::Cmac, fields, iv: Blob::new(), further: Vec::new() });
    let derive = Request::Derive {
        mechanism: Mechanism { kind: M::CLOUDHSM_SP800_108_COUNTER_KDF, params },
        base: key,
        template: new_aes().with(A::VALUE_LEN, 32),
    };
    assert_eq!(codes(&mut app, &derive), [ReturnCode::MECHANISM_PARAM_INVALID, ReturnCode::OK]);
}

#[test]
fn every_library_has_ml_dsa_on_hsm2m_and_none_on_hsm1() {
    let mut app = world(Profile::CloudHsm).app(1);
    assert_eq!(codes(&mut app, &ml_dsa_pair()), [ReturnCode::OK; 2]);
    let [_, key] = app.find(Attributes::new().with(A::LABEL, &b"quantum"[..]))[..] else {
        panic!("not two keys")
    };
    assert_eq!(app.attribute(key, A::VALUE), AttributeResult::Invalid);
    let sign = Request::Sign { operation: operation(M::ML_DSA, key, b"data"), digested: false };
    assert_eq!(codes(&mut app, &sign), [ReturnCode::OK; 2]);
    assert!(matches!(app.ask(Request::Destroy { handle: key }), Ok(Response::Done)));

    let older = CloudHsmOptions { hsm: HsmType::Hsm1, ..CloudHsmOptions::default() };
    let mut app = world_under(ProfileSettings::new(Profile::CloudHsm, older)).app(1);
    assert_eq!(codes(&mut app, &ml_dsa_pair()), [ReturnCode::MECHANISM_INVALID; 2]);
}

#[test]
fn java_computes_an_hmac_with_an_aes_key_except_under_strict() {
    let refused = ReturnCode::KEY_TYPE_INCONSISTENT;
    for (profile, for_java) in
        [(Profile::CloudHsm, ReturnCode::OK), (Profile::Standard, ReturnCode::OK), (Profile::Strict, refused)]
    {
        let mut app = world(profile).app(1);
        let key = app.aes(Attributes::new().with(A::SIGN, true));
        let sign = Request::Sign { operation: operation(M::SHA256_HMAC, key, b"data"), digested: false };
        assert_eq!(codes(&mut app, &sign), [refused, for_java], "{profile}");
    }
}
