//! The limits of profiles. Exceeding one gives an error and changes nothing.

mod common;

use std::sync::Arc;

use strongroom_model::{
    AttributeType as A, Attributes, Blob, CloudHsmOptions, HsmType, Limits, Mechanism, MechanismType, Mode,
    ObjectClass, Params, Profile, ProfileSettings, Quirk, Result, ReturnCode, Role, ck, limits,
};
use strongroom_node::state::{Record, RecordKey, Revision};
use strongroom_wire::{Login, Operation, Request, Response, StreamKind};

use common::{Client, World, world, world_under, world_under_with};

fn aes(token: bool) -> Request {
    let template = Attributes::new().with(A::TOKEN, token).with(A::VALUE_LEN, 16);
    Request::GenerateKey { mechanism: Mechanism::plain(MechanismType::AES_KEY_GEN), template }
}

fn pair(token: bool) -> Request {
    let template = Attributes::new().with(A::TOKEN, token);
    let mechanism = Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN);
    Request::GeneratePair {
        mechanism,
        public: template.clone().with(A::EC_PARAMS, common::P256),
        private: template,
    }
}

/// Repeats a request until it fails, and returns how often it succeeded.
fn until_full(client: &mut Client, request: &Request) -> usize {
    for made in 0..20_000 {
        if let Err(error) = client.ask(request.clone()) {
            assert_eq!(error.code, ReturnCode::DEVICE_MEMORY, "{error}");
            assert!(error.message.contains("the cluster has reached its limit of"), "{error}");
            assert!(error.message.ends_with(": destroy some"), "{error}");
            return made;
        }
    }
    panic!("there is no limit");
}

/// There are at most 16,666 keys, session keys included.
#[test]
fn keys_are_limited_under_cloudhsm_and_session_keys_count() {
    let world = world(Profile::CloudHsm);
    let (mut app, mut other) = (world.app(1), world.other(2));
    let limit = Limits::of(Profile::CloudHsm).keys;
    assert_eq!(limit, 16_666);
    let session_keys = 200;
    for _ in 0..session_keys {
        other.ask(aes(false)).unwrap();
    }
    let first = app.object(aes(true)).handle;
    assert_eq!(until_full(&mut app, &aes(true)), limit - session_keys - 1);
    for request in [aes(false), aes(true), pair(false), pair(true)] {
        assert_eq!(other.code(request), ReturnCode::DEVICE_MEMORY);
    }
    // Existing keys still work, and deleting one makes room for another.
    let encrypt = |key| Request::Encrypt(common::operation(MechanismType::AES_ECB, key, &[1; 16]));
    assert_ne!(app.code(encrypt(first)), ReturnCode::DEVICE_MEMORY);
    app.ask(Request::Destroy { handle: first }).unwrap();
    assert_eq!(until_full(&mut other, &aes(true)), 1);
    other.ask(Request::CloseSession).unwrap();
    assert_eq!(until_full(&mut app, &aes(true)), session_keys);
    // A session key that becomes a token key doesn't count twice.
    let last = app.find(Attributes::new().with(A::TOKEN, true))[0];
    app.ask(Request::Destroy { handle: last }).unwrap();
    let session = app.object(aes(false)).handle;
    assert_eq!(app.code(aes(true)), ReturnCode::DEVICE_MEMORY);
    assert_eq!(app.code(Request::Persist { handle: session }), ReturnCode::OK);
}

/// At most 3,333 of them are public and private keys. A pair counts as two.
#[test]
fn asymmetric_keys_are_limited_under_cloudhsm() {
    let world = world(Profile::CloudHsm);
    let mut app = world.app(1);
    let limit = Limits::of(Profile::CloudHsm).asymmetric_keys;
    assert_eq!(limit, 3_333);
    let made = (0..100).map(|_| app.ask(pair(false))).filter(Result::is_ok).count();
    assert_eq!(until_full(&mut app, &pair(true)), (limit - 2 * made) / 2);
    assert_eq!(app.code(pair(false)), ReturnCode::DEVICE_MEMORY);
    assert_eq!(app.code(aes(true)), ReturnCode::OK);
    assert_eq!(app.code(aes(false)), ReturnCode::OK);
}

