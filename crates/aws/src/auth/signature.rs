//! AWS signature version 4. Clients use this to sign requests, and the server to verify them.

use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};
use strongroom_model::hex;
use zeroize::Zeroizing;

/// What a request to S3 can sign in place of the hash of its body.
pub(crate) const UNSIGNED_PAYLOAD: &str = "UNSIGNED-PAYLOAD";

/// The name of the algorithm in the header `Authorization`.
pub const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// The last part of every scope.
pub const TERMINATOR: &str = "aws4_request";

/// The signed parts of a request.
#[derive(Clone, Copy, Debug)]
pub struct Signed<'a> {
    /// The method.
    pub method: &'a str,
    /// The path, as it's sent.
    pub path: &'a str,
    /// The query: encoded, and sorted by name.
    pub query: &'a str,
    /// The headers, sorted by name. Names are in lower case, and values have single spaces.
    pub headers: &'a [(&'a str, String)],
    /// The body.
    pub body: &'a [u8],
}

impl Signed<'_> {
    /// Returns the names of the headers for `SignedHeaders`.
    pub fn names(&self) -> String {
        self.headers.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";")
    }

    /// Returns the signature in hexadecimal. `scope` is day, region and service; `instant` is the header
    /// `X-Amz-Date`.
    pub fn signature(&self, secret: &str, scope: [&str; 3], instant: &str) -> String {
        self.signature_with(&hex(&Sha256::digest(self.body)), secret, scope, instant)
    }

    /// Returns the signature, with `payload` in the place of the body's hash.
    pub(crate) fn signature_with(
        &self,
        payload: &str,
        secret: &str,
        scope: [&str; 3],
        instant: &str,
    ) -> String {
        let [day, region, service] = scope;
        let scope = [day, region, service, TERMINATOR];
        let request = hex(&Sha256::digest(self.canonical(payload)));
        let to_sign = format!("{ALGORITHM}\n{instant}\n{}\n{request}", scope.join("/"));
        let first = Zeroizing::new(format!("AWS4{secret}").into_bytes());
        let key = scope.iter().fold(first, |key, part| mac(&key, part.as_bytes()));
        hex(&mac(&key, to_sign.as_bytes()))
    }

    fn canonical(&self, payload: &str) -> String {
        let Self { method, path, query, .. } = self;
        let lines: String = self.headers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
        format!("{method}\n{path}\n{query}\n{lines}\n{}\n{payload}", self.names())
    }
}

fn mac(key: &[u8], data: &[u8]) -> Zeroizing<Vec<u8>> {
    // HMAC takes keys of any length.
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("any key will do");
    mac.update(data);
    Zeroizing::new(mac.finalize().into_bytes().to_vec())
}
