//! A client of a cluster's first node.

use strongroom_model::{AttributeType as A, Attributes, Blob, Error, Handle, KeyType, ObjectClass, Role};
use strongroom_node::Connection;
use strongroom_wire::{
    Attach, AttributeResult, Envelope, Hello, InstanceId, Login, Request, Response, Ticket,
};

use crate::Cluster;

const VALUE: [u8; 32] = [7; 32];

pub(super) struct Client(Connection);

impl Client {
    pub(super) fn new(cluster: &Cluster, process: u8) -> Self {
        Self(cluster.nodes()[0].connect(&Hello::new(InstanceId([process; 16]))).unwrap().0)
    }

    /// Connects, and logs in as `app`.
    pub(super) fn app(cluster: &Cluster, process: u8) -> (Self, Ticket) {
        let mut client = Self::new(cluster, process);
        let ticket = client.login(Role::CryptoUser, "app", "app-password").unwrap();
        (client, ticket)
    }

    pub(super) fn ask(&mut self, request: Request) -> Result<Response, Error> {
        self.0.handle(Envelope { attach: None, session: 1, extras: None, request }).result
    }

    pub(super) fn login(&mut self, role: Role, user: &str, password: &str) -> Result<Ticket, Error> {
        let login = Login { role, user: user.parse().ok(), password: Blob::from(password.as_bytes()) };
        let Response::Ticket(ticket) = self.ask(Request::Login(login))? else { panic!("no ticket") };
        Ok(ticket)
    }

    /// Returns whether the node accepts a ticket.
    pub(super) fn attach(&mut self, ticket: &Ticket) -> bool {
        let attach = Some(Attach::Ticket(ticket.clone()));
        !self.0.handle(Envelope { attach, session: 1, extras: None, request: Request::Info }).detached
    }

    /// Creates a key whose value can be read.
    pub(super) fn create(&mut self, token: bool, label: &[u8]) -> Handle {
        let template = Attributes::new()
            .with(A::CLASS, ObjectClass::SecretKey.to_ck())
            .with(A::KEY_TYPE, KeyType::Aes.to_ck())
            .with(A::TOKEN, token)
            .with(A::LABEL, label)
            .with(A::SENSITIVE, false)
            .with(A::EXTRACTABLE, true)
            .with(A::VALUE, &VALUE[..]);
        self.ask(Request::Create { template }).unwrap().objects().next().unwrap().handle
    }

    /// Checks that the node can decrypt a key's material.
    #[track_caller]
    pub(super) fn check(&mut self, handle: Handle) {
        let response = self.ask(Request::GetAttributes { handle, types: vec![A::VALUE] }).unwrap();
        let Response::Answers(found) = response else { panic!("{response:?}") };
        assert_eq!(found, [AttributeResult::Value(VALUE[..].into())]);
    }
}
