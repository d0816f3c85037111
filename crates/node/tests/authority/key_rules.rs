//! What the attributes and the quorum values of a key allow.

use strongroom_model::{
    AttributeType as A, Attributes, Blob, Handle, Mechanism, MechanismType, Params, Profile, ReturnCode,
    Service, Value, ck,
};
use strongroom_wire::{Envelope, Extras, Operation, Request, Response};

use crate::common::people::terms;
use crate::common::{APP, Client, P256, operation, world};
use crate::world::cluster;

fn sign(kind: MechanismType, key: Handle) -> Request {
    Request::Sign { operation: operation(kind, key, &[1; 32]), digested: false }
}

fn ec_pair(app: &mut Client, private: Attributes) -> (Handle, Handle) {
    let public = Attributes::new().with(A::EC_PARAMS, P256);
    app.pair(Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN), public, private)
}

/// PKCS#11 3.2 section 5.6.8: a login of the type `CKU_CONTEXT_SPECIFIC` is for one operation of one session.
#[test]
fn always_authenticate_key_allows_one_use_per_login() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let careful = || Attributes::new().with(A::ALWAYS_AUTHENTICATE, true).with(A::SIGN, true);
    let (_, key) = ec_pair(&mut app, careful().with(A::DERIVE, true));
    let (_, other) = ec_pair(&mut app, careful());
    let (_, plain) = ec_pair(&mut app, Attributes::new());
    let use_it = || sign(MechanismType::ECDSA, key);
    let confirm = |key, password: &str| Request::Confirm { key, password: Blob::from(password.as_bytes()) };
    let refused = ReturnCode::USER_NOT_LOGGED_IN;

    assert_eq!(app.code(use_it()), refused);
    assert_eq!(app.code(confirm(key, "wrong-password")), ReturnCode::PIN_INCORRECT);
    assert_eq!(app.code(use_it()), refused, "the password was wrong");
    assert_eq!(app.code(confirm(plain, APP)), ReturnCode::OPERATION_NOT_INITIALIZED);
    assert_eq!(app.code(sign(MechanismType::ECDSA, plain)), ReturnCode::OK);

    // None of these uses up the login.
    app.ask(confirm(key, APP)).unwrap();
    assert_eq!(app.code(sign(MechanismType::ECDSA, other)), refused, "another key");
    assert_eq!(app.code(sign(MechanismType::RSA_PKCS, key)), ReturnCode::KEY_TYPE_INCONSISTENT);
    let params = Params::Ecdh { kdf: None, shared: Blob::new(), public: Blob::from([4; 65]) };
    let mechanism = Mechanism { kind: MechanismType::ECDH1_DERIVE, params };
    let template = Attributes::new().with(A::KEY_TYPE, ck::CKK_AES).with(A::VALUE_LEN, 32);
    assert_eq!(app.code(Request::Derive { mechanism, base: key, template }), refused, "no such login exists");
    let elsewhere = Envelope { attach: None, session: 2, extras: None, request: use_it() };
    let elsewhere = app.connection.handle(elsewhere).result;
    assert_eq!(elsewhere.unwrap_err().code, refused, "another session");
    let rehearsal = || Extras { is_dry_run: true, ..Extras::default() };
    assert!(matches!(app.ask_with(rehearsal(), use_it()), Ok(Response::Done)));
    assert!(matches!(app.ask(use_it()), Ok(Response::Bytes(_))));
    assert_eq!(app.code(use_it()), refused, "used up");
    let allowed = matches!(app.ask_with(rehearsal(), use_it()), Ok(Response::Done));
    assert!(allowed, "a rehearsal needs no login for one use");

    // Another login of the session replaces the first one.
    app.ask(confirm(key, APP)).unwrap();
    app.ask(confirm(other, APP)).unwrap();
    assert_eq!(app.code(use_it()), refused);
    assert_eq!(app.code(sign(MechanismType::ECDSA, other)), ReturnCode::OK);

    // Everybody who sees the key can read its public half.
    let mechanism = Mechanism::plain(MechanismType::PUB_KEY_FROM_PRIV_KEY);
    let derive = Request::Derive { mechanism, base: other, template: Attributes::new() };
    assert_eq!(app.code(derive), ReturnCode::OK);
}

#[test]
fn a_login_for_one_use_ends_with_the_session_and_the_login() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let careful = Attributes::new().with(A::ALWAYS_AUTHENTICATE, true).with(A::SIGN, true);
    let (_, key) = ec_pair(&mut app, careful.with(A::TOKEN, true));
    for end in [Request::CloseSession, Request::Logout] {
        app.ask(Request::Confirm { key, password: Blob::from(APP.as_bytes()) }).unwrap();
        app.ask(end.clone()).unwrap();
        app.login(strongroom_model::Role::CryptoUser, Some("app"), APP).unwrap();
        assert_eq!(app.code(sign(MechanismType::ECDSA, key)), ReturnCode::USER_NOT_LOGGED_IN, "{end:?}");
    }
}

