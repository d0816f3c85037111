//! The crate's entry points: key generation, single-part operations and multi-part operations. Each entry
//! point dispatches to the algorithm family of its mechanism, such as RSA or AES (see [`family`]).

pub(crate) mod family;
pub(crate) mod generate;
pub(crate) mod one_shot;
pub(crate) mod stream;
