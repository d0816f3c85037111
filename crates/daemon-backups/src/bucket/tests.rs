//! Tests with a service of their own, which gives prepared answers.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

use super::*;

/// A request that the service got.
#[derive(Clone, Debug)]
pub(super) struct Asked {
    line: String,
    headers: String,
    pub(super) body: Vec<u8>,
}

/// A status, headers and a body.
pub(super) type CannedResponse = (&'static str, &'static str, String);

/// A thread that returns the requests.
pub(super) type Serving = thread::JoinHandle<Vec<Asked>>;

/// Makes a bucket of a service.
fn serve(answers: Vec<CannedResponse>) -> (Bucket, Serving) {
    let (address, serving) = listen(answers);
    (bucket_at(address), serving)
}

fn bucket_at(address: SocketAddr) -> Bucket {
    let config = BucketConfig {
        endpoint: format!("http://{address}"),
        name: "images".to_owned(),
        region: "here-1".to_owned(),
        prefix: String::new(),
        access_key_id: Some("key".to_owned()),
        secret_access_key: Some(toml::Value::from("secret").try_into().unwrap()),
        virtual_host: false,
        ca_file: None,
    };
    Bucket::new(&config).unwrap()
}

/// Starts a service that gives each answer once.
pub(super) fn listen(answers: Vec<CannedResponse>) -> (SocketAddr, Serving) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let serving = thread::spawn(move || {
        let answer = |answer: &CannedResponse| {
            let (mut client, _) = listener.accept().unwrap();
            let asked = read(&client, answer.0);
            let (status, headers, body) = answer;
            let length = body.len();
            write!(
                client,
                "HTTP/1.1 {status}\r\nconnection: close\r\n{headers}content-length: {length}\r\n\r\n{body}"
            )
            .unwrap();
            asked
        };
        answers.iter().map(answer).collect()
    });
    (address, serving)
}

/// Reads a request. One that will be refused isn't asked for its body.
fn read(client: &TcpStream, status: &str) -> Asked {
    let mut reader = BufReader::new(client);
    let mut line = String::new();
    reader.read_line(&mut line).unwrap();
    let mut headers = String::new();
    while !headers.ends_with("\r\n\r\n") {
        reader.read_line(&mut headers).unwrap();
    }
    let headers = headers.to_ascii_lowercase();
    let length = headers.split_once("content-length: ").and_then(|(_, rest)| rest.split_once('\r'));
    let length: usize = length.map_or(0, |(length, _)| length.parse().unwrap());
    let mut body = Vec::new();
    if length > 0 && status.starts_with('2') {
        if headers.contains("expect: 100-continue") {
            (&*client).write_all(b"HTTP/1.1 100 Continue\r\n\r\n").unwrap();
        }
        body = vec![0; length];
        reader.read_exact(&mut body).unwrap();
    }
    Asked { line, headers, body }
}

fn error(code: &str, rest: &str) -> String {
    format!("<?xml version=\"1.0\"?>\n<Error><Code>{code}</Code><Message>Because.</Message>{rest}</Error>")
}

#[test]
fn an_upload_has_a_signed_checksum() {
    let (bucket, serving) = serve(vec![("200 OK", "", String::new())]);
    bucket.put("backup-a", &ArchiveFile::with(b"abc")).unwrap();
    let asked = serving.join().unwrap().remove(0);
    assert_eq!(asked.body, b"abc");
    // RFC 1321, appendix A.5, in base64.
    assert!(
        asked.headers.contains(&"content-md5: kAFQmDzST7DWlj99KOF/cg==".to_ascii_lowercase()),
        "{asked:?}"
    );
    assert!(asked.line.contains("SignedHeaders=content-md5%3Bhost"), "{asked:?}");
}

/// The service answers before it has the image, which is longer than what the system keeps for it.
#[test]
fn s3_error_code_is_shown_for_early_and_long_responses() {
    let long = error("InvalidRequest", &format!("<HostId>{}</HostId>", "x".repeat(100_000)));
    let (bucket, serving) = serve(vec![("400 Bad Request", "", long)]);
    let refused = bucket.put("backup-a", &ArchiveFile::with(&vec![7; 20_000_000])).unwrap_err().to_string();
    assert!(refused.contains("400 Bad Request InvalidRequest: Because."), "{refused}");
    assert!(serving.join().unwrap()[0].body.is_empty());

    let (bucket, serving) = serve(vec![("503 Slow Down", "", "<html>busy</html>".to_owned()); 3]);
    let refused = bucket.get("backup-a", &mut ArchiveFile::with(b"")).unwrap_err().to_string();
    assert!(refused.contains(": 503 Service Unavailable; the service is busy"), "{refused}");
    serving.join().unwrap();
}

#[test]
fn transient_answers_are_retried_and_others_are_not() {
    let busy = ("500 Internal Server Error", "", error("InternalError", ""));
    let late = ("400 Bad Request", "", error("RequestTimeout", ""));
    let (bucket, serving) = serve(vec![busy.clone(), late, ("200 OK", "", String::new())]);
    bucket.put("backup-a", &ArchiveFile::with(b"abc")).unwrap();
    assert_eq!(serving.join().unwrap()[2].body, b"abc");

    // The second answer ends before its announced length.
    let cut = ("200 OK", "transfer-encoding: chunked\r\n", "9\r\nhalf".to_owned());
    let (bucket, serving) = serve(vec![busy, cut, ("200 OK", "", "image".to_owned())]);
    let mut image = ArchiveFile::with(b"");
    bucket.get("backup-a", &mut image).unwrap();
    assert_eq!(io::read_to_string(image.rewound().unwrap()).unwrap(), "image");
    serving.join().unwrap();

    let (bucket, serving) = serve(vec![("404 Not Found", "", error("NoSuchKey", ""))]);
    assert!(bucket.get("backup-a", &mut image).unwrap_err().is_not_found());
    serving.join().unwrap();
}

