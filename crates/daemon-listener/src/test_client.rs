//! A minimal client for tests, which sends requests to a node's socket.
//!
//! The tests of `strongroom-daemon` include this file by its path.

use std::io::Write;
use std::path::Path;

use strongroom_wire::{
    Envelope, Frames, Hello, InstanceId, Numbered, Reply, Request, Stream, decode, encode,
};

/// A connection to a node: the socket, and the buffer for the frames that the node sends.
pub(crate) struct Client(pub(crate) Stream, pub(crate) Frames);

impl Client {
    /// Connects to the socket at `path`, sends a `Hello`, and discards the node's `Welcome`.
    pub(crate) fn connect(path: &Path) -> Self {
        let mut client = Self(Stream::connect(path).unwrap(), Frames::new());

        let mut frame = Vec::new();
        encode(&Hello::new(InstanceId([1; 16])), &mut frame).unwrap();
        client.0.write_all(&frame).unwrap();

        assert!(client.1.next(&mut client.0, usize::MAX).unwrap().is_some());
        client.1.wipe();
        client
    }

    /// Sends a request and returns the reply, or `None` if the node closes the connection instead.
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
