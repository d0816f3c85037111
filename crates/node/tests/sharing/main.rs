//! What a key's owner, the users whom it's shared with, and others can do with it.

#[path = "../common/mod.rs"]
mod common;
mod hidden_handles;
mod histories;

use strongroom_model::{
    AttributeType as A, Attributes, Blob, CloudHsmOptions, Error, Handle, Mechanism, MechanismType, Params,
    Profile, ProfileSettings, Quirk, Quirks, ReturnCode, Role, Value, ck,
};
use strongroom_wire::{AttributeResult, Ownership, Request, Response, StreamKind};

use common::people::{terms, world_of_people, world_of_people_under};
use common::{Client, P256, World, operation, world};

const PROFILES: [Profile; 3] = [Profile::Standard, Profile::CloudHsm, Profile::Strict];
const KWP: MechanismType = MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD;

fn on_token() -> Attributes {
    Attributes::new().with(A::TOKEN, true)
}

fn named(label: &str) -> Attributes {
    Attributes::new().with(A::LABEL, label.as_bytes())
}

fn share(handle: Handle, with: &str, shared: bool) -> Request {
    Request::Share { handle, user: with.parse().unwrap(), shared }
}

fn encrypt(key: Handle) -> Request {
    Request::Encrypt(operation(MechanismType::AES_ECB, key, &[7; 16]))
}

fn sign(key: Handle) -> Request {
    Request::Sign { operation: operation(MechanismType::ECDSA, key, &[1; 32]), digested: false }
}

fn wrap(wrapping: Handle, key: Handle) -> Request {
    Request::Wrap { mechanism: Mechanism::plain(KWP), wrapping, key }
}

fn ownership(client: &mut Client, handle: Handle) -> Ownership {
    match client.ask(Request::Ownership { handle }) {
        Ok(Response::Ownership(ownership)) => ownership,
        other => panic!("{other:?}"),
    }
}

/// A world in which the owner can read a key's value under every profile.
fn world_with_readable_keys(profile: Profile) -> World {
    let quirks = Quirks::default().with(Quirk::SensitiveSecrets, false);
    world_of_people_under(ProfileSettings::new(
        profile,
        CloudHsmOptions { quirks, ..CloudHsmOptions::default() },
    ))
}

/// An AES key with all usages and a readable value.
fn open_key(client: &mut Client) -> Handle {
    let mut template = on_token().with(A::SENSITIVE, false).with(A::EXTRACTABLE, true);
    for usage in [A::ENCRYPT, A::DECRYPT, A::WRAP, A::UNWRAP] {
        template.set(usage, true);
    }
    client.aes(template)
}

fn ecdh(client: &mut Client, public: Handle) -> Mechanism {
    let AttributeResult::Value(Value::Bytes(point)) = client.attribute(public, A::EC_POINT) else { panic!() };
    let params = Params::Ecdh { kdf: None, shared: Blob::new(), public: point };
    Mechanism { kind: MechanismType::ECDH1_DERIVE, params }
}

/// A user whom a key is shared with can only use it (docs/reference/attacks.md, A29).
#[test]
fn a_sharee_uses_a_key_and_does_nothing_else_with_it() {
    for (profile, message) in [
        (Profile::Standard, "only the owner of the object can do this"),
        (
            Profile::CloudHsm,
            "The current user does not have adequate key permissions to perform the key operation",
        ),
    ] {
        let world = world_with_readable_keys(profile);
        let (mut ann, mut ben, mut cyd) = (world.person("ann"), world.person("ben"), world.person("cyd"));
        let key = open_key(&mut ann);
        assert_eq!(ben.code(encrypt(key)), ReturnCode::KEY_HANDLE_INVALID);
        assert_eq!(ann.code(share(key, "ben", true)), ReturnCode::OK);

        let ciphertext = ben.bytes(encrypt(key));
        assert_eq!(ciphertext, ann.bytes(encrypt(key)));
        let decrypt = Request::Decrypt(operation(MechanismType::AES_ECB, key, &ciphertext));
        assert_eq!(ben.bytes(decrypt), Blob::from([7; 16]));
        assert_eq!(ben.find(Attributes::new()), [key]);
        assert!(cyd.find(Attributes::new()).is_empty());
        assert_eq!(ben.attribute(key, A::KEY_TYPE), ann.attribute(key, A::KEY_TYPE));
        assert_eq!(ben.attribute(key, A::VALUE), AttributeResult::Sensitive, "reading is exporting");
        assert!(matches!(ann.attribute(key, A::VALUE), AttributeResult::Value(_)));

        // Wrapping another key is a use of the shared key, and being wrapped isn't.
        let extractable = ben.aes(Attributes::new().with(A::EXTRACTABLE, true).with(A::WRAP, true));
        assert_eq!(ben.code(wrap(key, extractable)), ReturnCode::OK);
        let forbidden = [
            wrap(extractable, key),
            Request::SetAttributes { handle: key, template: named("mine") },
            Request::Copy { handle: key, template: Attributes::new() },
            Request::Persist { handle: key },
            Request::Destroy { handle: key },
            share(key, "cyd", true),
            share(key, "ben", false),
        ];
        for request in forbidden {
            let refusal = ben.ask(request.clone()).unwrap_err();
            assert_eq!(refusal.code, ReturnCode::ACTION_PROHIBITED, "{request:?}");
            assert_eq!(refusal.message, message);
        }
        assert_eq!(ann.code(Request::Destroy { handle: key }), ReturnCode::OK);
        assert_eq!(ben.code(encrypt(key)), ReturnCode::KEY_HANDLE_INVALID);
    }
}