#[test]
fn all_versions_of_an_image_are_removed() {
    let of = |version| ("200 OK", version, String::new());
    let gone = || ("204 No Content", "", String::new());
    let answers = vec![
        of("x-amz-version-id: two\r\n"),
        gone(),
        of("x-amz-version-id: one\r\n"),
        gone(),
        ("403 Forbidden", "", String::new()),
    ];
    let (bucket, serving) = serve(answers);
    bucket.remove("backup-a").unwrap();
    let asked = serving.join().unwrap();
    let deleted: Vec<_> = asked.iter().filter(|asked| asked.line.starts_with("DELETE")).collect();
    assert_eq!(deleted.len(), 2);
    assert!(
        deleted[0].line.contains("versionId=two") && deleted[1].line.contains("versionId=one"),
        "{deleted:?}"
    );
}

#[test]
fn a_version_that_is_locked_is_hidden() {
    let answers = vec![
        ("200 OK", "x-amz-version-id: one\r\n", String::new()),
        ("403 Forbidden", "", error("AccessDenied", "")),
        ("204 No Content", "x-amz-delete-marker: true\r\n", String::new()),
    ];
    let (bucket, serving) = serve(answers);
    bucket.remove("backup-a").unwrap();
    let last = serving.join().unwrap().pop().unwrap();
    assert!(last.line.starts_with("DELETE") && !last.line.contains("versionId"), "{last:?}");
}

#[test]
fn a_bucket_without_versions_has_one_deletion() {
    let answers = vec![("200 OK", "", String::new()), ("204 No Content", "", String::new())];
    let (bucket, serving) = serve(answers);
    bucket.remove("backup-a").unwrap();
    assert!(!serving.join().unwrap()[1].line.contains("versionId"));
}

#[test]
fn version_is_not_hidden_after_an_error_that_passes() {
    let latest = ("200 OK", "x-amz-version-id: one\r\n", String::new());
    for (status, code, attempts) in [("503 Slow Down", "SlowDown", 3), ("400 Bad Request", "ExpiredToken", 1)]
    {
        let mut answers = vec![latest.clone()];
        answers.extend(vec![(status, "", error(code, "")); attempts]);
        answers.push(latest.clone());
        answers.extend(["204 No Content", "404 Not Found"].map(|status| (status, "", String::new())));
        let (bucket, serving) = serve(answers);
        assert!(bucket.remove("backup-a").unwrap_err().to_string().contains(code));
        bucket.remove("backup-a").unwrap();
        for asked in serving.join().unwrap() {
            assert!(asked.line.starts_with("HEAD") || asked.line.contains("versionId=one"), "{asked:?}");
        }
    }
}

#[test]
fn denied_download_warns_that_the_image_may_be_lost() {
    let (bucket, serving) = serve(vec![("403 Forbidden", "", error("AccessDenied", "")); 2]);
    let refused = bucket.get("backup-a", &mut ArchiveFile::with(b"")).unwrap_err();
    assert!(refused.to_string().contains("s3:ListBucket") && !refused.is_not_found(), "{refused}");
    let refused = bucket.put("backup-a", &ArchiveFile::with(b"abc")).unwrap_err();
    assert!(!refused.to_string().contains("s3:ListBucket"), "{refused}");
    serving.join().unwrap();
}

const IDLE: Duration = Duration::from_secs(1);

/// Returns a bucket with a short idle timeout, and the socket of its service.
fn with_idle_timeout() -> (Bucket, TcpListener) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let agent = agent::with_idle_timeout(None, IDLE).unwrap();
    (Bucket { agent, ..bucket_at(listener.local_addr().unwrap()) }, listener)
}

#[test]
fn stalled_upload_is_retried_and_slow_one_completes() {
    // Half of the image is more than the buffers of both sockets hold.
    const CHUNK: usize = 512 * 1024;
    const CHUNKS: usize = 64;

    let (bucket, listener) = with_idle_timeout();
    let serving = thread::spawn(move || {
        let [_stalled, mut client] = [(); 2].map(|()| {
            let (mut client, _) = listener.accept().unwrap();
            read(&client, "100 Continue");
            client.write_all(b"HTTP/1.1 100 Continue\r\n\r\n").unwrap();
            client
        });

        let mut chunk = vec![0; CHUNK];
        for index in 0..CHUNKS {
            client.read_exact(&mut chunk).unwrap();
            if index < CHUNKS / 2 {
                thread::sleep(IDLE / 20);
            }
        }
        client.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").unwrap();
    });

    bucket.put("backup-a", &ArchiveFile::with(&vec![0; CHUNKS * CHUNK])).unwrap();
    serving.join().unwrap();
}

#[test]
fn silent_request_is_retried_and_slow_download_completes() {
    let (bucket, listener) = with_idle_timeout();
    let serving = thread::spawn(move || {
        let _silent = listener.accept().unwrap();
        let (mut client, _) = listener.accept().unwrap();
        read(&client, "200 OK");
        client.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 40\r\n\r\n").unwrap();
        for _ in 0..40 {
            thread::sleep(IDLE / 20);
            client.write_all(b"x").unwrap();
        }
    });

    let mut image = ArchiveFile::with(b"");
    bucket.get("backup-a", &mut image).unwrap();
    assert_eq!(image.len().unwrap(), 40);
    serving.join().unwrap();
}
