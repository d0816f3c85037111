//! The DER encodings of keys: PKCS#8 for private keys, and SubjectPublicKeyInfo for public keys.

pub(crate) mod encoded;
mod finite_field;
pub(crate) mod pkcs8;
pub(crate) mod seeded;
pub(crate) mod spki;
