//! What an object has when its template says nothing about an attribute, or something false.

mod common;

use strongroom_model::{
    AgreementKdf, AttributeType as A, Attributes, Handle, Hash, KeyType, Mechanism, MechanismType,
    ObjectClass, Params, Profile, ReturnCode, Value, ck,
};
use strongroom_wire::{AttributeResult, Request, Response};

use common::{Client, P256, world};

const EMPTY: &[u8] = &[];

fn bytes(client: &mut Client, object: Handle, attribute: A) -> Vec<u8> {
    match client.attribute(object, attribute) {
        AttributeResult::Value(Value::Bytes(bytes)) => bytes.to_vec(),
        other => panic!("{attribute}: {other:?}"),
    }
}

fn key(class: ObjectClass, key: KeyType) -> Attributes {
    Attributes::new().with(A::CLASS, class.to_ck()).with(A::KEY_TYPE, key.to_ck())
}

/// PKCS#11 3.2 sections 4.9 and 4.10.
#[test]
fn a_pair_has_its_own_public_key_information() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let public = |curve: &[u8]| Attributes::new().with(A::EC_PARAMS, curve);
    let rsa = Attributes::new().with(A::MODULUS_BITS, 1024);
    let ed25519 = public(&[6, 3, 0x2b, 101, 112]);
    let ml_dsa = Attributes::new().with(A::PARAMETER_SET, ck::CKP_ML_DSA_44);
    for (kind, template) in [
        (MechanismType::EC_KEY_PAIR_GEN, public(P256)),
        (MechanismType::RSA_PKCS_KEY_PAIR_GEN, rsa),
        (MechanismType::EC_EDWARDS_KEY_PAIR_GEN, ed25519),
        (MechanismType::ML_DSA_KEY_PAIR_GEN, ml_dsa),
    ] {
        let (other, _) = app.pair(Mechanism::plain(kind), template.clone(), Attributes::new());
        let info = bytes(&mut app, other, A::PUBLIC_KEY_INFO);
        let none = Attributes::new();
        let stolen = Attributes::new().with(A::PUBLIC_KEY_INFO, info.as_slice());
        for (public, private) in [
            (template.clone().with(A::PUBLIC_KEY_INFO, info.as_slice()), none.clone()),
            (template.clone(), stolen.clone()),
            (template.clone().with(A::CHECK_VALUE, &[1, 2, 3][..]), none),
        ] {
            let request = Request::GeneratePair { mechanism: Mechanism::plain(kind), public, private };
            assert_eq!(app.code(request), ReturnCode::ATTRIBUTE_VALUE_INVALID, "{kind}");
        }
        let empty = |template: Attributes| template.with(A::PUBLIC_KEY_INFO, EMPTY);
        let (public, private) =
            app.pair(Mechanism::plain(kind), empty(template.clone()), empty(Attributes::new()));
        let own = bytes(&mut app, public, A::PUBLIC_KEY_INFO);
        assert!(!own.is_empty() && own != info, "{kind}");
        assert_eq!(bytes(&mut app, private, A::PUBLIC_KEY_INFO), own, "{kind}");

        for (handle, template, code) in [
            (private, stolen.clone(), ReturnCode::ATTRIBUTE_VALUE_INVALID),
            (private, Attributes::new().with(A::PUBLIC_KEY_INFO, own.as_slice()), ReturnCode::OK),
            (public, empty(Attributes::new()), ReturnCode::OK),
        ] {
            assert_eq!(app.code(Request::SetAttributes { handle, template: template.clone() }), code);
            assert_eq!(app.code(Request::Copy { handle, template }), code);
            assert_eq!(bytes(&mut app, handle, A::PUBLIC_KEY_INFO), own);
        }
    }
}

