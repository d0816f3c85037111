//! Secret keys, and the ciphers that use them: AES, DES and ChaCha20.

pub mod aes;
pub(crate) mod chacha;
pub(crate) mod des;
pub(crate) mod hybrid_wrap;
pub(crate) mod secret;
