//! Ways to create objects of each class, and the keys that they need.

use strongroom_model::{
    AgreementKdf, AttributeType as A, Attributes, Blob, Handle, Hash, KeyType, Mechanism, MechanismType,
    ObjectClass, Params, ProfileSettings, ReturnCode, Value, ck,
};
use strongroom_node::rules::Origin;
use strongroom_wire::{AttributeResult, Request, Response};

use crate::common::{Client, P256, World, world_under};

/// A way to create an object of a class and type.
pub(crate) struct Way {
    pub(crate) origin: Origin,
    pub(crate) class: ObjectClass,
    pub(crate) key: Option<KeyType>,
    /// The attributes that the template needs at least.
    pub(crate) base: Attributes,
}

/// The keys that the ways need: a wrapping key, a wrapped key, and a base key for derivation.
pub(crate) struct Kit {
    pub(crate) world: World,
    pub(crate) app: Client,
    wrapping: Handle,
    wrapped_secret: Blob,
    wrapped_private: Option<Blob>,
    deriving: Handle,
    point: Blob,
}

impl Kit {
    pub(crate) fn new(profile_settings: ProfileSettings) -> Self {
        let world = world_under(profile_settings);
        let mut app = world.app(1);
        let set = |names: &[A]| names.iter().fold(Attributes::new(), |all, name| all.with(*name, true));
        let wrapping = app.aes(set(&[A::WRAP, A::UNWRAP]));
        let wrap = |app: &mut Client, key| app.bytes(Request::Wrap { mechanism: kwp(), wrapping, key });
        let secret = app.aes(set(&[A::EXTRACTABLE]));
        let wrapped_secret = wrap(&mut app, secret);
        let (public, deriving) = app.pair(
            Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN),
            Attributes::new().with(A::EC_PARAMS, P256),
            set(&[A::EXTRACTABLE, A::DERIVE]),
        );
        let wrapped_private =
            app.ask(Request::Wrap { mechanism: kwp(), wrapping, key: deriving }).ok().map(|response| {
                match response {
                    Response::Bytes(bytes) => bytes,
                    other => panic!("{other:?}"),
                }
            });
        let AttributeResult::Value(Value::Bytes(point)) = app.attribute(public, A::EC_POINT) else {
            panic!("no point")
        };
        Self { world, app, wrapping, wrapped_secret, wrapped_private, deriving, point }
    }

    /// Returns the request that creates an object from a template in this way, or `None` if the kit has no key for it.
    pub(crate) fn request(&self, way: &Way, template: Attributes) -> Option<Request> {
        Some(match (way.origin, way.class) {
            (Origin::Create, _) => Request::Create { template },
            (Origin::Generate, ObjectClass::SecretKey) => {
                let kind = match way.key {
                    Some(KeyType::Aes) => MechanismType::AES_KEY_GEN,
                    _ => MechanismType::GENERIC_SECRET_KEY_GEN,
                };
                Request::GenerateKey { mechanism: Mechanism::plain(kind), template }
            }
            (Origin::Generate, class) => {
                let curve = Attributes::new().with(A::EC_PARAMS, P256);
                let (public, private) = if class == ObjectClass::PublicKey {
                    (template, Attributes::new())
                } else {
                    (curve, template)
                };
                Request::GeneratePair {
                    mechanism: Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN),
                    public,
                    private,
                }
            }
            (Origin::Unwrap, class) => {
                let wrapped = match class {
                    ObjectClass::PrivateKey => self.wrapped_private.clone()?,
                    _ => self.wrapped_secret.clone(),
                };
                Request::Unwrap { mechanism: kwp(), unwrapping: self.wrapping, wrapped, template }
            }
            (Origin::Derive, _) => {
                let params = Params::Ecdh {
                    kdf: Some(AgreementKdf::X963(Hash::Sha256)),
                    shared: Blob::new(),
                    public: self.point.clone(),
                };
                let mechanism = Mechanism { kind: MechanismType::ECDH1_DERIVE, params };
                Request::Derive { mechanism, base: self.deriving, template }
            }
        })
    }

    pub(crate) fn make(&mut self, way: &Way, template: Attributes) -> Result<Handle, ReturnCode> {
        let request = self.request(way, template).expect("a way that the kit knows");
        match self.app.ask(request) {
            Ok(Response::Object(info)) => Ok(info.handle),
            Ok(Response::Pair { public, private }) => {
                Ok(if way.class == ObjectClass::PublicKey { public.handle } else { private.handle })
            }
            Ok(other) => panic!("{other:?}"),
            Err(error) => Err(error.code),
        }
    }
}

fn kwp() -> Mechanism {
    Mechanism::plain(MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD)
}

pub(crate) fn ways() -> Vec<Way> {
    let key = |class: ObjectClass, key: KeyType| {
        Attributes::new().with(A::CLASS, class.to_ck()).with(A::KEY_TYPE, key.to_ck())
    };
    let (secret, private, public) = (ObjectClass::SecretKey, ObjectClass::PrivateKey, ObjectClass::PublicKey);
    let (aes, generic, ec) = (KeyType::Aes, KeyType::GenericSecret, KeyType::Ec);
    let way = |origin, class, key, base| Way { origin, class, key, base };
    let of = |class: ObjectClass| Attributes::new().with(A::CLASS, class.to_ck());
    let certificate = of(ObjectClass::Certificate)
        .with(A::CERTIFICATE_TYPE, ck::CKC_X_509)
        .with(A::SUBJECT, &[0x30, 0][..])
        .with(A::VALUE, &[0x30, 0][..]);
    let trust = of(ObjectClass::Trust).with(A::ISSUER, &[0x30, 0][..]).with(A::SERIAL_NUMBER, &[2, 1, 1][..]);
    let group = key(ObjectClass::DomainParameters, KeyType::Dh)
        .with(A::PRIME, &[0xff; 128][..])
        .with(A::BASE, &[2][..]);
    // The base point of P-256 belongs to the private key 1.
    let one = [&[0; 31][..], &[1]].concat();
    let mut ways = vec![
        way(Origin::Create, ObjectClass::Data, None, of(ObjectClass::Data)),
        way(Origin::Create, ObjectClass::Certificate, None, certificate),
        way(Origin::Create, ObjectClass::Trust, None, trust),
        way(Origin::Create, ObjectClass::DomainParameters, Some(KeyType::Dh), group),
        way(Origin::Create, secret, Some(aes), key(secret, aes).with(A::VALUE, &[7; 32][..])),
        way(Origin::Create, secret, Some(generic), key(secret, generic).with(A::VALUE, &[7; 20][..])),
        way(Origin::Create, private, Some(ec), key(private, ec).with(A::EC_PARAMS, P256).with(A::VALUE, one)),
        way(Origin::Generate, public, Some(ec), Attributes::new().with(A::EC_PARAMS, P256)),
        way(Origin::Generate, private, Some(ec), Attributes::new()),
        way(Origin::Unwrap, private, Some(ec), key(private, ec)),
    ];
    for kind in [aes, generic] {
        let long = |base: Attributes| base.with(A::VALUE_LEN, 32);
        ways.push(way(Origin::Generate, secret, Some(kind), long(Attributes::new())));
        ways.push(way(Origin::Unwrap, secret, Some(kind), key(secret, kind)));
        ways.push(way(Origin::Derive, secret, Some(kind), long(key(secret, kind))));
    }
    ways
}