#[test]
fn an_imported_key_has_its_own_computed_attributes() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let (public, private) = app.pair(
        Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN),
        Attributes::new().with(A::EC_PARAMS, P256),
        Attributes::new().with(A::SENSITIVE, false).with(A::EXTRACTABLE, true).with(A::DERIVE, true),
    );
    let (other, _) = app.p256(false);
    let (own, info) =
        (bytes(&mut app, public, A::PUBLIC_KEY_INFO), bytes(&mut app, other, A::PUBLIC_KEY_INFO));
    let point = bytes(&mut app, public, A::EC_POINT);
    let private_key = key(ObjectClass::PrivateKey, KeyType::Ec).with(A::EC_PARAMS, P256);
    let private_key = private_key.with(A::VALUE, bytes(&mut app, private, A::VALUE));
    let public_key = key(ObjectClass::PublicKey, KeyType::Ec).with(A::EC_PARAMS, P256);
    let public_key = public_key.with(A::EC_POINT, point.as_slice());
    let secret_key = key(ObjectClass::SecretKey, KeyType::Aes);

    for template in [private_key, public_key] {
        let request =
            |info: &[u8]| Request::Create { template: template.clone().with(A::PUBLIC_KEY_INFO, info) };
        assert_eq!(app.code(request(&info)), ReturnCode::ATTRIBUTE_VALUE_INVALID);
        for right in [own.as_slice(), EMPTY] {
            let made = app.object(request(right)).handle;
            assert_eq!(bytes(&mut app, made, A::PUBLIC_KEY_INFO), own);
        }
    }

    let wrapping = app.aes(Attributes::new());
    let kwp = || Mechanism::plain(MechanismType::AES_KEY_WRAP_KWP);
    let wrapped = app.bytes(Request::Wrap { mechanism: kwp(), wrapping, key: private });
    let unwrap = |info: &[u8]| Request::Unwrap {
        mechanism: kwp(),
        unwrapping: wrapping,
        wrapped: wrapped.clone(),
        template: key(ObjectClass::PrivateKey, KeyType::Ec).with(A::PUBLIC_KEY_INFO, info),
    };
    assert_eq!(app.code(unwrap(&info)), ReturnCode::ATTRIBUTE_VALUE_INVALID);
    let unwrapped = app.object(unwrap(EMPTY)).handle;
    assert_eq!(bytes(&mut app, unwrapped, A::PUBLIC_KEY_INFO), own);

    let params = Params::Ecdh {
        kdf: Some(AgreementKdf::X963(Hash::Sha256)),
        shared: Default::default(),
        public: point.as_slice().into(),
    };
    let mechanism = Mechanism { kind: MechanismType::ECDH1_DERIVE, params };
    let derive = |value: &[u8]| Request::Derive {
        mechanism: mechanism.clone(),
        base: private,
        template: secret_key.clone().with(A::VALUE_LEN, 16).with(A::CHECK_VALUE, value),
    };
    assert_eq!(app.code(derive(&[1, 2, 3])), ReturnCode::ATTRIBUTE_VALUE_INVALID);
    // An empty check value means that the key has none (PKCS#11 3.2 section 4.11).
    let derived = app.object(derive(EMPTY)).handle;
    assert_eq!(bytes(&mut app, derived, A::CHECK_VALUE), EMPTY);
}

/// As the standard's text and SoftHSM have them (PKCS#11 3.2 sections 4.8 and 4.11).
#[test]
fn defaults_are_the_standards() {
    for (profile, sensitive) in [(Profile::Standard, false), (Profile::Strict, true)] {
        let world = world(profile);
        let mut app = world.app(1);
        let secret = app.aes(Attributes::new());
        assert_eq!(
            app.attribute(secret, A::SENSITIVE),
            AttributeResult::Value(sensitive.into()),
            "{profile}"
        );
        let (public, private) = app.p256(false);
        for handle in [secret, public, private] {
            assert_eq!(app.attribute(handle, A::DERIVE), AttributeResult::Value(false.into()), "{profile}");
            let unrestricted = AttributeResult::Value(Value::Mechanisms(Vec::new()));
            assert_eq!(app.attribute(handle, A::ALLOWED_MECHANISMS), unrestricted, "{profile}");
        }
        let template = Attributes::new().with(A::CLASS, ObjectClass::Data.to_ck());
        let data = app.object(Request::Create { template: template.clone() }).handle;
        assert_eq!(app.attribute(data, A::PRIVATE), AttributeResult::Value(true.into()), "{profile}");
        let token = app.object(Request::Create { template: template.with(A::TOKEN, true) }).handle;
        assert_eq!(
            world.client(2).code(Request::Object { handle: token }),
            ReturnCode::OBJECT_HANDLE_INVALID
        );
    }
}