fn listing(kinds: &[MechanismType]) -> Attributes {
    let kinds = kinds.iter().map(|kind| kind.0).collect();
    Attributes::new().with(A::ALLOWED_MECHANISMS, Value::Mechanisms(kinds)).with(A::SIGN, true)
}

/// PKCS#11 3.2 section 4.8. The public key has an empty list, which restricts nothing.
#[test]
fn a_key_works_only_with_the_mechanisms_in_its_list() {
    for profile in [Profile::Standard, Profile::Strict] {
        let world = world(profile);
        let mut app = world.app(1);
        let (_, key) = ec_pair(&mut app, listing(&[MechanismType::ECDSA]));
        assert_eq!(app.code(sign(MechanismType::ECDSA, key)), ReturnCode::OK, "{profile}");
        assert_eq!(app.code(sign(MechanismType::ECDSA_SHA256, key)), ReturnCode::MECHANISM_INVALID);
        let (_, key) = ec_pair(&mut app, listing(&[]));
        assert_eq!(app.code(sign(MechanismType::ECDSA_SHA256, key)), ReturnCode::OK, "{profile}");
    }
}

/// Without padding a signature is a decryption (docs/reference/attacks.md, A22).
#[test]
fn strict_uses_rsa_without_padding_only_for_keys_that_list_it() {
    let (raw, padded) = (MechanismType::RSA_X_509, MechanismType::RSA_PKCS);
    let (ok, invalid) = (ReturnCode::OK, ReturnCode::MECHANISM_INVALID);
    for (profile, list, with_raw, with_padded, by_public_key) in [
        (Profile::Standard, &[][..], ok, ok, ok),
        (Profile::Strict, &[], invalid, ok, invalid),
        (Profile::Strict, &[raw], ok, invalid, invalid),
    ] {
        let world = world(profile);
        let mut app = world.app(1);
        let public = Attributes::new().with(A::MODULUS_BITS, 2048).with(A::ENCRYPT, true);
        let generator = Mechanism::plain(MechanismType::RSA_PKCS_KEY_PAIR_GEN);
        let (public, private) = app.pair(generator, public, listing(list));
        assert_eq!(app.code(sign(raw, private)), with_raw, "{profile} {list:?}");
        assert_eq!(app.code(sign(padded, private)), with_padded, "{profile} {list:?}");
        let encrypt = Request::Encrypt(Operation {
            key: public,
            mechanism: Mechanism::plain(raw),
            data: Blob::from([1; 32]),
        });
        assert_eq!(app.code(encrypt), by_public_key, "{profile} {list:?}");
    }
}

/// A key can have a quorum value of 8 and no larger one, however many users have it.
#[test]
fn eight_is_the_largest_quorum_value_of_a_key() {
    let cluster = cluster(Profile::Standard, 1);
    cluster.crowd(9);
    let mut app = cluster.app(1);
    let users: Vec<String> = (0..9).map(|number| format!("crowd_{number}")).collect();
    let users: Vec<&str> = users.iter().map(String::as_str).collect();
    let generate = || Request::GenerateKey {
        mechanism: Mechanism::plain(MechanismType::AES_KEY_GEN),
        template: Attributes::new().with(A::TOKEN, true).with(A::VALUE_LEN, 32),
    };
    for value in [8, 9] {
        let made = app.ask_with(terms(&users, value, value), generate());
        assert_eq!(made.is_ok(), value == 8, "{value}: {made:?}");
    }
}

#[test]
fn a_quorum_value_of_one_needs_no_token() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let template = Attributes::new().with(A::TOKEN, true).with(A::VALUE_LEN, 32);
    let mechanism = Mechanism::plain(MechanismType::AES_KEY_GEN);
    let generate = Request::GenerateKey { mechanism, template };
    let Ok(Response::Object(key)) = app.ask_with(terms(&["other"], 2, 1), generate) else { panic!() };
    let token = |service| Request::QuorumToken { service, key: Some(key.handle) };
    assert_eq!(app.code(token(Service::KeyUsage)), ReturnCode::ARGUMENTS_BAD);
    assert_eq!(app.code(token(Service::KeyManagement)), ReturnCode::OK);
    assert_eq!(
        app.code(Request::Encrypt(operation(MechanismType::AES_ECB, key.handle, &[1; 16]))),
        ReturnCode::OK
    );
}