/// At most 900 clients are connected, each with any number of connections.
#[test]
fn clients_are_limited_under_cloudhsm() {
    let world: World = world(Profile::CloudHsm);
    let limit = Limits::of(Profile::CloudHsm).clients;
    assert_eq!(limit, 900);
    let template = world.client(255).hello;
    let hello = |number: usize| {
        let mut hello = template.clone();
        hello.instance.0[..8].copy_from_slice(&number.to_le_bytes());
        hello.process_group = hello.instance;
        hello
    };
    let mut connected: Vec<_> =
        (0..limit).map(|number| world.node.connect(&hello(number)).unwrap()).collect();
    let refusal = world.node.connect(&hello(limit)).map(drop).unwrap_err();
    assert_eq!(refusal.code, ReturnCode::DEVICE_MEMORY);
    assert!(refusal.message.contains("900 clients"), "{refusal}");
    connected.push(world.node.connect(&hello(0)).unwrap());
    // The process has two connections, and counts until both are closed.
    connected.remove(0);
    assert!(world.node.connect(&hello(limit)).is_err());
    connected.pop();
    connected.push(world.node.connect(&hello(limit)).unwrap());
    assert!(world.node.connect(&hello(limit + 1)).is_err());
}

/// The other profiles have much higher limits.
#[test]
fn standard_and_strict_have_larger_limits() {
    for profile in [Profile::Standard, Profile::Strict] {
        let (limits, small) = (Limits::of(profile), Limits::of(Profile::CloudHsm));
        assert!(limits.keys > small.keys && limits.asymmetric_keys > small.asymmetric_keys);
        assert!(limits.sessions > small.sessions && limits.clients > small.clients);
        let world = world(profile);
        let mut app = world.app(1);
        assert!(matches!(app.ask(pair(false)), Ok(Response::Pair { .. })));
    }
}

/// If there's no room for one key of a pair, neither is created.
#[test]
fn a_pair_is_kept_whole_or_not_at_all() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let data = |label: &str| Request::Create {
        template: Attributes::new()
            .with(A::CLASS, ObjectClass::Data.to_ck())
            .with(A::LABEL, label.as_bytes()),
    };
    let last = limits::MAX_SESSION_OBJECTS - 1;
    for _ in 0..last {
        app.ask(data("")).unwrap();
    }
    let halves = |public: bool, private: bool| {
        let template = |token| Attributes::new().with(A::LABEL, b"half".as_slice()).with(A::TOKEN, token);
        let mechanism = Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN);
        Request::GeneratePair {
            mechanism,
            public: template(public).with(A::EC_PARAMS, common::P256),
            private: template(private),
        }
    };
    let found = |app: &mut Client| app.find(Attributes::new().with(A::LABEL, b"half".as_slice())).len();
    assert_eq!(app.code(halves(false, false)), ReturnCode::DEVICE_MEMORY, "there's room for one");
    assert_eq!(found(&mut app), 0);
    let one = app.object(data("one more")).handle;
    for (public, private) in [(true, false), (false, true), (false, false)] {
        assert_eq!(app.code(halves(public, private)), ReturnCode::DEVICE_MEMORY);
        assert_eq!(found(&mut app), 0, "public on the token: {public}, private: {private}");
    }
    app.ask(Request::Destroy { handle: one }).unwrap();
    assert_eq!(app.code(halves(true, false)), ReturnCode::OK);
    assert_eq!(found(&mut app), 2);
}

/// Unfinished operations of connections without a login can't use all memory.
#[test]
fn connections_without_login_use_at_most_half_of_the_memory() {
    let world = world(Profile::Standard);
    let (mut stranger, mut app) = (world.client(1), world.app(2));
    let open = |client: &mut Client| -> Result<u64> {
        let key = client.aes(Attributes::new().with(A::PRIVATE, false));
        let params = Params::Gcm { iv: Blob::from([1; 12]), aad: Blob::new(), tag_bits: 128 };
        let mechanism = Mechanism { kind: MechanismType::AES_GCM, params };
        let operation = Operation { key, mechanism, data: Blob::zeroed(limits::MAX_DATA) };
        client.open(StreamKind::Decrypt, operation)
    };
    // The keys use some memory, so the last operation doesn't fit.
    let most = limits::MAX_HELD / 2 / limits::MAX_DATA - 1;
    let begun: Vec<u64> = (0..most).map(|_| open(&mut stranger).unwrap()).collect();
    let full = open(&mut stranger).unwrap_err();
    assert_eq!(full.code, ReturnCode::DEVICE_MEMORY, "{full}");
    stranger.ask(Request::Abandon { stream: begun[0] }).unwrap();
    open(&mut stranger).unwrap();
    open(&mut app).unwrap();
}

