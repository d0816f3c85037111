//! Tests that misbehaving clients don't affect others.

mod common;

use std::io::Write;
use std::time::{Duration, Instant};

use strongroom_model::{AttributeType as A, Attributes, ObjectClass, limits};
use strongroom_testkit::wait_until;
use strongroom_wire::{Rejection, Request, Welcome, encode};

use common::{Client, LONG, TestHome, create};

/// The reply to a client's first message.
type Handshake = Result<Welcome, Rejection>;

#[test]
fn key_created_on_one_node_is_found_on_another() {
    let home = TestHome::new();
    let daemon = home.start();
    let mut first = Client::login(&home.socket(0), 1);
    let mut second = Client::login(&home.socket(1), 1);
    first.create_data("shared", true).unwrap();
    assert_eq!(second.find("shared"), 1);
    let status = &daemon.status().clusters[0];
    assert_eq!((status.objects, status.nodes[0].connections, status.nodes[1].connections), (1, 1, 1));
    assert_eq!(status.nodes[0].revision, status.nodes[1].revision);
}

#[test]
fn rejected_client_gets_the_reason() {
    let home = TestHome::new();
    let _daemon = home.start();
    let instance = strongroom_wire::InstanceId([9; 16]);
    let hello = strongroom_wire::Hello { protocol: 11, ..strongroom_wire::Hello::new(instance) };
    let mut frame = Vec::new();
    encode(&hello, &mut frame).unwrap();
    let mut stranger = Client::dial(&home.socket(0));
    stranger.stream.write_all(&frame).unwrap();
    let why = stranger.receive::<Handshake>().unwrap().expect("an answer").unwrap_err();
    assert!(why.message.contains("speaks protocol 11, but this node serves protocol 12"), "{why:?}");
    assert!(why.message.contains("upgrade the client's library"), "{why:?}");
    assert!(stranger.is_dropped());

    let _crowd: Vec<_> = (0..limits::MAX_CONNECTIONS).map(|_| Client::dial(&home.socket(1))).collect();
    let mut late = Client::dial(&home.socket(1));
    let why = late.receive::<Handshake>().unwrap().expect("an answer").unwrap_err();
    assert!(why.message.contains("4096 connections, the maximum"), "{why:?}");
    assert!(late.is_dropped());
}

#[test]
fn concurrent_clients_are_served() {
    const CLIENTS: usize = 300;
    let home = TestHome::new();
    let daemon = home.start();
    let mut clients: Vec<_> =
        (0..CLIENTS).map(|n| Client::connect(&home.socket((n % 2) as u16), (n % 250) as u8)).collect();
    assert!(clients.iter_mut().all(Client::is_served));
    let connections = || {
        let status = daemon.status();
        status.clusters[0].nodes.iter().map(|node| node.connections).sum::<u64>()
    };
    assert_eq!(connections(), CLIENTS as u64);
    drop(clients);
    wait_until("all are gone", LONG, || connections() == 0);
}

/// Short messages don't wait for the memory of long ones, nor users' long ones for those of unauthenticated
/// clients.
#[test]
fn partial_messages_before_login_use_bounded_memory() {
    const STRANGERS: u8 = 60;
    let home = TestHome::new();
    let daemon = home.spawn();
    create(&home.home, "default");
    let mut user = Client::login(&home.socket(0), 1);
    let before = memory(daemon.id());
    let mut message = u32::try_from(limits::MAX_FRAME).unwrap().to_le_bytes().to_vec();
    message.resize(10 << 20, 1);
    let send = &|number| {
        let mut stranger = Client::connect(&home.socket(1), number);
        stranger.stream.set_write_timeout(Some(Duration::from_secs(2))).unwrap();
        // The daemon doesn't read most of them completely.
        let _ = stranger.stream.write_all(&message);
        stranger
    };
    std::thread::scope(|scope| {
        let strangers: Vec<_> =
            (100..100 + STRANGERS).map(|number| scope.spawn(move || send(number))).collect();
        let strangers: Vec<_> = strangers.into_iter().map(|thread| thread.join().unwrap()).collect();
        // A growing buffer exists twice until the old one is wiped, so the memory needs a moment to settle.
        let taken = || memory(daemon.id()).saturating_sub(before);
        let end = Instant::now() + Duration::from_secs(1);
        while taken() >= 300 << 20 && Instant::now() < end {
            std::thread::sleep(Duration::from_millis(20));
        }
        assert!(taken() < 300 << 20, "{STRANGERS} strangers took {} MiB", taken() >> 20);

        let start = Instant::now();
        let template = Attributes::new()
            .with(A::CLASS, ObjectClass::Data.to_ck())
            .with(A::VALUE, vec![7; 200_000].as_slice());
        user.ask(Request::Create { template }).unwrap();
        assert!(user.is_served() && Client::connect(&home.socket(1), 9).is_served());
        assert!(start.elapsed() < Duration::from_secs(5), "{:?}", start.elapsed());
        drop(strangers);
    });
}

/// Returns the memory of a process, in bytes.
fn memory(pid: u32) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<usize>().unwrap() * 1024
}
