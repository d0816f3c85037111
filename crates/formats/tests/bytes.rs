//! The bytes of each stored struct. If a test fails because a struct has changed, homes that there are can't
//! be read any more: `docs/internals/storage.md` explains how to add a member.

use std::fmt::Debug;

use strongroom_formats::v2::*;
use strongroom_formats::{Stored, read, write};
use strongroom_model::{AttributeType as A, Attributes, Blob, Value, hex, unhex};

/// Names, and the bytes that format 1 and format 2 have in hex.
const BYTES: &str = include_str!("bytes.txt");

/// What a cluster's key is to format 1 and 2: bytes.
const SEALED: [u8; 45] = [
    0x01, 0x4e, 0x4d, 0x30, 0x1d, 0x2b, 0xa1, 0xc1, 0xb3, 0xcb, 0xb6, 0x50, 0x04, 0x50, 0xcd, 0xb8, 0x1c,
    0xa9, 0x3c, 0x70, 0x70, 0xe1, 0x49, 0x30, 0xf8, 0xd9, 0x2e, 0x8a, 0x8f, 0x55, 0x31, 0x12, 0x26, 0xd7,
    0xd5, 0xd7, 0x11, 0xff, 0xcd, 0xcf, 0x24, 0x7c, 0x91, 0x21, 0x1c,
];
const SUM: [u8; 32] = [
    0xd1, 0xcc, 0x59, 0x28, 0xa2, 0xd2, 0x3a, 0xef, 0x15, 0x2c, 0xd5, 0x4f, 0xe6, 0x36, 0x9c, 0xe5, 0x99,
    0x2a, 0x66, 0x9d, 0x91, 0x8f, 0x73, 0x4a, 0x7e, 0x89, 0x98, 0x26, 0xf4, 0x0d, 0xa5, 0x52,
];

/// Checks that a struct is read from both formats, and written as it always was.
#[track_caller]
fn check<T: Stored + PartialEq + Debug>(name: &str, content: &T) {
    let line = BYTES.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    let (first, second) = line.and_then(|line| line.split_once(' ')).unwrap_or_default();
    let written = hex(&write(content));
    assert_eq!(written, second, "{name} is written otherwise than before");
    for (format, digits) in [(1, first), (2, second)] {
        let bytes = unhex(digits);
        assert_eq!(read::<T>(format, &bytes).as_ref(), Ok(content), "{name} of format {format}");
        for len in 0..bytes.len() {
            assert!(
                read::<T>(format, &bytes[..len]).is_err(),
                "{name} of format {format} cut to {len} bytes"
            );
        }
        assert!(read::<T>(format, &[&bytes[..], &[0]].concat()).is_err());
    }
}

/// Checks the bytes of a struct with members that format 1 doesn't have.
#[track_caller]
fn check_newest<T: Stored + PartialEq + Debug>(content: &T, bytes: &str) {
    assert_eq!(hex(&write(content)), bytes);
    assert_eq!(read::<T>(2, &unhex(bytes)).as_ref(), Ok(content));
}

fn quirks(on: impl Fn(usize) -> bool) -> Quirks {
    Quirks {
        vendor_templates: on(0),
        missing_functions: on(1),
        no_read_only_sessions: on(2),
        vendor_sizes: on(3),
        data_limits: on(4),
        kdf_required: on(5),
        oaep_same_hash: on(6),
        derived_is_local: on(7),
        certificate_storage: on(8),
        sdk3_wraps: on(9),
        unique_ids: on(10),
        drawn_iv: on(11),
        one_part: on(12),
        ..Quirks::default()
    }
}

#[test]
fn policies() {
    let policy = Policy {
        label: "the label".to_owned(),
        profile: Profile::CloudHsm,
        hsm: HsmType::Hsm1,
        mode: Mode::NonFips,
        quirks: quirks(|number| number % 3 == 0),
        default_user: Some("app".to_owned()),
        quorum: QuorumSettings { user: 2, quorum: 3, cluster: 4, generated: 900, approved: 300 },
        password_reset: None,
    };
    check("policy", &Record::Policy(policy));
    for (name, profile) in [("standard", Profile::Standard), ("strict", Profile::Strict)] {
        // The defaults of Strongroom 0.1, of which format 1 keeps the differences.
        let policy = Policy {
            label: String::new(),
            profile,
            hsm: HsmType::Hsm2m,
            mode: Mode::Fips,
            quirks: quirks(|number| !matches!(number, 8 | 10)),
            default_user: None,
            quorum: QuorumSettings { user: 1, quorum: 1, cluster: 1, generated: 600, approved: 600 },
            password_reset: None,
        };
        check(&format!("policy-{name}"), &Record::Policy(policy));
    }
}