/// Keys can't change their owner. A user owns the keys that it creates with a shared key.
#[test]
fn key_created_with_shared_key_belongs_to_creator() {
    let world = world_of_people(Profile::Standard);
    let (mut ann, mut ben) = (world.person("ann"), world.person("ben"));
    let wrapping = open_key(&mut ann);
    let (public, private) = ann.p256(true);
    let template = Attributes::new().with(A::DERIVE, true);
    ann.ask(Request::SetAttributes { handle: private, template }).unwrap();
    for key in [wrapping, private] {
        ann.ask(share(key, "ben", true)).unwrap();
    }
    let secret = ann.aes(on_token().with(A::EXTRACTABLE, true));
    let wrapped = ann.bytes(wrap(wrapping, secret));
    let aes = on_token().with(A::KEY_TYPE, ck::CKK_AES);
    let unwrapped = ben.object(Request::Unwrap {
        mechanism: Mechanism::plain(KWP),
        unwrapping: wrapping,
        wrapped,
        template: aes.clone().with(A::CLASS, ck::CKO_SECRET_KEY),
    });
    let mechanism = ecdh(&mut ann, public);
    let derived =
        ben.object(Request::Derive { mechanism, base: private, template: aes.with(A::VALUE_LEN, 32) });
    for key in [unwrapped.handle, derived.handle] {
        let whose = ownership(&mut ben, key);
        assert_eq!(whose.owner, Some("ben".parse().unwrap()));
        assert!(whose.acl.is_empty());
        assert_eq!(ann.code(Request::Object { handle: key }), ReturnCode::OBJECT_HANDLE_INVALID);
    }
}

/// The new key would be the sharee's own, who could then read or wrap it.
#[test]
fn a_sharee_makes_no_key_of_the_shared_ones_bytes() {
    let world = world_of_people(Profile::Standard);
    let (mut ann, mut ben) = (world.person("ann"), world.person("ben"));
    let mechanism = Mechanism::plain(MechanismType::GENERIC_SECRET_KEY_GEN);
    let template = on_token().with(A::VALUE_LEN, 32).with(A::DERIVE, true).with(A::EXTRACTABLE, true);
    let base = ann.object(Request::GenerateKey { mechanism, template }).handle;
    ann.ask(share(base, "ben", true)).unwrap();
    let derive = |kind, params| Request::Derive {
        mechanism: Mechanism { kind, params },
        base,
        template: Attributes::new()
            .with(A::CLASS, ck::CKO_SECRET_KEY)
            .with(A::KEY_TYPE, ck::CKK_GENERIC_SECRET)
            .with(A::VALUE_LEN, 32),
    };
    let xor = || derive(MechanismType::XOR_BASE_AND_DATA, Params::Data(Blob::from([0; 32])));
    assert_eq!(ben.code(xor()), ReturnCode::ACTION_PROHIBITED);
    assert_eq!(ann.code(xor()), ReturnCode::OK);
    assert_eq!(ben.code(derive(MechanismType::SHA256_KEY_DERIVATION, Params::None)), ReturnCode::OK);
}

