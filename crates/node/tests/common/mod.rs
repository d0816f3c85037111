//! A cluster of one node, in memory.
#![allow(dead_code, reason = "each test file uses its part")]

pub(crate) mod people;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use strongroom_crypto::password::HashCost;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::{
    AttributeType, Attributes, Blob, Handle, Mechanism, MechanismType, NodeId, ObjectInfo, Profile,
    ProfileSettings, Result, ReturnCode, Role,
};
use strongroom_node::state::*;
use strongroom_node::{Clock, Connection, Node, NodeParts};
use strongroom_wire::*;

pub(crate) struct FakeCluster {
    state: Mutex<Replica>,
    node: OnceLock<Arc<Node>>,
    handles: AtomicU64,
    /// The number of nodes that have each change.
    pub(crate) connected_count: AtomicUsize,
    /// Whether the node is disconnected.
    pub(crate) disconnected: AtomicBool,
}

impl ClusterHandle for FakeCluster {
    fn commit(&self, change: Change) -> std::result::Result<Revision, CommitError> {
        if !self.is_connected() {
            return Err(CommitError::Failed(ReturnCode::DEVICE_ERROR.into()));
        }
        let mut state = self.state.lock();
        if !state.permits(&change) {
            return Err(CommitError::Conflict);
        }
        let writes = change.writes.into_iter().map(|write| (write.key, write.record)).collect();
        let committed = Committed { revision: state.revision() + 1, writes };
        state.apply(&committed);
        if let Some(node) = self.node.get() {
            node.apply(&committed);
        }
        Ok(committed.revision)
    }

    fn fresh_handle(&self) -> Result<Handle> {
        Ok(Handle(self.handles.fetch_add(1, Ordering::Relaxed)))
    }

    fn members(&self) -> (Vec<Member>, u64) {
        (vec![Member { node: NodeId(0), socket: String::new(), address: None }], 1)
    }

    fn epoch(&self) -> u64 {
        1
    }

    fn connected_count(&self) -> usize {
        self.connected_count.load(Ordering::Relaxed)
    }

    fn is_connected(&self) -> bool {
        !self.disconnected.load(Ordering::Relaxed)
    }

    fn replicate_user(&self, _: Role, _: &strongroom_model::UserName) -> Result<()> {
        Ok(())
    }
}

#[derive(Default)]
pub(crate) struct Time(pub(crate) AtomicU64);

