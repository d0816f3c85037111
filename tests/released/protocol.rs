//! Protocol 13, which every version serves, and its additions. `README.md` describes the recordings.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use strongroom_model::*;
use strongroom_testkit::Cluster;
use strongroom_wire::*;

const MESSAGES: &str = include_str!("protocol-13/messages.txt");
const ADDITIONS: &str = concat!(
    include_str!("protocol-14/messages.txt"),
    include_str!("protocol-15/messages.txt"),
    include_str!("protocol-16/messages.txt"),
    include_str!("protocol-17/messages.txt"),
    include_str!("protocol-18/messages.txt")
);
const CONVERSATION: &str = include_str!("protocol-13/conversation.txt");

#[test]
fn recorded_messages_keep_their_bytes_and_meaning() {
    for [name, bytes, meaning] in rows(MESSAGES).chain(rows(ADDITIONS)) {
        macro_rules! check_as {
            ($($type:ident)*) => {
                match name {
                    $(stringify!($type) => check::<$type>(bytes, meaning),)*
                    _ => panic!("there is no type {name}"),
                }
            };
        }
        check_as! {
            Hello Welcome Rejection Envelope Reply Error Value Availability Profile HsmType Mode Attach Role
            Library EarlierLogin Request Readiness Response Params StreamKind CallQuery Argument ChallengeKind
            Service MtlsEnforcement ObjectClass KeyType AttributeResult CallVerdict Hash AgreementKdf Prf
            KbkdfField Salt Tls Ike Hedge TemplateValue
        }
    }
}

#[test]
fn conversation_has_every_kind_of_request_and_response() {
    let mut spoken = BTreeSet::new();
    for [_, _, request, reply] in rows(CONVERSATION).skip(1) {
        let request = decode::<Numbered<Envelope>>(&unhex(request)).unwrap().message.request;
        assert_eq!(request.protocol(), BASE_PROTOCOL);
        spoken.insert(("Request", bytes_of(&request)[0]));
        spoken.extend(result(&unhex(reply)).map(|response| ("Response", bytes_of(&response)[0])));
    }
    for [name, bytes, meaning] in
        rows::<3>(MESSAGES).filter(|[name, ..]| ["Request", "Response"].contains(name))
    {
        // A node gives these names only to its own daemon.
        assert!(spoken.contains(&(name, unhex(bytes)[0])) || meaning.contains("CallNames"), "{meaning}");
    }
}

#[test]
fn daemon_answers_the_recorded_conversation() {
    let cluster = Cluster::builder().nodes(1).uninitialized().start();
    let mut rows = rows(CONVERSATION);
    let [_, _, hello, _] = rows.next().unwrap();
    let mut stream = connect(&cluster);
    decode::<Result<Welcome, Rejection>>(&exchange(&mut stream, &unhex(hello))).unwrap().unwrap();
    // Random results that later requests send back, as they were recorded and as they are now.
    let mut renewed: Vec<(String, String)> = Vec::new();
    for [name, comparison, request, reply] in rows {
        let request =
            renewed.iter().fold(request.to_owned(), |request, (old, new)| request.replace(old, new));
        let recorded = unhex(reply);
        let live = exchange(&mut stream, &unhex(&request));
        assert_eq!(live[..4], recorded[..4], "{name}: the request's number");
        match (result(&live), result(&recorded)) {
            (Err(live), Err(recorded)) => assert_eq!(live.code, recorded.code, "{name}: {live}"),
            (Ok(live), Ok(recorded)) if comparison == "=" => {
                assert_eq!(json(&live), json(&recorded), "{name}")
            }
            (Ok(live), Ok(recorded)) => {
                assert_eq!(bytes_of(&live)[0], bytes_of(&recorded)[0], "{name}: {live:?}");
                renewed.extend(random_part(&recorded).zip(random_part(&live)));
            }
            (live, recorded) => panic!("{name}: {live:?} instead of {recorded:?}"),
        }
    }
}

#[test]
fn client_is_served_in_the_common_protocol() {
    let cluster = Cluster::builder().nodes(1).start();
    let [_, _, info, _] = rows::<4>(CONVERSATION).find(|[name, ..]| *name == "Info").unwrap();
    for protocol in [12, 13, PROTOCOL + 1, u16::MAX] {
        let mut stream = connect(&cluster);
        let welcome =
            exchange(&mut stream, &bytes_of(&Hello { protocol, ..Hello::new(InstanceId([1; 16])) }));
        let (_, common) = decode_welcome(u16::MAX, &welcome).unwrap().unwrap();
        assert_eq!(common, protocol.clamp(BASE_PROTOCOL, PROTOCOL));
        assert!(matches!(result(&exchange(&mut stream, &unhex(info))), Ok(Response::Cluster(_))));
    }
    // The first message had other members then.
    let rejection =
        decode_welcome(PROTOCOL, &exchange(&mut connect(&cluster), &[8, 0])).unwrap().unwrap_err();
    assert!(rejection.message.contains("speaks protocol 8"), "{rejection:?}");
}

