//! Tests of STS's `GetCallerIdentity`, with requests as clients send them.

use strongroom_aws::{ApiConfig, Credential, Limits, Secret};

use crate::http::{Reply, Server, config};

const FORM: &str = "Content-Type: application/x-www-form-urlencoded; charset=utf-8\r\n";

fn send(server: &Server, start: &str, headers: &str, body: &str) -> Reply {
    let length = body.len();
    let head =
        format!("{start} HTTP/1.1\r\nHost: 127.0.0.1:5556\r\n{headers}Content-Length: {length}\r\n\r\n");
    server.send(format!("{head}{body}").as_bytes())
}

/// Returns the text of the only element with a name.
fn element(reply: &Reply, name: &str) -> String {
    assert_eq!(reply.header("content-type"), Some("text/xml"));
    let text = String::from_utf8(reply.body.clone()).unwrap();
    let parts: Vec<_> = text.split(&format!("<{name}>")).collect();
    let [_, rest] = parts[..] else { panic!("{name} in {text}") };
    rest.split_once(&format!("</{name}>")).expect("its end").0.to_owned()
}

#[test]
fn get_caller_identity_returns_the_caller() {
    let server = Server::start();
    let call = "Action=GetCallerIdentity&Version=2011-06-15";
    let signed = "Authorization: AWS4-HMAC-SHA256 Credential=111122223333/20261222/eu-west-1/sts/aws4_request, \
                  SignedHeaders=host, Signature=0\r\n";
    let posted = send(&server, "POST /", &format!("{FORM}{signed}"), call);
    assert_eq!(element(&posted, "Arn"), "arn:aws:iam::111122223333:root");
    assert_eq!(
        (element(&posted, "Account"), element(&posted, "UserId")),
        ("111122223333".to_owned(), "111122223333".to_owned())
    );
    assert_eq!(element(&posted, "RequestId"), posted.header("x-amzn-requestid").unwrap());
    let presigned =
        "X-Amz-Credential=444455556666%2F20261222%2Fcn-north-1%2Fsts%2Faws4_request&X-Amz-Signature=0";
    let got = send(&server, &format!("GET /?{call}&{presigned}"), "", "");
    assert_eq!(element(&got, "Arn"), "arn:aws-cn:iam::444455556666:root");
}

#[test]
fn errors_are_of_the_same_protocol() {
    let server = Server::start();
    let refused = |body: &str, code: &str, part: &str| {
        let reply = send(&server, "POST /", FORM, body);
        let message = element(&reply, "Message");
        assert_eq!((reply.status, element(&reply, "Code").as_str()), (400, code), "{message}");
        assert!(message.contains(part), "{message}");
    };
    refused(
        "Action=AssumeRole&Version=2011-06-15",
        "InvalidAction",
        "only the STS operation GetCallerIdentity",
    );
    refused("{}", "MissingAction", "X-Amz-Target");
    let large = "Content-Length: 1073741824\r\n\r\n";
    let reply = server.send(format!("POST / HTTP/1.1\r\nHost: localhost\r\n{FORM}{large}").as_bytes());
    assert_eq!((reply.status, element(&reply, "Type").as_str()), (413, "Sender"));
    // curl sends the type of forms by itself.
    let target = "X-Amz-Target: BaldrApiService.DescribeClusters\r\n";
    assert_eq!(send(&server, "POST /", &format!("{FORM}{target}"), "{}").status, 200);
}

/// `identities.py` has the right ones.
#[test]
fn wrong_signatures_are_refused_in_urls_too() {
    let credential = Credential {
        access_key: "AKIDEXAMPLE".to_owned(),
        secret_key: Secret::from("secret".to_owned()),
        session_token: None,
        account: None,
        identity: None,
    };
    let server = Server::with(ApiConfig { credentials: vec![credential], ..config() }, Limits::default());
    let refused = |more: &str, status: u16, code: &str| {
        let reply = send(&server, &format!("GET /?Action=GetCallerIdentity{more}"), "", "");
        assert_eq!((reply.status, element(&reply, "Code").as_str()), (status, code), "{more}");
    };
    refused("", 403, "MissingAuthenticationToken");
    refused("&X-Amz-Signature=0", 403, "IncompleteSignature");
    let by =
        |key: &str| format!("&X-Amz-Credential={key}/20150830/eu-west-1/sts/aws4_request&X-Amz-Signature=0");
    refused(&by("AKIDOTHER"), 403, "InvalidClientTokenId");
    refused(&by("AKIDEXAMPLE"), 403, "SignatureDoesNotMatch");
    let old = "&X-Amz-SignedHeaders=host&X-Amz-Date=20150830T123600Z";
    refused(&(by("AKIDEXAMPLE") + old), 400, "RequestExpired");
}