#[test]
fn multi_part_operations_are_limited_per_process() {
    let world = world(Profile::Standard);
    let (mut app, mut other) = (world.app(1), world.app(2));
    let open = |client: &mut Client, key| {
        client.open(StreamKind::Encrypt, common::operation(MechanismType::AES_ECB, key, &[]))
    };
    let key = app.object(aes(true)).handle;
    let begun: Vec<u64> = (0..limits::MAX_OPERATIONS).map(|_| open(&mut app, key).unwrap()).collect();
    let full = open(&mut app, key).unwrap_err();
    assert_eq!(full.code, ReturnCode::DEVICE_MEMORY, "{full}");
    assert!(full.message.contains("4096 multi-part operations"), "{full}");
    open(&mut other, key).unwrap();
    app.ask(Request::Abandon { stream: begun[0] }).unwrap();
    open(&mut app, key).unwrap();
}

#[test]
fn no_object_grows_beyond_what_it_may_have_at_first() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let half = vec![7; limits::MAX_OBJECT / 2];
    for token in [true, false] {
        let template = Attributes::new()
            .with(A::CLASS, ck::CKO_DATA)
            .with(A::TOKEN, token)
            .with(A::VALUE, half.as_slice());
        let handle = app.object(Request::Create { template }).handle;
        for (application, wanted) in
            [(half.as_slice(), ReturnCode::ATTRIBUTE_VALUE_INVALID), (b"small", ReturnCode::OK)]
        {
            let template = Attributes::new().with(A::APPLICATION, application);
            assert_eq!(
                app.code(Request::SetAttributes { handle, template }),
                wanted,
                "on the token: {token}"
            );
        }
    }
}

fn hsm1() -> ProfileSettings {
    let cloudhsm_options =
        CloudHsmOptions { hsm: HsmType::Hsm1, mode: Mode::NonFips, ..CloudHsmOptions::default() };
    ProfileSettings::new(Profile::CloudHsm, cloudhsm_options)
}

/// On `hsm1.medium` there are at most 3,300 keys.
#[test]
fn the_older_hsm_has_room_for_fewer_keys() {
    let world = world_under(hsm1());
    let mut app = world.app(1);
    for _ in 0..100 {
        app.ask(pair(false)).unwrap();
    }
    assert_eq!(until_full(&mut app, &aes(true)), limits::HSM1_KEYS - 200);
    assert_eq!(app.code(pair(true)), ReturnCode::DEVICE_MEMORY);
}

/// On `hsm1.medium` there are at most 250 users.
#[test]
fn the_older_hsm_has_room_for_fewer_users() {
    let someone = Arc::new(common::user("some-password"));
    // Each world already has an officer and two crypto users.
    let crowd = (3..limits::HSM1_USERS - 1).map(|number| -> (RecordKey, Revision, Record) {
        let name = format!("user{number}").parse().unwrap();
        (RecordKey::User(Role::CryptoUser, name), 1, Record::User(Arc::clone(&someone)))
    });
    let create = |name: &str| {
        let user = Some(name.parse().unwrap());
        let password = Blob::from(&b"some-password"[..]);
        Request::CreateUser(Login { role: Role::CryptoUser, user, password })
    };
    let crowd: Vec<_> = crowd.collect();
    let world = world_under_with(hsm1(), crowd.clone());
    let mut officer = world.officer(1);
    assert_eq!(officer.code(create("last")), ReturnCode::OK);
    let full = officer.ask(create("more")).unwrap_err();
    assert_eq!(full.code, ReturnCode::DEVICE_MEMORY);
    assert!(full.message.contains("250 users"), "{full}");
    // The newer type of HSM has room for more.
    let world = world_under_with(ProfileSettings::of(Profile::CloudHsm), crowd);
    let mut officer = world.officer(1);
    for name in ["last", "more"] {
        assert_eq!(officer.code(create(name)), ReturnCode::OK);
    }
}