#[test]
fn quirks_of_format_4_keep_their_numbers() {
    let usual = Quirks { others: None, ..strongroom_model::Quirks::DEFAULT.into() };
    let line = BYTES.lines().find_map(|line| line.strip_prefix("quirks-of-format-4 - "));
    assert_eq!(Some(&*hex(&write(&usual))), line);
    let of_format_3 = strongroom_model::Quirks::from(&quirks(|_| true));
    assert_eq!(of_format_3.words().len(), 13);
}

#[test]
fn users() {
    let user = User {
        password: "$argon2id$".to_owned(),
        epoch: u64::MAX,
        failures: 300,
        public_key: Some(vec![0x30, 0x82, 1]),
        mfa: true,
        never_locks: None,
        id: None,
    };
    check("user", &Record::User(user.clone()));
    check_newest(
        &Record::User(User { id: Some(7), ..user }),
        "8201876a246172676f6e326964241bffffffffffffffff19012c43308201f5f607",
    );
    check("logout", &Record::Logout(Logout { expires: 1_800_000_000 }));
    check("failures", &Record::Failures(1000));
}

fn attributes() -> Attributes {
    let nested = Attributes::new()
        .with(A::ID, [1].as_slice())
        .with(A::WRAP_TEMPLATE, Value::Template(Attributes::new()));
    Attributes::new()
        .with(A::CLASS, 4)
        .with(A::TOKEN, true)
        .with(A::PRIVATE, false)
        .with(A::LABEL, b"label".as_slice())
        .with(A::ALLOWED_MECHANISMS, Value::Mechanisms(vec![0x251, 0x8000_1087]))
        .with(A::UNWRAP_TEMPLATE, Value::Template(nested))
}

#[test]
fn objects() {
    let object = Object {
        owner: Some("app".to_owned()),
        share_with: vec!["ann".to_owned(), "ben".to_owned()],
        manage_quorum: 2,
        use_quorum: 8,
        attributes: attributes(),
        key_material: vec![1, 0xaa, 0xbb],
    };
    check("object", &Record::Object(object));
    check("attributes", &KeyMaterial(attributes()));
}

#[test]
fn quorum_tokens() {
    let words = [
        ("user", Service::User, Role::Admin, None),
        ("quorum", Service::Quorum, Role::CryptoUser, None),
        ("cluster", Service::Cluster, Role::UnactivatedAdmin, None),
        ("key-management", Service::KeyManagement, Role::Appliance, Some(300)),
        ("key-usage", Service::KeyUsage, Role::Admin, Some(300)),
    ];
    for (name, service, role, key) in words {
        let token = QuorumToken {
            role,
            user: "ann".to_owned(),
            instance: [7; 16],
            service,
            key,
            created: 1_700_000_000,
            approved: (service == Service::Quorum).then_some(1_700_000_001),
            lifetimes: None,
        };
        check(&format!("token-{name}"), &Record::QuorumToken(token.clone()));

        if service == Service::User {
            let bytes = "8204880063616e6e500707070707070707070707070707070700f61a6553f100f6820102";
            check_newest(&Record::QuorumToken(QuorumToken { lifetimes: Some((1, 2)), ..token }), bytes);
        }
    }
}

#[test]
fn certificates() {
    let identity = Identity {
        public_key_info: vec![1, 2, 3],
        private_key: SEALED.to_vec(),
        request: Some(vec![4]),
        hsm: Some(vec![5]),
        aws_hardware: Some(vec![6]),
        manufacturer_hardware: Some(vec![7]),
        cluster: None,
        trust_anchor: None,
        next: None,
    };
    check("identity", &Record::Identity(identity.clone()));
    let initialized =
        Identity { request: None, cluster: Some(vec![8]), trust_anchor: Some(vec![9]), ..identity };
    check("identity-initialized", &Record::Identity(initialized));
    let anchors = vec![TrustAnchor { reference: 3, certificate: vec![0x30, 0] }];
    check("client-trust", &Record::ClientTrust(ClientTrust { anchors, last: 4, enforced: true }));
}

#[test]
fn records_of_the_cluster() {
    let cluster = Cluster {
        name: "default".to_owned(),
        serial: "0123456789abcdef".to_owned(),
        profile: Profile::Strict,
        nodes: vec![0, 300],
        epoch: 5,
        masking: Blob::from([9; 32]),
        previous: None,
        token_serial: None,
    };
    check("cluster", &cluster);
    let restored = Cluster { token_serial: Some("a".to_owned()), ..cluster.clone() };
    assert_eq!(hex(&write(&restored)), format!("88{}f66161", &hex(&write(&cluster))[2..]));
    let members = Members { nodes: vec![0, 300], next: 301, epoch: 5, slot: None };
    check("members", &members);
    check_newest(&Members { slot: Some(Slot::Hidden), ..members.clone() }, "84820019012c19012d05820080");
    check_newest(&Members { slot: Some(Slot::At(2)), ..members }, "84820019012c19012d0582018102");
    check("count", &Count(1025));
    check("state", &State { count: 1, sum: SUM });
    check("missed-nothing", &Missed { version: None });
    check("missed", &Missed { version: Some(Version { revision: 77, record: Record::Failures(1) }) });
}

