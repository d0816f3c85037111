//! Return codes and values that PKCS#11 3.2 requires in unusual cases.

mod common;

use strongroom_model::{
    AttributeType as A, Attributes, KeyType, Mechanism, MechanismType, ObjectClass, Profile, ReturnCode,
    Value, ck,
};
use strongroom_wire::{AttributeResult, Request, Response};

use common::{P256, world};

/// Sections 5.18.1 and 5.18.2.
#[test]
fn generated_key_has_type_of_mechanism() {
    let of = |key: KeyType| Attributes::new().with(A::KEY_TYPE, key.to_ck());
    for profile in [Profile::Standard, Profile::Strict, Profile::CloudHsm] {
        let world = world(profile);
        let mut app = world.app(1);
        let mut code = |public: Attributes, private: Attributes| {
            let mechanism = Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN);
            app.code(Request::GeneratePair { mechanism, public: public.with(A::EC_PARAMS, P256), private })
        };
        assert_eq!(code(of(KeyType::Ec), of(KeyType::Ec)), ReturnCode::OK, "{profile}");
        let refused = ReturnCode::TEMPLATE_INCONSISTENT;
        assert_eq!(code(of(KeyType::Rsa), Attributes::new()), refused, "{profile}");
        assert_eq!(code(Attributes::new(), of(KeyType::Rsa)), refused, "{profile}");
    }
    let world = world(Profile::Standard);
    let mechanism = Mechanism::plain(MechanismType::DSA_PARAMETER_GEN);
    let template = of(KeyType::Dh).with(A::PRIME_BITS, 1024);
    assert_eq!(
        world.app(1).code(Request::GenerateKey { mechanism, template }),
        ReturnCode::TEMPLATE_INCONSISTENT
    );
}

/// Sections 5.18.4, 5.18.8 and 5.18.9: imported keys are extractable by default, except under `strict`.
#[test]
fn imported_key_is_extractable_by_default() {
    for profile in [Profile::Standard, Profile::Strict] {
        let world = world(profile);
        let mut app = world.app(1);
        let usages = Attributes::new().with(A::WRAP, true).with(A::UNWRAP, true);
        let wrapping = app.aes(usages);
        let key = app.aes(Attributes::new().with(A::EXTRACTABLE, true));
        let kwp = || Mechanism::plain(MechanismType::AES_KEY_WRAP_KWP);
        let wrapped = app.bytes(Request::Wrap { mechanism: kwp(), wrapping, key });
        let (public, private) = app.pair(
            Mechanism::plain(MechanismType::ML_KEM_KEY_PAIR_GEN),
            Attributes::new().with(A::PARAMETER_SET, ck::CKP_ML_KEM_768).with(A::ENCAPSULATE, true),
            Attributes::new().with(A::DECAPSULATE, true),
        );
        let kem = || Mechanism::plain(MechanismType::ML_KEM);
        let secret = Attributes::new()
            .with(A::CLASS, ObjectClass::SecretKey.to_ck())
            .with(A::KEY_TYPE, KeyType::Aes.to_ck());
        for (template, extractable) in [
            (secret.clone(), profile == Profile::Standard),
            (secret.clone().with(A::EXTRACTABLE, true), true),
            (secret.clone().with(A::EXTRACTABLE, false), false),
        ] {
            let unwrap = Request::Unwrap {
                mechanism: kwp(),
                unwrapping: wrapping,
                wrapped: wrapped.clone(),
                template: template.clone(),
            };
            let unwrapped = app.object(unwrap).handle;
            let encapsulate = Request::Encapsulate { mechanism: kem(), public, template: template.clone() };
            let Ok(Response::Encapsulated { object, ciphertext }) = app.ask(encapsulate) else {
                panic!("nothing was encapsulated")
            };
            let decapsulate = Request::Decapsulate { mechanism: kem(), private, ciphertext, template };
            let decapsulated = app.object(decapsulate).handle;
            for key in [unwrapped, object.handle, decapsulated] {
                let found = app.attribute(key, A::EXTRACTABLE);
                assert_eq!(found, AttributeResult::Value(extractable.into()), "{profile}");
                assert_eq!(app.attribute(key, A::NEVER_EXTRACTABLE), AttributeResult::Value(false.into()));
            }
        }
    }
}

/// Section 4.6.2, as GnuTLS's `p11tool --so-login --write --mark-trusted` takes it.
#[test]
fn an_officer_writes_certificates_that_are_trusted_from_the_start() {
    let certificate = Attributes::new()
        .with(A::CLASS, ObjectClass::Certificate.to_ck())
        .with(A::CERTIFICATE_TYPE, ck::CKC_X_509)
        .with(A::TOKEN, true)
        .with(A::PRIVATE, false)
        .with(A::TRUSTED, true)
        .with(A::SUBJECT, &[0x30, 0][..])
        .with(A::VALUE, &[0x30, 0][..]);
    let create = Request::Create { template: certificate };
    let world = world(Profile::Standard);
    let (mut app, mut officer) = (world.app(1), world.officer(2));
    assert_eq!(app.code(create.clone()), ReturnCode::ATTRIBUTE_READ_ONLY);
    let handle = officer.object(create).handle;
    assert_eq!(app.attribute(handle, A::TRUSTED), AttributeResult::Value(true.into()));
    let template = Attributes::new().with(A::LABEL, &b"mine"[..]);
    assert_eq!(app.code(Request::SetAttributes { handle, template }), ReturnCode::ACTION_PROHIBITED);
}

/// Section 4.11: a wrong check value is refused, and an empty one removes the check value.
#[test]
fn check_values_are_optional() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let create = |check: &[u8]| {
        let template = Attributes::new()
            .with(A::CLASS, ObjectClass::SecretKey.to_ck())
            .with(A::KEY_TYPE, KeyType::GenericSecret.to_ck())
            .with(A::VALUE, &b"1234"[..])
            .with(A::CHECK_VALUE, check);
        Request::Create { template }
    };
    let none = || Attributes::new().with(A::CHECK_VALUE, &b""[..]);
    assert_eq!(app.code(create(&[1, 2, 3])), ReturnCode::ATTRIBUTE_VALUE_INVALID);
    let (created, generated) = (app.object(create(b"")).handle, app.aes(none()));
    let changed = app.aes(Attributes::new());
    let empty = AttributeResult::Value(Value::from(Vec::new()));
    assert_ne!(app.attribute(changed, A::CHECK_VALUE), empty);
    assert_eq!(app.code(Request::SetAttributes { handle: changed, template: none() }), ReturnCode::OK);
    for key in [created, generated, changed] {
        assert_eq!(app.attribute(key, A::CHECK_VALUE), empty);
    }
}
