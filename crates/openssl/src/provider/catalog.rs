//! The algorithms that the provider offers.
//!
//! The provider must handle reference PEMs (key files with a placeholder for a key in a cluster), and no
//! other keys. That depends on the order in which OpenSSL registers the algorithms of all providers:
//!
//! - OpenSSL uses the key management that was registered *first*. If that were this provider's, it would
//!   receive the program's ordinary (software) keys.
//! - OpenSSL starts with the decoder that was registered *last*. If that were OpenSSL's own, it would load a
//!   reference PEM's placeholder as a real key.
//!
//! So this provider must come last, whatever the order in `openssl.cnf`. Before it returns its own
//! algorithms, it makes OpenSSL register those of the other providers.
//!
//! Two more measures keep software keys away. The provider's operations have names of their own, and no
//! algorithm has the property `provider=cloudhsm`, which a program could prefer.

use std::cell::Cell;
use std::ffi::{CStr, c_int};
use std::sync::OnceLock;

use strongroom_reference_pem::Algorithm;

use super::abi::OsslAlgorithm;
use super::{Provider, cipher, decoder, digest_signature, keys, message_signature};

// The IDs of the operations (`OSSL_OP_*`).
const KEY_MANAGEMENT: c_int = 10;
const SIGNATURE: c_int = 12;
const CIPHER: c_int = 13;
const DECODER: c_int = 21;

/// The property that marks this provider's algorithms. OpenSSL accepts a new property only if its name
/// contains a dot.
const PROPERTIES: &CStr = c"x.cloudhsm=yes";
/// The property query that matches every provider except this one.
pub(super) const OTHER_PROVIDERS: &CStr = c"x.cloudhsm!=yes";
const DIGEST_SIGNATURE: &CStr = c"CLOUDHSM-DIGEST-SIGNATURE";
const MESSAGE_SIGNATURE: &CStr = c"CLOUDHSM-MESSAGE-SIGNATURE";
const RSA_CIPHER: &CStr = c"CLOUDHSM-RSA-CIPHER";

const SIGNATURES: &[OsslAlgorithm] = &[
    OsslAlgorithm::new(DIGEST_SIGNATURE, PROPERTIES, digest_signature::FUNCTIONS),
    OsslAlgorithm::new(MESSAGE_SIGNATURE, PROPERTIES, message_signature::FUNCTIONS),
    OsslAlgorithm::END,
];
const CIPHERS: &[OsslAlgorithm] =
    &[OsslAlgorithm::new(RSA_CIPHER, PROPERTIES, cipher::FUNCTIONS), OsslAlgorithm::END];

/// The lists of implementations that depend on which algorithms the other providers have. Each list is built
/// at its first use.
#[derive(Default)]
pub(super) struct Catalog {
    key_managements: OnceLock<Vec<OsslAlgorithm>>,
    decoders: OnceLock<Vec<OsslAlgorithm>>,
}

impl Catalog {
    /// Returns the implementations of an operation, or `None` if OpenSSL must query them again later.
    pub(super) fn list(&self, provider: &'static Provider, operation: c_int) -> Option<&[OsslAlgorithm]> {
        match operation {
            KEY_MANAGEMENT => get_or_collect(&self.key_managements, || {
                software_algorithms(provider).map(key_management).collect()
            }),
            DECODER => get_or_collect(&self.decoders, || {
                software_algorithms(provider)
                    .filter(|algorithm| provider.has_decoder(openssl_name(*algorithm)))
                    .flat_map(decoders)
                    .collect()
            }),
            SIGNATURE | CIPHER => {
                // When a program fetches a key management (`EVP_KEYMGMT`) without naming a provider, OpenSSL
                // returns the first one in its cache, which shouldn't be this provider's. Signing or
                // decrypting adds this provider's to the cache, so cache another provider's first. Whenever
                // OpenSSL has emptied the cache, it asks for this list again.
                for algorithm in software_algorithms(provider) {
                    provider.cache_key_management(openssl_name(algorithm));
                }
                Some(if operation == SIGNATURE { SIGNATURES } else { CIPHERS })
            }
            _ => Some(const { &[OsslAlgorithm::END] }),
        }
    }
}

