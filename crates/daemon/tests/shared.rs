//! Tests of clients that use shared memory, and of those that misuse it.

mod common;

use std::fs::File;
use std::io::{self, Read, Write};
use std::time::Duration;

use strongroom_model::{Blob, Role};
use strongroom_testkit::wait_until;
use strongroom_wire::{
    CAPACITY, Envelope, Frames, Login, Numbered, PROTOCOL, Reply, Request, Response, SharedMemoryChannel,
    Stream, decode, decode_welcome, encode,
};

use common::{Client, LONG, PASSWORD, TestHome, hello_with};

/// A client that is connected by its socket.
struct Sharing {
    socket: Stream,
    memory_channel: SharedMemoryChannel,
}

impl Sharing {
    fn connect(home: &TestHome, instance: u8) -> Self {
        let (mut socket, memory) = offered(home, instance);
        socket.write_all(&[1]).unwrap();
        let memory_channel = SharedMemoryChannel::open(memory.expect("the daemon offers memory")).unwrap();
        Self { socket, memory_channel }
    }

    fn post(&mut self, requests: &[Request]) -> io::Result<()> {
        self.post_bytes(&frames_of(requests))
    }

    fn post_bytes(&mut self, parcel: &[u8]) -> io::Result<()> {
        self.memory_channel.write_all(|| Some(&self.socket), parcel)
    }

    /// Returns the results of the next requests.
    fn results(&mut self, count: usize) -> io::Result<Vec<strongroom_model::Result<Response>>> {
        let mut frames = Frames::new();
        (0..count)
            .map(|_| {
                let body =
                    frames.next(&mut Answers(self), usize::MAX)?.ok_or(io::ErrorKind::UnexpectedEof)?;
                let reply = decode::<Numbered<Reply>>(body)?;
                frames.wipe();
                Ok(reply.message.result)
            })
            .collect()
    }

    /// Returns the lengths of the next answers.
    fn lens(&mut self, count: usize) -> io::Result<Vec<usize>> {
        let len = |result| match result {
            Ok(Response::Bytes(bytes)) => bytes.len(),
            other => panic!("{other:?}"),
        };
        Ok(self.results(count)?.into_iter().map(len).collect())
    }

    fn ask(&mut self, request: Request) -> strongroom_model::Result<Response> {
        self.post(&[request]).unwrap();
        self.results(1).unwrap().remove(0)
    }

    fn is_served(&mut self) -> bool {
        self.post(&[Request::Random { len: 8 }]).is_ok() && self.lens(1).is_ok_and(|lens| lens == [8])
    }
}

fn frames_of(requests: &[Request]) -> Vec<u8> {
    let mut frames = Vec::new();
    for (number, request) in (1..).zip(requests) {
        let envelope = Envelope { attach: None, session: 1, extras: None, request: request.clone() };
        encode(&Numbered::new(number, envelope), &mut frames).unwrap();
    }
    frames
}

struct Answers<'a>(&'a mut Sharing);

impl Read for Answers<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Sharing { socket, memory_channel } = &mut *self.0;
        loop {
            if let Some(read) = memory_channel.try_read(|| Some(&*socket), buffer)? {
                return Ok(read);
            }
            memory_channel.wait(|| Some(&*socket), Some(LONG))?;
        }
    }
}

/// Connects a client, and returns it with the offered shared memory.
fn offered(home: &TestHome, instance: u8) -> (Stream, Option<File>) {
    let mut socket = Stream::connect(&home.socket(0)).unwrap();
    socket.set_read_timeout(Some(LONG)).unwrap();
    socket.write_all(&hello_with(instance, true)).unwrap();
    let mut bytes = vec![0; 64 * 1024];
    let (len, memory) = socket.receive_with(&mut bytes).unwrap();
    let mut frames = Frames::new();
    let body = frames.next(&mut &bytes[..len], usize::MAX).unwrap().unwrap();
    let (welcome, _) = decode_welcome(PROTOCOL, body).unwrap().unwrap();
    assert_eq!(welcome.memory_channel, memory.is_some());
    (socket, memory)
}