#[test]
fn failed_requests_are_listed_only_for_released_clients() {
    let cluster = Cluster::builder().nodes(1).start();
    let request = Request::Destroy { handle: Handle(7) };
    let message = Numbered::new(1, Envelope { attach: None, session: 1, extras: None, request });

    for (protocol, listed) in [(PROTOCOL, 0), (BASE_PROTOCOL, 1)] {
        let mut stream = connect(&cluster);
        exchange(&mut stream, &bytes_of(&Hello { protocol, ..Hello::new(InstanceId([1; 16])) }));
        result(&exchange(&mut stream, &bytes_of(&message))).unwrap_err();

        assert_eq!(cluster.failed_calls().len(), listed, "protocol {protocol}");
    }
}

#[test]
fn client_takes_quirks_by_name_and_ignores_unknown_ones() {
    let cluster = Cluster::builder().profile("cloudhsm").nodes(1).start();
    let [_, _, info, _] = rows::<4>(CONVERSATION).find(|[name, ..]| *name == "Info").unwrap();
    let renamed = |message: Vec<u8>| unhex(&hex(&message).replace(&hex(b"zero-iv"), &hex(b"unknown")));

    for (protocol, expected) in
        [(13, Quirks::DEFAULT.in_32_bits()), (14, Quirks::DEFAULT.with(Quirk::ZeroIv, false))]
    {
        let mut stream = connect(&cluster);
        let hello = bytes_of(&Hello { protocol, ..Hello::new(InstanceId([1; 16])) });

        let (welcome, _) =
            decode_welcome(protocol, &renamed(exchange(&mut stream, &hello))).unwrap().unwrap();
        assert_eq!(welcome.cluster.cloudhsm_options.quirks, expected);

        let response = result(&renamed(exchange(&mut stream, &unhex(info)))).unwrap();
        assert_eq!(matches!(response, Response::Cluster(_)), protocol == 13);
        assert_eq!(response.into_cluster().unwrap().cloudhsm_options.quirks, expected);
    }
}

fn check<T: Serialize + DeserializeOwned>(bytes: &str, meaning: &str) {
    let message: T = decode(&unhex(bytes)).unwrap_or_else(|error| panic!("{meaning}: {error}"));
    assert_eq!(json(&message), meaning.parse::<Json>().unwrap());
    assert_eq!(hex(&bytes_of(&message)), bytes, "{meaning}");
}

fn rows<const N: usize>(text: &str) -> impl Iterator<Item = [&str; N]> {
    text.lines().map(|line| line.split(' ').collect::<Vec<_>>().try_into().unwrap())
}

fn json(message: &impl Serialize) -> Json {
    serde_json::to_value(message).unwrap()
}

fn bytes_of(message: &impl Serialize) -> Vec<u8> {
    encode_secret(message).unwrap().to_vec()
}

fn result(reply: &[u8]) -> Result<Response> {
    decode::<Numbered<Reply>>(reply).unwrap().message.result
}

fn random_part(response: &Response) -> Option<String> {
    match response {
        Response::Bytes(bytes) | Response::Encapsulated { ciphertext: bytes, .. } => {
            Some(hex(&bytes_of(bytes)))
        }
        Response::Ticket(ticket) => Some(hex(&bytes_of(ticket))),
        Response::Streaming { stream, .. } => Some(hex(&bytes_of(stream))),
        _ => None,
    }
}

fn connect(cluster: &Cluster) -> UnixStream {
    let stream = UnixStream::connect(cluster.sockets()[0]).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    stream
}

/// Sends a message and returns the answer. It has its own frames, since they are part of the promise.
fn exchange(stream: &mut UnixStream, body: &[u8]) -> Vec<u8> {
    stream.write_all(&[&u32::try_from(body.len()).unwrap().to_le_bytes(), body].concat()).unwrap();
    let mut len = [0; 4];
    stream.read_exact(&mut len).unwrap();
    let mut answer = vec![0; u32::from_le_bytes(len) as usize];
    stream.read_exact(&mut answer).unwrap();
    answer
}
