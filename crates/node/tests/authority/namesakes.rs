//! What a search finds if two crypto users have chosen the same label or ID.

use strongroom_model::{AttributeType as A, Attributes, Handle, Mechanism, MechanismType, Profile, Value};
use strongroom_wire::Request;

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

/// Returns the public and the private key.
fn pair(client: &mut Client, label: &str, id: u8) -> [Handle; 2] {
    let private = keys().with(A::LABEL, label.as_bytes()).with(A::ID, Value::Bytes([id].into()));
    let public = private.clone().with(A::EC_PARAMS, P256);
    let mechanism = Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN);

    let (public, private) =
        client.ask(Request::GeneratePair { mechanism, public, private }).unwrap().into_pair().unwrap();
    [public.handle, private.handle]
}