#[test]
fn derived_public_key_has_complementary_usages() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let generator = Mechanism::plain(MechanismType::ML_KEM_KEY_PAIR_GEN);
    let set = Attributes::new().with(A::PARAMETER_SET, 1);
    let (_, base) = app.pair(generator, set, Attributes::new().with(A::DECAPSULATE, true));
    let mechanism = Mechanism::plain(MechanismType::PUB_KEY_FROM_PRIV_KEY);
    let public = app.object(Request::Derive { mechanism, base, template: Attributes::new() }).handle;
    assert_eq!(app.attribute(public, A::ENCAPSULATE), AttributeResult::Value(true.into()));
}

/// Clients such as pkcs11-provider take a missing list as an attribute that the token doesn't have.
#[test]
fn unrestricted_half_of_a_pair_has_an_empty_list() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let list = || Value::Mechanisms(vec![MechanismType::ECDSA.0]);
    let none = Attributes::new;
    let ours = || none().with(A::ALLOWED_MECHANISMS, list());
    let theirs = || none().with(A::ALLOWED_MECHANISMS, Value::Mechanisms(Vec::new()));
    let (some, empty) =
        (AttributeResult::Value(list()), AttributeResult::Value(Value::Mechanisms(Vec::new())));
    for (public, private, expected) in [
        (none(), ours(), [&empty, &some]),
        (ours(), none(), [&some, &empty]),
        (theirs(), ours(), [&empty, &some]),
        (ours(), ours(), [&some, &some]),
        (none(), theirs(), [&empty, &empty]),
    ] {
        let generator = Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN);
        let (public, private) = app.pair(generator, public.with(A::EC_PARAMS, P256), private);
        let lists = [public, private].map(|half| app.attribute(half, A::ALLOWED_MECHANISMS));
        assert_eq!(lists.each_ref(), expected);
    }
}

/// PKCS#11 3.2 section 6.3. Searches find both forms, since older keys have the other one.
#[test]
fn ed25519_keys_have_bare_points_under_standard() {
    for (profile, len) in [(Profile::Standard, 32), (Profile::Strict, 34)] {
        let world = world(profile);
        let mut app = world.app(1);
        let template = Attributes::new().with(A::EC_PARAMS, &[6, 3, 0x2b, 101, 112][..]);
        let generator = Mechanism::plain(MechanismType::EC_EDWARDS_KEY_PAIR_GEN);
        let (public, _) = app.pair(generator, template.clone(), Attributes::new());
        let point = bytes(&mut app, public, A::EC_POINT);
        assert_eq!(point.len(), len, "{profile}");
        let bare = &point[len - 32..];
        let der = [&[4, 32], bare].concat();
        for form in [bare, &der] {
            assert_eq!(app.find(Attributes::new().with(A::EC_POINT, form)), [public], "{profile}");
            let key = key(ObjectClass::PublicKey, KeyType::EcEdwards).with(A::EC_POINT, form);
            let template = key.with(A::EC_PARAMS, &[6, 3, 0x2b, 101, 112][..]);
            let imported = app.object(Request::Create { template }).handle;
            assert_eq!(bytes(&mut app, imported, A::EC_POINT), point, "{profile}");
            app.ask(Request::Destroy { handle: imported }).unwrap();
        }
    }
}

