//! The algorithms that the provider offers.
//!
//! OpenSSL uses the first key management that it has registered for a name, and tries the last decoder first.
//! The order in `openssl.cnf` would decide both. If this provider came first, it would get the program's
//! software keys, and OpenSSL's decoder would take the filler for a key. So the provider makes OpenSSL
//! register the others before it answers.
//!
//! For the same reason its operations have names of their own, and no algorithm has the property
//! `provider=cloudhsm`, which a program could prefer.

use std::cell::Cell;
use std::ffi::{CStr, c_int};
use std::sync::OnceLock;

use strongroom_reference_pem::Algorithm;

use super::abi::Implementation;
use super::{Provider, cipher, decoder, digest_signature, keys, message_signature};

/// The numbers of operations (`OSSL_OP_*`).
const KEY_MANAGEMENT: c_int = 10;
const SIGNATURE: c_int = 12;
const CIPHER: c_int = 13;
const DECODER: c_int = 21;

/// OpenSSL accepts a new property only if its name has a dot.
const PROPERTIES: &CStr = c"x.cloudhsm=yes";
/// The query that leaves out this provider.
pub(super) const OTHER_PROVIDERS: &CStr = c"x.cloudhsm!=yes";
const DIGEST_SIGNATURE: &CStr = c"CLOUDHSM-DIGEST-SIGNATURE";
const MESSAGE_SIGNATURE: &CStr = c"CLOUDHSM-MESSAGE-SIGNATURE";
const RSA_CIPHER: &CStr = c"CLOUDHSM-RSA-CIPHER";

const SIGNATURES: &[Implementation] = &[
    Implementation::new(DIGEST_SIGNATURE, PROPERTIES, digest_signature::FUNCTIONS),
    Implementation::new(MESSAGE_SIGNATURE, PROPERTIES, message_signature::FUNCTIONS),
    Implementation::END,
];
const CIPHERS: &[Implementation] =
    &[Implementation::new(RSA_CIPHER, PROPERTIES, cipher::FUNCTIONS), Implementation::END];

/// The lists that depend on the other providers.
#[derive(Default)]
pub(super) struct Catalog {
    key_managements: OnceLock<Vec<Implementation>>,
    decoders: OnceLock<Vec<Implementation>>,
}

impl Catalog {
    /// Returns the implementations of an operation, or `None` if OpenSSL must ask again later.
    pub(super) fn list(&self, provider: &'static Provider, operation: c_int) -> Option<&[Implementation]> {
        match operation {
            KEY_MANAGEMENT => after_others(&self.key_managements, || {
                let implementation =
                    |algorithm| Implementation::new(name(algorithm), PROPERTIES, keys::functions(algorithm));
                in_software(provider).map(implementation).collect()
            }),
            DECODER => after_others(&self.decoders, || {
                let has_decoder = |algorithm: &Algorithm| provider.has_decoder(name(*algorithm));
                in_software(provider).filter(has_decoder).flat_map(decoders).collect()
            }),
            SIGNATURE | CIPHER => {
                // An operation makes OpenSSL cache this provider's key management. A fetch without a provider
                // takes the first entry of the cache, so another one must be there before. OpenSSL asks for
                // the operation again whenever it has emptied the cache.
                in_software(provider).for_each(|algorithm| provider.cache_key_management(name(algorithm)));
                Some(if operation == SIGNATURE { SIGNATURES } else { CIPHERS })
            }
            _ => Some(const { &[Implementation::END] }),
        }
    }
}

/// Fills a list. `collect` fetches algorithms, so OpenSSL registers those of the other providers, and asks
/// this one again meanwhile.
fn after_others(
    list: &OnceLock<Vec<Implementation>>,
    collect: impl FnOnce() -> Vec<Implementation>,
) -> Option<&[Implementation]> {
    thread_local!(static IS_COLLECTING: Cell<bool> = const { Cell::new(false) });
    if list.get().is_none() && !IS_COLLECTING.replace(true) {
        let mut collected = collect();
        IS_COLLECTING.set(false);
        // Without any, the program has yet to load the default provider.
        if !collected.is_empty() {
            collected.push(Implementation::END);
            let _ = list.set(collected);
        }
    }
    list.get().map(Vec::as_slice)
}

/// Returns the algorithms that another provider has.
fn in_software(provider: &'static Provider) -> impl Iterator<Item = Algorithm> {
    Algorithm::ALL.into_iter().filter(|algorithm| provider.gettable_key_params(name(*algorithm)).is_some())
}

/// Returns the decoders of an algorithm. They have the properties of the default provider's decoders.
/// Otherwise a query could prefer those, and OpenSSL would sign with the filler.
fn decoders(algorithm: Algorithm) -> impl Iterator<Item = Implementation> {
    let structures = [
        c"provider=default,fips=yes,input=der,structure=PrivateKeyInfo",
        c"provider=default,fips=yes,input=der,structure=type-specific",
    ];
    let count = if matches!(algorithm, Algorithm::Rsa | Algorithm::Ec) { 2 } else { 1 };
    structures.into_iter().take(count).map(move |properties| {
        Implementation::new(name(algorithm), properties, decoder::functions(algorithm))
    })
}

/// Returns OpenSSL's name of an algorithm.
pub(super) const fn name(algorithm: Algorithm) -> &'static CStr {
    match algorithm {
        Algorithm::Rsa => c"RSA",
        Algorithm::Ec => c"EC",
        Algorithm::Ed25519 => c"ED25519",
        Algorithm::MlDsa44 => c"ML-DSA-44",
        Algorithm::MlDsa65 => c"ML-DSA-65",
        Algorithm::MlDsa87 => c"ML-DSA-87",
    }
}

/// Returns the name of the implementation that does an operation with a key.
pub(super) const fn operation_name(algorithm: Algorithm, operation: c_int) -> Option<&'static CStr> {
    match (operation, algorithm) {
        (SIGNATURE, Algorithm::Rsa | Algorithm::Ec) => Some(DIGEST_SIGNATURE),
        (SIGNATURE, _) => Some(MESSAGE_SIGNATURE),
        (CIPHER, Algorithm::Rsa) => Some(RSA_CIPHER),
        _ => None,
    }
}

/// Evaluates `$table` with the constant `$number` as the number of an algorithm. Some functions of OpenSSL's
/// interface have no argument that tells the algorithm, so each algorithm gets its own copies of them.
macro_rules! of_algorithm {
    ($algorithm:expr, $number:ident => $table:expr) => {
        of_algorithm!($algorithm, $number => $table, 0 1 2 3 4 5)
    };
    ($algorithm:expr, $number:ident => $table:expr, $($value:literal)*) => {{
        let tables: [_; Algorithm::ALL.len()] = [$({
            const $number: usize = $value;
            $table
        }),*];
        tables[$algorithm as usize]
    }};
}
pub(super) use of_algorithm;