#[test]
fn backups() {
    let keys: [&[u8]; 8] = [
        b"p",
        b"ucapp",
        b"o\0\0\0\0\0\0\x01\x02",
        b"x\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01",
        &[&b"q"[..], &[2; 32]].concat(),
        b"f\x01\x02aadmin",
        b"i",
        b"t",
    ];
    let record = |key: &&[u8]| BackupRecord { key: key.to_vec(), record: Record::Failures(1) };
    let failures = |(role, user, count): (_, &str, _)| CountedFailures { role, user: user.to_owned(), count };
    let backup = Backup {
        serial: "0123456789abcdef".to_owned(),
        profile: Profile::CloudHsm,
        masking: Blob::from([9; 32]),
        next_handle: 1025,
        records: keys.iter().map(record).collect(),
        failures: [(Role::Admin, "admin", 2), (Role::CryptoUser, "app", 3)].map(failures).to_vec(),
    };
    check("backup", &backup);
    let header = BackupHeader {
        id: "backup-aaaaaaaaaaaaaaaa".to_owned(),
        created: 1_700_000_000,
        serial: "0123456789abcdef".to_owned(),
        roots: [3; 16],
        key_ids: None,
    };
    check("backup-header", &header);
}

#[test]
fn former_keys_keep_their_bytes() {
    let key = |byte| vec![PreviousKey { key: Blob::from([byte]), replaced: 5 }];
    let former = PreviousKeys { masking: key(1), tickets: key(2), logins: vec![3] };
    assert_eq!(hex(&write(&former)), "83818241010581824102054103");
}

#[test]
fn installation_image_keeps_its_bytes() {
    let nodes = vec![(1, Some("b".to_owned())), (2, None)];
    let layout = ClusterLayout { name: "a".to_owned(), nodes, next_node: 3, revision: 4, is_hidden: None };
    assert_eq!(hex(&write(&layout)), "84616182820161628202f60304");
    let named = |name: &str, byte| vec![NamedBytes { name: name.to_owned(), content: Blob::from([byte]) }];
    let (inventory, records) = (vec![("b".to_owned(), 3)], vec![RawRecord { key: vec![4], value: vec![5] }]);
    let installation = Installation {
        is_whole: true,
        key_ring: Blob::from([1]),
        apis: vec![ApiRecords { name: "a".to_owned(), revision: 2, inventory, records }],
        authorities: named("c", 6),
        files: named("d", 7),
        backups: vec![NestedBackup { entry: vec![8], archive: vec![9] }],
        aws_address: Some("e".to_owned()),
        missing: vec!["f".to_owned()],
    };
    let image = Archive { clusters: Vec::new(), installation };
    let bytes = "828088f54101818461610281826162038182410441058182616341068182616441078182410841096165816166";
    assert_eq!(hex(&write(&image)), bytes);
    assert_eq!(read(2, &unhex(bytes)), Ok(image));
}

#[test]
fn image_items_keep_their_bytes() {
    let backup = Backup {
        serial: "a".to_owned(),
        profile: Profile::Standard,
        masking: Blob::from([1]),
        next_handle: 2,
        records: Vec::new(),
        failures: Vec::new(),
    };
    let items = vec![
        ArchiveItem::Cluster(ClusterLayout::default(), backup),
        ArchiveItem::ClusterRecord(BackupRecord { key: vec![3], record: Record::Failures(4) }),
        ArchiveItem::Api("b".to_owned()),
        ArchiveItem::ApiRecord(RawRecord { key: vec![5], value: vec![6] }),
        ArchiveItem::Nested(vec![7]),
        ArchiveItem::NestedBytes(vec![8]),
        ArchiveItem::Installation(Installation::default()),
    ];
    let bytes = "8200828460800000866161004101028080820181824103820504820281616282\
                 038182410541068204814107820581410882068188f44080808080f680";
    assert_eq!(items.iter().map(|item| hex(&write(item))).collect::<String>(), bytes);
    assert_eq!(strongroom_formats::read_items(&unhex(bytes)), Ok(items));
    assert!(strongroom_formats::read_items(&unhex(&bytes[..bytes.len() - 2])).is_err());
}

#[test]
fn unknown_quirk_changes_no_other() {
    let usual = strongroom_model::Quirks::DEFAULT;
    let mut stored = Quirks::from(usual);
    stored.others.get_or_insert_default().push("of-a-later-version".to_owned());

    assert!(write(&stored).ends_with(b"of-a-later-version"));
    assert_eq!(strongroom_model::Quirks::from(&stored), usual);
}
