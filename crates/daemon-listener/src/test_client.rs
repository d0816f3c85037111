//! A client for tests that sends requests to a node's socket.

use std::io::Write;
use std::path::Path;

use strongroom_wire::{
    Envelope, Frames, Hello, InstanceId, Numbered, Reply, Request, Stream, decode, encode,
};

pub(crate) struct Client(pub(crate) Stream, pub(crate) Frames);

impl Client {
    pub(crate) fn connect(path: &Path) -> Self {
        let mut client = Self(Stream::connect(path).unwrap(), Frames::new());
        let mut frame = Vec::new();
        encode(&Hello::new(InstanceId([1; 16])), &mut frame).unwrap();
        client.0.write_all(&frame).unwrap();
        assert!(client.1.next(&mut client.0, usize::MAX).unwrap().is_some());
        client.1.wipe();
        client
    }

    pub(crate) fn ask(&mut self, request: Request) -> Option<Reply> {
        let mut frame = Vec::new();
        let envelope = Envelope { attach: None, session: 1, extras: None, request };
        encode(&Numbered::new(9, envelope), &mut frame).unwrap();
        self.0.write_all(&frame).unwrap();
        let reply = self.1.next(&mut self.0, usize::MAX).unwrap();
        let reply = reply.map(|body| decode::<Numbered<Reply>>(body).unwrap());
        self.1.wipe();
        reply.map(|reply| {
            assert_eq!(reply.number(), 9);
            reply.message
        })
    }
}
