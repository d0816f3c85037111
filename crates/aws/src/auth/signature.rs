//! Computes AWS Signature Version 4, for clients that sign requests and for the server that verifies them.
//!
//! The request is written in a canonical form and hashed. That hash, the time and the credential scope (day,
//! region and service) form the string to sign. The signature is the HMAC of this string, under a key that is
//! derived from the secret access key and the scope.

use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};
use strongroom_model::hex;
use zeroize::Zeroizing;

/// The placeholder that a request to S3 can sign instead of the hash of its body.
pub(crate) const UNSIGNED_PAYLOAD: &str = "UNSIGNED-PAYLOAD";

/// The name of the algorithm in the `Authorization` header.
pub const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// The last component of every credential scope.
pub const TERMINATOR: &str = "aws4_request";

/// The parts of a request that a signature covers.
#[derive(Clone, Copy, Debug)]
pub struct Signed<'a> {
    /// The HTTP method, such as `POST`.
    pub method: &'a str,
    /// The path, exactly as it's sent.
    pub path: &'a str,
    /// The query, percent-encoded and sorted by parameter name.
    pub query: &'a str,
    /// The headers, sorted by name. Names must be in lower case, and values must have no repeated spaces.
    pub headers: &'a [(&'a str, String)],
    /// The request body, which is signed through its SHA-256 hash.
    pub body: &'a [u8],
}

impl Signed<'_> {
    /// Returns the value of `SignedHeaders`: the header names, joined by semicolons.
    pub fn names(&self) -> String {
        self.headers.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";")
    }

    /// Returns the signature in hexadecimal. `scope` is the day, the region and the service, and `amz_date`
    /// is the value of `X-Amz-Date`.
    pub fn signature(&self, secret: &str, scope: [&str; 3], amz_date: &str) -> String {
        self.signature_with_hash(&hex(&Sha256::digest(self.body)), secret, scope, amz_date)
    }

    /// Like [`Self::signature`], but signs `payload_hash` instead of the hash of the body.
    pub(crate) fn signature_with_hash(
        &self,
        payload_hash: &str,
        secret: &str,
        scope: [&str; 3],
        amz_date: &str,
    ) -> String {
        let [day, region, service] = scope;
        let scope = [day, region, service, TERMINATOR];

        let request_hash = hex(&Sha256::digest(self.canonical_request(payload_hash)));
        let string_to_sign = format!("{ALGORITHM}\n{amz_date}\n{}\n{request_hash}", scope.join("/"));

        let initial_key = Zeroizing::new(format!("AWS4{secret}").into_bytes());
        let signing_key = scope.iter().fold(initial_key, |key, part| hmac_sha256(&key, part.as_bytes()));
        hex(&hmac_sha256(&signing_key, string_to_sign.as_bytes()))
    }

    fn canonical_request(&self, payload_hash: &str) -> String {
        let Self { method, path, query, .. } = self;
        let headers: String = self.headers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
        format!("{method}\n{path}\n{query}\n{headers}\n{}\n{payload_hash}", self.names())
    }
}

fn hmac_sha256(key: &[u8], data: &[u8]) -> Zeroizing<Vec<u8>> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC accepts keys of any length");
    mac.update(data);
    Zeroizing::new(mac.finalize().into_bytes().to_vec())
}
