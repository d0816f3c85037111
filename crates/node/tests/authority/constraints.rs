//! What the cluster checks when it orders a change, with the changes that wait before it.

use strongroom_model::{AttributeType as A, Attributes, Handle, Profile, Role};
use strongroom_node::state::{CommitConstraint, Counted, Pending, Record, RecordKey};

use crate::people::name;
use crate::world::{OFFICERS, cluster};

type Writes<'a> = &'a [(&'a RecordKey, Option<&'a Record>)];

#[test]
fn a_constraint_counts_each_record_as_its_last_write_leaves_it() {
    let cluster = cluster(Profile::Standard, 1);
    let label = Attributes::new().with(A::LABEL, &b"one"[..]);
    let handle = cluster.app(1).aes(label.clone().with(A::TOKEN, true));
    cluster.fake_cluster.read(|state| {
        let (old, new) = (&RecordKey::Object(handle), &RecordKey::Object(Handle(99)));
        let (app, ann) = (
            &RecordKey::User(Role::CryptoUser, name("app")),
            &RecordKey::User(Role::CryptoUser, name("ann")),
        );
        let [key, user] = [old, app].map(|key| state.get(key).unwrap().1);
        let (key, user) = (Some(&key), Some(&user));
        let users = OFFICERS.len() + 2;
        let pending = |writes: Writes<'_>| {
            let mut pending = Pending::default();
            for (key, record) in writes {
                pending.note(key, *record);
            }
            pending
        };
        let unlike = || CommitConstraint::Unlike(Handle(99), label.clone());
        let cases: [(CommitConstraint, Writes<'_>, Writes<'_>, bool); 11] = [
            (CommitConstraint::NothingOf(name("app")), &[(new, key)], &[(old, None)], false),
            (CommitConstraint::NothingOf(name("app")), &[(old, key)], &[(old, None)], true),
            (unlike(), &[], &[(new, key)], false),
            (unlike(), &[(old, key)], &[(new, key)], false),
            (unlike(), &[(old, None)], &[(new, key)], true),
            (CommitConstraint::AtMost(Counted::Keys, 1), &[], &[(new, key)], false),
            (CommitConstraint::AtMost(Counted::Keys, 1), &[(old, None)], &[(new, key)], true),
            (CommitConstraint::AtMost(Counted::Keys, 1), &[], &[(ann, user)], true),
            (CommitConstraint::AtMost(Counted::AsymmetricKeys, 0), &[], &[(new, key)], true),
            (CommitConstraint::AtMost(Counted::Users, users), &[], &[(ann, user)], false),
            (CommitConstraint::AtMost(Counted::Users, users), &[(app, None)], &[(ann, user)], true),
        ];
        for (number, (constraint, before, own, holds)) in cases.into_iter().enumerate() {
            assert_eq!(
                constraint.holds(state, &pending(before), &pending(own)),
                holds,
                "{number}: {constraint:?}"
            );
        }
    });
}