/// Returns a list of implementations, and builds it with `collect` if necessary.
///
/// `collect` fetches algorithms, which makes OpenSSL register those of the other providers. During the fetch,
/// OpenSSL queries this provider again, and that nested call returns `None`.
fn get_or_collect(
    list: &OnceLock<Vec<OsslAlgorithm>>,
    collect: impl FnOnce() -> Vec<OsslAlgorithm>,
) -> Option<&[OsslAlgorithm]> {
    thread_local!(static IS_COLLECTING: Cell<bool> = const { Cell::new(false) });

    if list.get().is_none() && !IS_COLLECTING.replace(true) {
        let mut collected = collect();
        IS_COLLECTING.set(false);

        // An empty list means that the program hasn't loaded the default provider yet. It isn't stored,
        // so that the next query tries again.
        if !collected.is_empty() {
            collected.push(OsslAlgorithm::END);
            // If another thread has stored its list meanwhile, that list is used.
            let _ = list.set(collected);
        }
    }
    list.get().map(Vec::as_slice)
}

/// Returns the algorithms for which another provider has a key management.
fn software_algorithms(provider: &'static Provider) -> impl Iterator<Item = Algorithm> {
    Algorithm::ALL
        .into_iter()
        .filter(|algorithm| provider.gettable_key_params(openssl_name(*algorithm)).is_some())
}

fn key_management(algorithm: Algorithm) -> OsslAlgorithm {
    OsslAlgorithm::new(openssl_name(algorithm), PROPERTIES, keys::functions(algorithm))
}

/// Returns the decoders for an algorithm.
///
/// The decoders claim the properties of the default provider's decoders. Otherwise a property query could
/// prefer the default provider's decoders, and OpenSSL would sign with a reference PEM's placeholder.
fn decoders(algorithm: Algorithm) -> impl Iterator<Item = OsslAlgorithm> {
    const PKCS8: &CStr = c"provider=default,fips=yes,input=der,structure=PrivateKeyInfo";
    const TYPE_SPECIFIC: &CStr = c"provider=default,fips=yes,input=der,structure=type-specific";

    let structures: &[&CStr] = match algorithm {
        Algorithm::Rsa | Algorithm::Ec => &[PKCS8, TYPE_SPECIFIC],
        _ => &[PKCS8],
    };
    structures.iter().map(move |properties| {
        OsslAlgorithm::new(openssl_name(algorithm), properties, decoder::functions(algorithm))
    })
}

/// Returns the name by which OpenSSL knows an algorithm.
pub(super) const fn openssl_name(algorithm: Algorithm) -> &'static CStr {
    match algorithm {
        Algorithm::Rsa => c"RSA",
        Algorithm::Ec => c"EC",
        Algorithm::Ed25519 => c"ED25519",
        Algorithm::MlDsa44 => c"ML-DSA-44",
        Algorithm::MlDsa65 => c"ML-DSA-65",
        Algorithm::MlDsa87 => c"ML-DSA-87",
    }
}

/// Returns the name of this provider's implementation of an operation for keys of an algorithm.
pub(super) const fn operation_name(algorithm: Algorithm, operation: c_int) -> Option<&'static CStr> {
    match (operation, algorithm) {
        (SIGNATURE, Algorithm::Rsa | Algorithm::Ec) => Some(DIGEST_SIGNATURE),
        (SIGNATURE, _) => Some(MESSAGE_SIGNATURE),
        (CIPHER, Algorithm::Rsa) => Some(RSA_CIPHER),
        _ => None,
    }
}

/// Evaluates to `$table`, in which the constant `$number` is the index of `$algorithm` in `Algorithm::ALL`.
///
/// Some functions in OpenSSL's provider interface have no argument that identifies the algorithm, so each
/// algorithm needs its own instances of those functions.
macro_rules! per_algorithm {
    ($algorithm:expr, $number:ident => $table:expr) => {
        per_algorithm!($algorithm, $number => $table, 0 1 2 3 4 5)
    };
    ($algorithm:expr, $number:ident => $table:expr, $($value:literal)*) => {{
        let tables: [_; Algorithm::ALL.len()] = [$({
            const $number: usize = $value;
            $table
        }),*];
        tables[$algorithm as usize]
    }};
}
pub(super) use per_algorithm;