#[test]
fn small_requests_use_shared_memory_and_large_ones_the_socket() {
    let home = TestHome::new();
    let _daemon = home.start();
    let mut client = Sharing::connect(&home, 1);
    for pause in [0, 1, 5, 20] {
        let lens: Vec<usize> = (1..17).collect();
        let requests: Vec<_> = lens.iter().map(|len| Request::Random { len: *len as u32 }).collect();
        client.post(&requests).unwrap();
        assert_eq!(client.lens(16).unwrap(), lens);
        std::thread::sleep(Duration::from_millis(pause));
    }
    let large = CAPACITY + 1;
    client.post(&[Request::Random { len: large as u32 }]).unwrap();
    assert_eq!(client.lens(1).unwrap(), [large]);
    assert!(client.is_served());
}

#[test]
fn client_without_shared_memory_uses_socket() {
    let home = TestHome::new();
    let _daemon = home.start();
    let (mut socket, memory) = offered(&home, 1);
    assert!(memory.is_some());
    socket.write_all(&[0]).unwrap();
    let mut client = Client::introduced(socket);
    assert!(client.is_served());
    assert!(Client::connect(&home.socket(0), 2).is_served(), "who doesn't ask is offered none");
}

#[test]
fn garbage_in_shared_memory_closes_only_its_connection() {
    let home = TestHome::new();
    let daemon = home.start();
    let mut good = Sharing::connect(&home, 1);
    let oversize = |len: usize| u32::try_from(len).unwrap().to_le_bytes().to_vec();
    for parcel in [
        oversize(strongroom_model::limits::MAX_FRAME + 1),
        [oversize(64), vec![0xff; 64]].concat(),
        oversize(0),
    ] {
        let mut bad = Sharing::connect(&home, 2);
        bad.post_bytes(&parcel).unwrap();
        assert_eq!(bad.lens(1).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        assert!(good.is_served());
    }
    // The control words have random content, too.
    for seed in 0..40u8 {
        let (mut socket, memory) = offered(&home, 3);
        socket.write_all(&[1]).unwrap();
        let memory = memory.unwrap();
        let scribble: Vec<u8> =
            (0..160u8).map(|at| at.wrapping_mul(31).wrapping_add(seed).wrapping_mul(seed | 1)).collect();
        std::os::unix::fs::FileExt::write_all_at(&memory, &scribble, 0).unwrap();
        std::os::unix::fs::FileExt::write_all_at(&memory, &scribble, 256 + CAPACITY as u64).unwrap();
        SharedMemoryChannel::open(memory).unwrap().wake_peer_after_close();
        assert!(good.is_served());
    }
    wait_until("the bad ones are gone", LONG, || daemon.status().clusters[0].nodes[0].connections == 1);
    assert!(good.is_served());
}

#[test]
fn data_area_requires_login() {
    let home = TestHome::new();
    let _daemon = home.start();
    let update = |len| Request::Update { stream: 1, data: Blob::zeroed(len) };
    for without_place in [Request::Random { len: 8 }, update(1)] {
        let mut client = Sharing::connect(&home, 1);
        client.ask(update(20_000)).unwrap_err();
        assert_eq!(client.memory_channel.max_payload_len(), 0);
        let login = Login { role: Role::CryptoUser, user: None, password: Blob::from(PASSWORD) };
        client.ask(Request::Login(login)).unwrap();
        client.ask(update(20_000)).unwrap_err();
        assert!((20_000..30_000).contains(&client.memory_channel.max_payload_len()));
        let frame = frames_of(&[without_place]);
        client.memory_channel.write_with_data(|| Some(&client.socket), &frame, b"data").unwrap();
        assert_eq!(client.results(1).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }
    assert!(Sharing::connect(&home, 2).is_served());
}

#[test]
fn when_the_daemon_ends_a_client_knows_whether_its_request_was_begun() {
    let home = TestHome::new();
    let daemon = home.start();
    let mut clients: Vec<_> = (1..9).map(|instance| Sharing::connect(&home, instance)).collect();
    std::thread::scope(|scope| {
        let busy: Vec<_> = clients
            .iter_mut()
            .map(|client| {
                scope.spawn(|| {
                    loop {
                        if client.post(&[Request::Random { len: 8 }]).is_err() {
                            return client.memory_channel.was_taken();
                        }
                        match client.lens(1) {
                            Ok(lens) => assert_eq!(lens, [8]),
                            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {
                                return client.memory_channel.was_taken();
                            }
                            Err(error) => panic!("a request was begun and not answered: {error}"),
                        }
                    }
                })
            })
            .collect();
        std::thread::sleep(Duration::from_millis(200));
        drop(daemon);
        for client in busy {
            assert!(!client.join().unwrap(), "the last request was begun");
        }
    });
}
