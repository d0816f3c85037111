//! What a search finds if two crypto users have chosen the same label or ID.

use strongroom_model::{AttributeType as A, Attributes, Handle, Mechanism, MechanismType, Profile};
use strongroom_wire::{AttributeResult, Request};

use crate::common::{Client, P256, world};
use crate::people::name;

#[test]
fn search_leaves_out_namesakes_of_own_objects() {
    for profile in [Profile::Standard, Profile::Strict] {
        let world = world(profile);
        let mut app = world.app(1);
        let mut other = world.other(2);
        let own = pair(&mut app, "web", 1);
        let same_label = pair(&mut other, "web", 2);
        let same_id = pair(&mut other, "mail", 1);
        let unrelated = pair(&mut other, "ssh", 3);

        assert_eq!(app.find(keys()), [own[0], own[1], unrelated[0]]);
        assert_eq!(other.find(keys()), [same_label, same_id, unrelated].concat());
        assert_eq!(app.find(keys().with(A::ID, &[2][..])), [same_label[0]], "no own object matches");
        assert_eq!(world.client(3).find(keys()).len(), 4, "without a login");
    }
}

#[test]
fn private_key_is_never_paired_with_a_half_of_another_key() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let mut other = world.other(2);
    let [public, private] = pair(&mut app, "web", 1);
    let [others_public, others_private] = pair(&mut other, "mail", 1);
    app.ask(Request::Destroy { handle: public }).unwrap();
    assert_eq!(app.find(keys()), [private]);

    // Somebody without a private key of this ID may have stored the user's public key or certificate.
    other.ask(Request::Destroy { handle: others_private }).unwrap();
    assert_eq!(app.find(keys()), [private, others_public]);
}

#[test]
fn shared_key_is_found_with_its_public_half() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let mut other = world.other(2);
    let own = pair(&mut app, "web", 1);
    let shared = pair(&mut other, "web", 2);
    other.ask(Request::Share { handle: shared[1], user: name("app"), shared: true }).unwrap();

    assert_eq!(app.find(keys()), [own, shared].concat());
}

#[test]
fn shared_key_without_id_is_found_with_its_public_half() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let mut other = world.other(2);
    let own = pair_with_id(&mut app, "web", &[]);
    let shared = pair_with_id(&mut other, "web", &[]);
    assert_eq!(app.find(keys()), own);

    other.ask(Request::Share { handle: shared[1], user: name("app"), shared: true }).unwrap();
    assert_eq!(app.find(keys()), [own, shared].concat());
}

#[test]
fn search_for_another_label_or_subject_finds_a_key_with_the_own_id() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    pair(&mut app, "web", 1);
    let mut other = world.other(2);
    let [public, _] = pair(&mut other, "mail", 1);
    let subject = Attributes::new().with(A::SUBJECT, &b"subject"[..]);
    other.ask(Request::SetAttributes { handle: public, template: subject.clone() }).unwrap();

    assert_eq!(app.find(labeled("mail")), [public]);
    assert_eq!(app.find(subject), [public]);
}

#[test]
fn search_by_name_without_a_login_hides_colliding_keys() {
    let world = world(Profile::Standard);
    let [first, _] = pair(&mut world.app(1), "web", 1);
    let mut nobody = world.client(3);
    assert_eq!(nobody.find(labeled("web")), [first]);

    let [second, _] = pair(&mut world.other(2), "web", 2);
    assert_eq!(nobody.find(labeled("web")), []);
    assert_eq!(nobody.find(labeled("web").with(A::ID, &[2][..])), [second]);
    assert_eq!(nobody.find(keys()), [first, second], "a listing is complete");
}

#[test]
fn copies_of_one_public_key_do_not_collide() {
    let world = world(Profile::Standard);
    let mut app = world.app(1);
    let [original, _] = pair(&mut app, "web", 1);
    let types = vec![A::CLASS, A::KEY_TYPE, A::EC_PARAMS, A::EC_POINT];
    let values = app.ask(Request::GetAttributes { handle: original, types: types.clone() }).unwrap();

    let mut template = labeled("web");
    for (attribute, result) in types.into_iter().zip(values.into_attributes().unwrap()) {
        let AttributeResult::Value(value) = result else { panic!("{attribute} is unreadable") };
        template.set(attribute, value);
    }
    let copy = world.other(2).ask(Request::Create { template }).unwrap().into_object().unwrap().handle;

    assert_eq!(world.client(3).find(labeled("web")), [original, copy]);
}

#[test]
fn cloudhsm_finds_all_namesakes() {
    let world = world(Profile::CloudHsm);
    let mut app = world.app(1);
    let own = pair(&mut app, "web", 1);
    let [others_public, _] = pair(&mut world.other(2), "web", 1);

    assert_eq!(app.find(keys()), [own[0], own[1], others_public]);
}

fn keys() -> Attributes {
    Attributes::new().with(A::TOKEN, true)
}

fn labeled(label: &str) -> Attributes {
    keys().with(A::LABEL, label.as_bytes())
}

/// Returns the public and the private key.
fn pair(client: &mut Client, label: &str, id: u8) -> [Handle; 2] {
    pair_with_id(client, label, &[id])
}

fn pair_with_id(client: &mut Client, label: &str, id: &[u8]) -> [Handle; 2] {
    let private = labeled(label).with(A::ID, id);
    let public = private.clone().with(A::EC_PARAMS, P256);
    let mechanism = Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN);

    let (public, private) =
        client.ask(Request::GeneratePair { mechanism, public, private }).unwrap().into_pair().unwrap();
    [public.handle, private.handle]
}
