//! Crypto users who approve: `ann`, `ben`, `cyd` and `dan`, each with a registered RSA key.

use std::sync::{Arc, OnceLock};

use strongroom_crypto::{Input, Key};
use strongroom_model::{
    AttributeType, Attributes, Blob, Handle, Hash, KeyAcl, Mechanism, MechanismType, Profile,
    ProfileSettings, Role, Service,
};
use strongroom_node::state::{Record, RecordKey, Revision};
use strongroom_wire::{Approval, Extras, Request, Response, Signature};

use super::{Client, World, user, world_under_with};

pub(crate) const NAMES: [&str; 4] = ["ann", "ben", "cyd", "dan"];
pub(crate) const PASSWORD: &str = "people-password";

struct Pair {
    key: Key,
    spki: Blob,
}

/// One RSA key for each name, shared by all tests, because generating them is slow.
fn pairs() -> &'static [Pair; 4] {
    static PAIRS: OnceLock<[Pair; 4]> = OnceLock::new();
    PAIRS.get_or_init(|| {
        NAMES.map(|_| {
            let mechanism = Mechanism::plain(MechanismType::RSA_PKCS_KEY_PAIR_GEN);
            let public = Attributes::new().with(AttributeType::MODULUS_BITS, 2048);
            let pair = strongroom_crypto::generate_pair(&mechanism, &public).unwrap();
            Pair { spki: Blob::from(pair.public_key.public_key_info().unwrap()), key: pair.key }
        })
    })
}

fn number(name: &str) -> usize {
    NAMES.iter().position(|other| *other == name).unwrap()
}

/// The usual world with these users.
pub(crate) fn world_of_people(profile: Profile) -> World {
    world_of_people_under(ProfileSettings::of(profile))
}

pub(crate) fn world_of_people_under(profile_settings: ProfileSettings) -> World {
    let people = NAMES.iter().zip(pairs()).map(|(name, pair)| -> (RecordKey, Revision, Record) {
        let mut user = user(PASSWORD);
        user.public_key = Some(pair.spki.clone());
        (RecordKey::User(Role::CryptoUser, name.parse().unwrap()), 1, Record::User(Arc::new(user)))
    });
    world_under_with(profile_settings, people.collect())
}

impl World {
    /// One of these users, in a process of its own.
    pub(crate) fn person(&self, name: &str) -> Client {
        let mut client = self.client(200 + u8::try_from(number(name)).unwrap());
        client.login(Role::CryptoUser, Some(name), PASSWORD).unwrap();
        client
    }
}

/// The users that a key is shared with, and its quorum values for management and for use.
pub(crate) fn terms(share_with: &[&str], manage_quorum: u8, use_quorum: u8) -> Extras {
    let share_with = share_with.iter().map(|name| name.parse().unwrap()).collect();
    Extras { acl: KeyAcl { share_with, manage_quorum, use_quorum }, ..Extras::default() }
}

impl Client {
    /// A quorum token for a key, unsigned.
    pub(crate) fn key_token(&mut self, service: Service, key: Handle) -> Blob {
        match self.ask(Request::QuorumToken { service, key: Some(key) }) {
            Ok(Response::Bytes(data)) => data,
            other => panic!("{other:?}"),
        }
    }

    /// A quorum token for a key, approved by these users.
    pub(crate) fn approved_for(&mut self, service: Service, key: Handle, by: &[&str]) -> Extras {
        let data = self.key_token(service, key);
        Extras { approvals: vec![approval(data, by)], ..Extras::default() }
    }
}

/// These users' approval of a token.
pub(crate) fn approval(data: Blob, by: &[&str]) -> Approval {
    let token = strongroom_crypto::digest::digest(Hash::Sha256, &[&data]);
    let signatures = by.iter().map(|name| {
        let mechanism = Mechanism::plain(MechanismType::SHA256_RSA_PKCS);
        let signature =
            strongroom_crypto::sign(&pairs()[number(name)].key, &mechanism, Input::Digest(&token)).unwrap();
        Signature { user: name.parse().unwrap(), role: None, signature }
    });
    Approval { signatures: signatures.collect(), data }
}