/// docs/reference/attacks.md, A30.
#[test]
fn unsharing_bites_at_the_next_use_and_in_the_middle_of_an_operation() {
    let world = world_of_people(Profile::Standard);
    let (mut ann, mut ben) = (world.person("ann"), world.person("ben"));
    let key = open_key(&mut ann);
    ann.ask(share(key, "ben", true)).unwrap();
    assert_eq!(ben.code(encrypt(key)), ReturnCode::OK);
    let streams: Vec<u64> = (0..3)
        .map(|_| {
            let operation = operation(MechanismType::AES_ECB, key, &[1; 16]);
            ben.open(StreamKind::Encrypt, operation).unwrap()
        })
        .collect();
    ann.ask(share(key, "ben", false)).unwrap();
    assert_eq!(ben.code(encrypt(key)), ReturnCode::KEY_HANDLE_INVALID);
    let update = |stream| Request::Update { stream, data: Blob::from([2; 16]) };
    let finish = |stream| Request::Finish { stream, signature: Blob::new() };
    assert_eq!(ben.code(update(streams[0])), ReturnCode::KEY_HANDLE_INVALID);
    assert_eq!(ben.code(finish(streams[1])), ReturnCode::KEY_HANDLE_INVALID);
    // The operation has ended, and doesn't go on when the key is shared again.
    ann.ask(share(key, "ben", true)).unwrap();
    assert_eq!(ben.code(update(streams[0])), ReturnCode::OPERATION_NOT_INITIALIZED);
    assert_eq!(ben.code(finish(streams[1])), ReturnCode::OPERATION_NOT_INITIALIZED);
    assert_eq!(ben.code(encrypt(key)), ReturnCode::OK);
}

/// Every crypto user can find and use all public keys.
#[test]
fn public_keys_are_for_every_crypto_user_and_are_not_shared() {
    for profile in PROFILES {
        let world = world_of_people(profile);
        let (mut ann, mut ben) = (world.person("ann"), world.person("ben"));
        let (public, private) = ann.pair(
            Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN),
            on_token()
                .with(A::EC_PARAMS, P256)
                .with(A::VERIFY, true)
                .with(A::PRIVATE, profile == Profile::CloudHsm),
            on_token().with(A::SIGN, true),
        );
        let signature = ann.bytes(sign(private));
        let verify = |signature: &Blob| Request::Verify {
            operation: operation(MechanismType::ECDSA, public, &[1; 32]),
            digested: false,
            signature: signature.clone(),
        };
        assert_eq!(ben.code(verify(&signature)), ReturnCode::OK, "{profile}");
        assert_eq!(ben.code(sign(private)), ReturnCode::KEY_HANDLE_INVALID);
        assert_eq!(ben.code(Request::Destroy { handle: public }), ReturnCode::ACTION_PROHIBITED);
        assert_eq!(ben.find(Attributes::new()), [public]);
        for shared in [true, false] {
            let refusal = ann.ask(share(public, "ben", shared)).unwrap_err();
            assert_eq!(refusal.code, ReturnCode::ACTION_PROHIBITED);
            assert!(refusal.message.contains("public keys can't be shared"), "{refusal}");
        }
    }
}

#[test]
fn sharing_takes_the_owner_a_token_key_and_another_crypto_user() {
    let world = world_of_people(Profile::Standard);
    let mut ann = world.person("ann");
    let key = ann.aes(on_token());
    let session_key = ann.aes(Attributes::new());
    let data = Attributes::new().with(A::CLASS, ck::CKO_DATA).with(A::TOKEN, true);
    let data = ann.object(Request::Create { template: data.with(A::PRIVATE, true) }).handle;
    let refused = |client: &mut Client, request, code, text: &str| {
        let Error { code: actual, message, .. } = client.ask(request).unwrap_err();
        assert_eq!(actual, code, "{message}");
        assert!(message.contains(text), "{message}");
    };
    let bad = ReturnCode::ARGUMENTS_BAD;
    refused(&mut ann, share(key, "nobody", true), bad, "there is no crypto user nobody");
    refused(&mut ann, share(key, "admin", true), bad, "there is no crypto user admin");
    refused(&mut ann, share(key, "ann", true), bad, "ann owns the key");
    refused(&mut ann, share(key, "ben", false), bad, "isn't shared with ben");
    ann.ask(share(key, "ben", true)).unwrap();
    refused(&mut ann, share(key, "ben", true), bad, "already shared with ben");
    ann.ask(share(key, "ben", false)).unwrap();
    refused(&mut ann, share(key, "ben", false), bad, "isn't shared with ben");
    refused(&mut ann, share(session_key, "ben", true), ReturnCode::ACTION_PROHIBITED, "session keys");
    refused(&mut ann, share(data, "ben", true), ReturnCode::ACTION_PROHIBITED, "only keys");
    refused(&mut ann, share(Handle(999_999), "ben", true), ReturnCode::OBJECT_HANDLE_INVALID, "");
    let mut officer = world.officer(9);
    refused(&mut officer, share(key, "ben", true), ReturnCode::USER_NOT_LOGGED_IN, "");
    refused(&mut world.client(10), share(key, "ben", true), ReturnCode::USER_NOT_LOGGED_IN, "");
}

