//! The bytes of the records that only etcd has. Machines of different versions could meet there, so no byte
//! may change.

use std::fmt::Debug;

use strongroom_formats::v2::{
    ArchivePart, ArchiveRequest, Fence, Head, LargeCommit, Layout, LoggedIn, Machine, MachineLayout,
    MachineNode, NodeStates, Part, PartWrite, Presence, Role,
};
use strongroom_formats::{Stored, read, write};

#[track_caller]
fn check<T: Stored + PartialEq + Debug>(content: &T, expected: &str) {
    let written = write(content);
    let hex = strongroom_model::hex(&written);
    assert_eq!(hex, expected);
    assert_eq!(read::<T>(2, &written).as_ref(), Ok(content));
    assert!(read::<T>(1, &written).is_err());
}

#[test]
fn commits() {
    check(&Head { base: 4, revision: 6 }, "820406");
    check(
        &Fence { start: [1; 16], commit: [2; 16] },
        "8250010101010101010101010101010101015002020202020202020202020202020202",
    );
    check(&LargeCommit { parts: vec![1, 2] }, "81420102");
    let write = |value| PartWrite { key: vec![7], value };
    check(&Part { writes: vec![write(Some(vec![8])), write(None)] }, "81828241074108814107");
}

#[test]
fn images() {
    let request = ArchiveRequest { id: "backup-a".to_owned(), from: 3 };
    check(&request, "82686261636b75702d6103");
    check(&ArchivePart { request, len: 5, content: vec![1, 2] }, "8382686261636b75702d610305420102");
}

#[test]
fn machines() {
    let presence = Presence {
        start: [1; 16],
        applied: 5,
        is_excluded: false,
        clock: 1_800_000_000,
        place: vec![3],
        nodes: vec![4],
        is_starting: true,
    };
    check(&presence, "87500101010101010101010101010101010105f41a6b49d20041034104f5");
    let node = |node, address| MachineNode { node, address };
    let nodes = vec![node(0, Some("10.0.0.1:2223".to_owned())), node(1, None)];
    check(&Machine { name: "one".to_owned(), nodes }, "82636f6e658282006d31302e302e302e313a323232338101");
    let logged_in = vec![LoggedIn { role: Role::CryptoUser, user: "bob".to_owned() }];
    check(&NodeStates { disconnected: vec![2], logged_in }, "82810281820163626f62");
}

#[test]
fn layout_keeps_its_bytes() {
    let machine = MachineLayout {
        daemon: [1; 16],
        host: "h".to_owned(),
        slots: [(0, "a".to_owned())].into(),
        local_clusters: ["b".to_owned()].into(),
    };
    check(
        &Layout { slots: [(2, "a".to_owned())].into(), machines: vec![machine] },
        "82a1026161818450010101010101010101010101010101016168a1006161816162",
    );
}
