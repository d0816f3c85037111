//! Clients that die in the middle.

use std::process::Stdio;
use std::thread;
use std::time::Duration;

use rustix::process::Signal;
use strongroom_model::{Attributes, Blob, Role};
use strongroom_testkit::{Background, Cluster, wait_until};
use strongroom_tests::process::{descriptors, threads};
use strongroom_tests::programs::{build, prepare};
use strongroom_tests::raw::Raw;
use strongroom_tests::{alone, alone_as_root};
use strongroom_wire::{Envelope, Login, Numbered, Request, Response};

use crate::hostile::wire::{BYSTANDERS, Stranger, beside_others, frame};

#[test]
fn killed_client_leaks_nothing() {
    alone_as_root(|| {
        let cluster = Cluster::builder().secure_password_hashes().start();
        let raw = Raw::start(&cluster);
        let program = build("exit", cluster.folder());
        let daemon = cluster.daemon_pid();
        beside_others(&raw, &cluster, || {
            let before = (descriptors(daemon), threads(daemon));

            // The daemon still hashes each dead client's password. On a busy machine, a queue of all 80 would
            // look like a leak.
            for batch in 0..8u64 {
                for round in batch * 5..(batch + 1) * 5 {
                    let mut command = prepare(&cluster, &program, "busy");
                    let clients: Vec<_> =
                        (0..2).map(|_| Background::start(command.stdout(Stdio::null()))).collect();
                    thread::sleep(Duration::from_millis(20 + round % 10 * 7));
                    for client in &clients {
                        client.signal(Signal::KILL);
                    }
                }

                wait_until("what the dead held is released", Duration::from_secs(10), || {
                    descriptors(daemon) <= before.0 + BYSTANDERS && threads(daemon) <= before.1 + 4
                });
            }
        });
    });
}

#[test]
fn session_objects_end_with_client_not_connection() {
    alone(|| {
        let cluster = Cluster::builder().secure_password_hashes().start();
        let socket = cluster.sockets()[0];
        let login = || {
            let (user, password) = cluster.pin().split_once(':').expect("a PIN");
            let (user, password) = (user.parse().ok(), Blob::from(password.as_bytes()));
            Request::Login(Login { role: Role::CryptoUser, user, password })
        };
        let instance = [3; 16];
        let count = |stranger: &mut Stranger| {
            let everything = Request::Find { template: Attributes::new(), after: None, limit: 100 };
            match stranger.ask(None, everything).expect("a search") {
                Response::Found(found) => found.objects.len(),
                other => panic!("{other:?}"),
            }
        };
        let mut one = Stranger::welcomed(socket, instance).expect("a connection");
        let mut other = Stranger::welcomed(socket, instance).expect("a connection");
        one.ask(None, login()).expect("a login");
        let template = Attributes::new()
            .with(strongroom_model::AttributeType::CLASS, cryptoki_sys::CKO_DATA)
            .with(strongroom_model::AttributeType::PRIVATE, false)
            .with(strongroom_model::AttributeType::VALUE, Blob::from(*b"data"));
        one.ask(None, Request::Create { template }).expect("a session object");
        assert_eq!(count(&mut one), 1);
        assert_eq!(count(&mut other), 1);
        // It breaks off in the middle of a message.
        one.send(&frame(&login())[..10]);
        drop(one);
        wait_until("one connection is left", Duration::from_secs(10), || cluster.node(0).connections == 1);
        assert_eq!(count(&mut other), 1);
        // The last one ends in the middle of a call.
        let request = Request::Random { len: 1024 * 1024 };
        other.send(&frame(&Numbered::new(1, Envelope { attach: None, session: 1, extras: None, request })));
        drop(other);
        wait_until("the connections are gone", Duration::from_secs(10), || cluster.node(0).connections == 0);
        let mut late = Stranger::welcomed(socket, instance).expect("a connection");
        assert_eq!(count(&mut late), 0);
    });
}