#[test]
fn session_objects_default_to_public_without_login() {
    // Not a closure: in an optimized build, two calls of one with the same constant would share that value.
    fn generate(template: Attributes) -> Request {
        let mechanism = Mechanism::plain(MechanismType::AES_KEY_GEN);
        Request::GenerateKey { mechanism, template: template.with(A::VALUE_LEN, 16) }
    }
    let standard = world(Profile::Standard);
    let mut nobody = standard.client(1);
    let made = nobody.object(generate(Attributes::new()));
    assert!(!made.private && !made.token);
    let pair = Request::GeneratePair {
        mechanism: Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN),
        public: Attributes::new().with(A::EC_PARAMS, P256),
        private: Attributes::new(),
    };
    assert!(matches!(nobody.ask(pair), Ok(Response::Pair { private, .. }) if !private.private));
    let refused = [Attributes::new().with(A::PRIVATE, true), Attributes::new().with(A::TOKEN, true)];
    for template in refused {
        assert_eq!(nobody.code(generate(template)), ReturnCode::USER_NOT_LOGGED_IN);
    }
    // With a login the default is as before.
    assert!(standard.app(2).object(generate(Attributes::new())).private);
    let refused = world(Profile::Strict).client(1).code(generate(Attributes::new()));
    assert_eq!(refused, ReturnCode::USER_NOT_LOGGED_IN);
}

/// PKCS#11 3.2 sections 4.3.1 and 4.14. Everybody can read these objects, and nobody can change, copy or destroy them.
#[test]
fn built_in_objects_are_readable_and_immutable() {
    let world = world(Profile::Standard);
    for mut client in [world.client(1), world.app(2), world.officer(3)] {
        for (class, attribute, value) in [
            (ObjectClass::HwFeature, A::HW_FEATURE_TYPE, ck::CKH_CLOCK),
            (ObjectClass::Mechanism, A::MECHANISM_TYPE, MechanismType::ECDSA.0),
        ] {
            let template = Attributes::new().with(A::CLASS, class.to_ck()).with(attribute, value);
            let found = client.find(template);
            assert_eq!(found.len(), 1, "{class:?}");
            assert_eq!(client.attribute(found[0], attribute), AttributeResult::Value(value.into()));
            let absent = Handle(found[0].0 + 0x10_0000);
            assert_eq!(client.code(Request::Object { handle: absent }), ReturnCode::OBJECT_HANDLE_INVALID);
        }
    }
    let mut app = world.app(4);
    let clock = app.find(Attributes::new().with(A::CLASS, ObjectClass::HwFeature.to_ck()))[0];
    let template = || Attributes::new().with(A::LABEL, b"mine".as_slice());
    for request in [
        Request::SetAttributes { handle: clock, template: template() },
        Request::Copy { handle: clock, template: template() },
        Request::Destroy { handle: clock },
    ] {
        assert_eq!(app.code(request.clone()), ReturnCode::ACTION_PROHIBITED, "{request:?}");
    }
}

#[test]
fn objects_have_all_attributes_of_their_class() {
    use strongroom_node::rules::{Kind, RULES};

    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let (secret, (public, private)) = (app.aes(Attributes::new()), app.p256(false));
    let mut create = |class: ObjectClass, template: Attributes| {
        (class, app.object(Request::Create { template: template.with(A::CLASS, class.to_ck()) }).handle)
    };
    let some = b"some".as_slice();
    let x509 = Attributes::new().with(A::CERTIFICATE_TYPE, 0).with(A::SUBJECT, some).with(A::VALUE, some);
    let objects = [
        create(ObjectClass::Data, Attributes::new()),
        create(ObjectClass::Certificate, x509),
        create(ObjectClass::Trust, Attributes::new().with(A::ISSUER, some).with(A::SERIAL_NUMBER, some)),
        (ObjectClass::SecretKey, secret),
        (ObjectClass::PublicKey, public),
        (ObjectClass::PrivateKey, private),
    ];
    let of_attribute_certificates = [A::OWNER, A::AC_ISSUER, A::ATTR_TYPES];
    for (class, handle) in objects {
        let rules = RULES.iter().filter(|rule| rule.classes.contains(&class));
        for rule in rules.filter(|rule| rule.keys.is_empty() || rule.keys == [Kind::Ec]) {
            let is_missing = app.attribute(handle, rule.attribute) == AttributeResult::Invalid;
            let is_foreign = of_attribute_certificates.contains(&rule.attribute);
            assert_eq!(is_missing, is_foreign, "{} of {class:?}", rule.attribute);
        }
    }
}