#[test]
fn owner_is_readable_for_any_visible_key() {
    let world = world_of_people(Profile::CloudHsm);
    let (mut ann, mut ben, mut cyd) = (world.person("ann"), world.person("ben"), world.person("cyd"));
    let template = on_token().with(A::VALUE_LEN, 16);
    let generate = Request::GenerateKey { mechanism: Mechanism::plain(MechanismType::AES_KEY_GEN), template };
    let Ok(Response::Object(info)) = ann.ask_with(terms(&["dan", "ben"], 2, 3), generate) else { panic!() };
    for client in [&mut ann, &mut ben, &mut world.officer(9)] {
        let whose = ownership(client, info.handle);
        assert_eq!(whose.owner, Some("ann".parse().unwrap()));
        assert_eq!(whose.acl.share_with, ["ben".parse().unwrap(), "dan".parse().unwrap()]);
        assert_eq!((whose.acl.manage_quorum, whose.acl.use_quorum), (2, 3));
    }
    let handle = info.handle;
    assert_eq!(cyd.code(Request::Ownership { handle }), ReturnCode::OBJECT_HANDLE_INVALID);
}

/// An officer finds keys, to mark them as trusted, and can't read their values.
#[test]
fn an_officer_finds_keys_but_neither_material_nor_data() {
    for profile in PROFILES {
        let world = world_with_readable_keys(profile);
        let (mut ann, mut officer) = (world.person("ann"), world.officer(9));
        let readable = on_token().with(A::SENSITIVE, false).with(A::EXTRACTABLE, true);
        let key = ann.aes(readable.with(A::LABEL, b"k".as_slice()));
        let data = on_token().with(A::CLASS, ck::CKO_DATA).with(A::PRIVATE, true);
        let create = Request::Create { template: data.with(A::VALUE, b"diary".as_slice()) };
        if profile == Profile::CloudHsm {
            // CloudHSM has no data objects.
            assert_eq!(ann.code(create), ReturnCode::TEMPLATE_INCOMPLETE);
            continue;
        }
        let data = ann.object(create).handle;
        assert_eq!(officer.find(Attributes::new()), [key]);
        assert_eq!(officer.find(named("k")), [key]);
        assert_eq!(officer.attribute(key, A::LABEL), AttributeResult::Value(b"k".as_slice().into()));
        assert_eq!(officer.attribute(key, A::VALUE), AttributeResult::Sensitive);
        assert_eq!(officer.code(Request::Object { handle: data }), ReturnCode::OBJECT_HANDLE_INVALID);
        assert_eq!(officer.code(encrypt(key)), ReturnCode::USER_NOT_LOGGED_IN);
        let destroy = Request::Destroy { handle: key };
        assert!(officer.ask(destroy).is_err());
        assert_eq!(ann.find(Attributes::new()), [key, data]);
    }
}

/// CloudHSM has no public objects.
#[test]
fn without_a_login_nothing_is_seen_under_cloudhsm() {
    let world = world_of_people(Profile::CloudHsm);
    let mut ann = world.person("ann");
    let (public, _) = ann.p256(true);
    let mut nobody = world.client(5);
    assert!(nobody.ask(Request::Object { handle: public }).is_err());
    let template = on_token().with(A::PRIVATE, false).with(A::VALUE_LEN, 16);
    let generate = Request::GenerateKey { mechanism: Mechanism::plain(MechanismType::AES_KEY_GEN), template };
    assert_eq!(nobody.code(generate), ReturnCode::USER_NOT_LOGGED_IN);
}

/// A new user with a deleted user's name doesn't get the keys that were shared with the deleted one.
#[test]
fn a_later_user_of_a_name_has_nothing_shared() {
    let world: World = world(Profile::Standard);
    let (mut app, mut officer) = (world.app(1), world.officer(2));
    let key = app.aes(on_token());
    app.ask(share(key, "other", true)).unwrap();
    assert_eq!(world.other(3).code(encrypt(key)), ReturnCode::OK);
    officer.ask(Request::DeleteUser { role: Role::CryptoUser, user: "other".parse().unwrap() }).unwrap();
    assert!(ownership(&mut app, key).acl.share_with.is_empty());
    let login = strongroom_wire::Login {
        role: Role::CryptoUser,
        user: Some("other".parse().unwrap()),
        password: Blob::from(common::OTHER.as_bytes()),
    };
    officer.ask(Request::CreateUser(login)).unwrap();
    assert_eq!(world.other(4).code(encrypt(key)), ReturnCode::KEY_HANDLE_INVALID);
}