impl Clock for Time {
    fn now(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

pub(crate) struct World {
    pub(crate) node: Arc<Node>,
    pub(crate) fake_cluster: Arc<FakeCluster>,
    pub(crate) time: Arc<Time>,
    masking: Arc<MaskingKeys>,
}

pub(crate) const OFFICER: &str = "officer-password";
pub(crate) const APP: &str = "app-password";
pub(crate) const OTHER: &str = "other-password";

/// A user with a password.
pub(crate) fn user(password: &'static str) -> User {
    user_at(HashCost::Fast, password)
}

/// A user whose hash has this cost. Secure hashes are slow, so the tests of a program share them.
pub(crate) fn user_at(cost: HashCost, password: &'static str) -> User {
    static HASHED: Mutex<BTreeMap<(bool, &str), User>> = Mutex::new(BTreeMap::new());
    let hash = || User::with_password(password.as_bytes(), cost).unwrap();
    HASHED.lock().entry((cost == HashCost::Secure, password)).or_insert_with(hash).clone()
}

/// A cluster with the officer `admin` and the crypto users `app` (the default one) and `other`.
pub(crate) fn world(profile: Profile) -> World {
    world_of(profile, Vec::new())
}

/// As [`world`], with these profile settings.
pub(crate) fn world_under(profile_settings: ProfileSettings) -> World {
    made(profile_settings, Vec::new())
}

/// As [`world_under`], with further records.
pub(crate) fn world_under_with(
    profile_settings: ProfileSettings,
    more: Vec<(RecordKey, Revision, Record)>,
) -> World {
    made(profile_settings, more)
}

/// As [`world`], with further records.
pub(crate) fn world_of(profile: Profile, more: Vec<(RecordKey, Revision, Record)>) -> World {
    made(ProfileSettings::of(profile), more)
}

fn made(profile_settings: ProfileSettings, more: Vec<(RecordKey, Revision, Record)>) -> World {
    let user = |password| Record::User(Arc::new(user(password)));
    let policy = Policy {
        label: "test".into(),
        profile: profile_settings.profile,
        cloudhsm_options: profile_settings.cloudhsm_options,
        default_user: Some("app".parse().unwrap()),
        quorum: Default::default(),
        password_reset: None,
    };
    let mut records = vec![
        (RecordKey::Policy, 1, Record::Policy(Arc::new(policy))),
        (RecordKey::User(Role::Admin, "admin".parse().unwrap()), 1, user(OFFICER)),
        (RecordKey::User(Role::CryptoUser, "app".parse().unwrap()), 1, user(APP)),
        (RecordKey::User(Role::CryptoUser, "other".parse().unwrap()), 1, user(OTHER)),
    ];
    records.extend(more);
    start(records)
}

/// A cluster without users.
pub(crate) fn empty_world() -> World {
    start(Vec::new())
}

fn start(records: Vec<(RecordKey, Revision, Record)>) -> World {
    start_under(Arc::new(MaskingKeys::new(SealingKey::generate())), SERIAL, records)
}

/// The serial number of clusters that aren't clones.
pub(crate) const SERIAL: &str = "0123456789abcdef";

fn start_under(
    masking: Arc<MaskingKeys>,
    serial: &str,
    records: Vec<(RecordKey, Revision, Record)>,
) -> World {
    let fake_cluster = Arc::new(FakeCluster {
        state: Mutex::new(Replica::load(1, records.clone())),
        node: OnceLock::new(),
        handles: AtomicU64::new(1),
        connected_count: AtomicUsize::new(2),
        disconnected: AtomicBool::new(false),
    });
    let time = Arc::new(Time(AtomicU64::new(1_000_000)));
    let node = Node::new(NodeParts {
        id: NodeId(0),
        boot: 1,
        cluster: "test".into(),
        serial: serial.into(),
        cluster_handle: Arc::clone(&fake_cluster) as Arc<dyn ClusterHandle>,
        clock: Arc::clone(&time) as Arc<dyn Clock>,
        hash_cost: HashCost::Fast,
        masking: Arc::clone(&masking),
        replica: Replica::load(1, records),
    });
    assert!(fake_cluster.node.set(Arc::clone(&node)).is_ok());
    World { node, fake_cluster, time, masking }
}

pub(crate) struct Client {
    pub(crate) connection: Connection,
    pub(crate) hello: Hello,
}

impl World {
    /// A cluster that was made from a backup of this one, as it is now.
    pub(crate) fn cloned(&self, serial: &str) -> World {
        let records = self.node.read(|state| state.records().collect());
        start_under(Arc::clone(&self.masking), serial, records)
    }

    pub(crate) fn client(&self, instance: u8) -> Client {
        self.forked(instance, instance)
    }

    pub(crate) fn forked(&self, instance: u8, process_group: u8) -> Client {
        let hello = Hello {
            process_group: InstanceId([process_group; 16]),
            ..Hello::new(InstanceId([instance; 16]))
        };
        Client { connection: self.node.connect(&hello).unwrap().0, hello }
    }

    pub(crate) fn app(&self, instance: u8) -> Client {
        let mut client = self.client(instance);
        client.login(Role::CryptoUser, Some("app"), APP).unwrap();
        client
    }

    pub(crate) fn other(&self, instance: u8) -> Client {
        let mut client = self.client(instance);
        client.login(Role::CryptoUser, Some("other"), OTHER).unwrap();
        client
    }

    pub(crate) fn officer(&self, instance: u8) -> Client {
        let mut client = self.client(instance);
        client.login(Role::Admin, Some("admin"), OFFICER).unwrap();
        client
    }
}

impl Client {
    pub(crate) fn ask(&mut self, request: Request) -> Result<Response> {
        self.reply(request).result
    }

    pub(crate) fn reply(&mut self, request: Request) -> Reply {
        self.connection.handle(Envelope { attach: None, session: 1, extras: None, request })
    }

    pub(crate) fn ask_with(&mut self, extras: Extras, request: Request) -> Result<Response> {
        let extras = Some(Box::new(extras));
        self.connection.handle(Envelope { attach: None, session: 1, extras, request }).result
    }

    pub(crate) fn code(&mut self, request: Request) -> ReturnCode {
        self.ask(request).err().map_or(ReturnCode::OK, |error| error.code)
    }

    pub(crate) fn login(&mut self, role: Role, user: Option<&str>, password: &str) -> Result<Ticket> {
        let user = user.map(|name| name.parse().unwrap());
        match self.ask(Request::Login(Login { role, user, password: Blob::from(password.as_bytes()) }))? {
            Response::Ticket(ticket) => Ok(ticket),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn object(&mut self, request: Request) -> ObjectInfo {
        match self.ask(request) {
            Ok(Response::Object(info)) => info,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn bytes(&mut self, request: Request) -> Blob {
        match self.ask(request) {
            Ok(Response::Bytes(bytes)) => bytes,
            other => panic!("{other:?}"),
        }
    }

    /// Begins a multi-part operation, and returns its number.
    pub(crate) fn open(&mut self, kind: StreamKind, operation: Operation) -> Result<u64> {
        match self.ask(Request::Open { kind, operation })? {
            Response::Streaming { stream, .. } => Ok(stream),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn pair(
        &mut self,
        mechanism: Mechanism,
        public: Attributes,
        private: Attributes,
    ) -> (Handle, Handle) {
        match self.ask(Request::GeneratePair { mechanism, public, private }) {
            Ok(Response::Pair { public, private }) => (public.handle, private.handle),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn find(&mut self, template: Attributes) -> Vec<Handle> {
        match self.ask(Request::Find { template, after: None, limit: 1000 }) {
            Ok(Response::Found(found)) => found.objects.iter().map(|info| info.handle).collect(),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn attribute(&mut self, handle: Handle, attribute: AttributeType) -> AttributeResult {
        match self.ask(Request::GetAttributes { handle, types: vec![attribute] }) {
            Ok(Response::Answers(mut answers)) => answers.pop().unwrap(),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn aes(&mut self, template: Attributes) -> Handle {
        let template = template.with(AttributeType::VALUE_LEN, 32);
        self.object(Request::GenerateKey {
            mechanism: Mechanism::plain(MechanismType::AES_KEY_GEN),
            template,
        })
        .handle
    }

    pub(crate) fn p256(&mut self, token: bool) -> (Handle, Handle) {
        self.pair(
            Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN),
            Attributes::new().with(AttributeType::EC_PARAMS, P256).with(AttributeType::TOKEN, token),
            Attributes::new().with(AttributeType::TOKEN, token),
        )
    }
}

/// The OID of P-256, in DER.
pub(crate) const P256: &[u8] = &[6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7];

pub(crate) fn operation(kind: MechanismType, key: Handle, data: &[u8]) -> Operation {
    Operation { key, mechanism: Mechanism::plain(kind), data: Blob::from(data) }
}