/// AES-GCM accepts at most 16,224 bytes of data. The tag and the vector of a ciphertext don't count.
#[test]
fn ciphertext_of_largest_plaintext_is_decrypted() {
    let world = world(Profile::CloudHsm);
    let mut app = world.app(1);
    let key = app.aes(Attributes::new().with(A::ENCRYPT, true).with(A::DECRYPT, true));
    let operation = |data: &[u8]| {
        let params = Params::Gcm { iv: Blob::new(), aad: Blob::new(), tag_bits: 128 };
        let mechanism = Mechanism { kind: MechanismType::CLOUDHSM_AES_GCM, params };
        Operation { key, mechanism, data: Blob::from(data) }
    };
    let data = [7; 16_224];
    let sealed = app.bytes(Request::Encrypt(operation(&data)));
    assert_eq!(sealed.len(), 12 + data.len() + 16);
    assert_eq!(app.bytes(Request::Decrypt(operation(&sealed))).as_slice(), data);
    let longer = [&sealed[..], &[0]].concat();
    assert_eq!(app.code(Request::Decrypt(operation(&longer))), ReturnCode::DATA_LEN_RANGE);

    // The limit also holds for each later part. That of AES-CBC is 16,272 bytes.
    for (len, code) in [(16_272, ReturnCode::OK), (16_273, ReturnCode::DATA_LEN_RANGE)] {
        let mechanism = Mechanism { kind: MechanismType::AES_CBC, params: Params::Iv(Blob::from([9; 16])) };
        let operation = Operation { key, mechanism, data: Blob::new() };
        let stream = app.open(StreamKind::Encrypt, operation).unwrap();
        assert_eq!(app.code(Request::Update { stream, data: Blob::zeroed(len) }), code, "{len}");
    }
}

/// There are at most 60 certificates.
#[test]
fn certificates_are_limited_under_cloudhsm() {
    let quirks = CloudHsmOptions::default().quirks.with(Quirk::CertificateStorage, true);
    let profile_settings =
        ProfileSettings::new(Profile::CloudHsm, CloudHsmOptions { quirks, ..CloudHsmOptions::default() });
    let world = world_under(profile_settings);
    let mut app = world.app(1);
    let certificate = Attributes::new()
        .with(A::CLASS, ck::CKO_CERTIFICATE)
        .with(A::CERTIFICATE_TYPE, ck::CKC_X_509)
        .with(A::TOKEN, true)
        .with(A::SUBJECT, &[0x30, 0][..])
        .with(A::VALUE, &[0x30, 0][..]);
    let create = Request::Create { template: certificate };
    let first = app.object(create.clone()).handle;
    for _ in 1..limits::MAX_STORED_CERTIFICATES {
        app.object(create.clone());
    }
    let full = app.ask(create.clone()).unwrap_err();
    assert_eq!(full.code, ReturnCode::FUNCTION_FAILED);
    assert!(full.message.contains("60 certificates"), "{full}");
    app.ask(Request::Destroy { handle: first }).unwrap();
    app.object(create);
}

/// Under PKCS#11, connections without a login can create public token objects, but they can't fill the disk.
#[test]
fn anonymous_clients_leave_capacity_for_users() {
    let world = world(Profile::Standard);
    let (mut nobody, mut app) = (world.client(1), world.app(2));
    let data = |len: usize| {
        let template = Attributes::new().with(A::CLASS, ObjectClass::Data.to_ck()).with(A::TOKEN, true);
        let value = vec![7; len];
        Request::Create { template: template.with(A::PRIVATE, false).with(A::VALUE, value.as_slice()) }
    };
    let large = limits::MAX_ATTRIBUTE - 1024;
    let room = limits::MAX_UNOWNED_BYTES / large;
    let made = (0..=room).take_while(|_| nobody.ask(data(large)).is_ok()).count();
    assert_eq!(made, room - 1, "each takes a little more than its value");
    let refused = nobody.ask(data(large)).unwrap_err();
    assert_eq!(refused.code, ReturnCode::DEVICE_MEMORY);
    assert!(refused.message.contains("log in"), "{refused}");
    // Existing objects can't grow beyond the limit either.
    let small = nobody.object(data(1)).handle;
    let label = vec![7; large];
    let template = Attributes::new().with(A::LABEL, label.as_slice());
    assert_eq!(nobody.code(Request::SetAttributes { handle: small, template }), ReturnCode::DEVICE_MEMORY);
    assert_eq!(app.code(data(large)), ReturnCode::OK);
    nobody.ask(Request::Destroy { handle: small }).unwrap();
}
