//! Operations with the private keys in the cluster. Nothing in this module depends on OpenSSL.

mod process;
mod settings;

use std::fmt;

use strongroom_client::{CallError, CryptoUser, KeyIdentifier, KeyQuery};
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Handle, Mechanism, MechanismType, ObjectClass, hex,
};
use strongroom_reference_pem::PublicKey;

use self::process::Process;
pub(crate) use self::settings::{Interface, load};
use crate::error::{Reason, Result};

/// The number of leading bytes of a public key that an error message shows.
const DISPLAYED_KEY_LEN: usize = 8;

/// The private key in the cluster that a reference PEM refers to. A reference PEM is a key file with a real
/// public key, and a handle instead of the private key.
#[derive(Clone, Debug)]
pub(crate) struct Reference {
    /// The file's public key as a `SubjectPublicKeyInfo`, which identifies the private key.
    pub(crate) public_key_info: Vec<u8>,
    /// The handle in the file. The file may come from another cluster, so the handle is used only to choose
    /// among several copies of the same key.
    pub(crate) handle: u64,
}

/// Logs in to the cluster, unless this process is already logged in.
pub(crate) fn log_in() -> Result<()> {
    let process = Process::current()?;
    process.user.ensure_login().map_err(|error| process.convert_error("log in", error))
}

/// Generates an RSA key pair as token objects in the cluster.
pub(crate) fn generate_rsa(bits: u64, exponent: &[u8]) -> Result<Reference> {
    let process = Process::current()?;

    let token = Attributes::new().with(A::TOKEN, true);
    let public = token
        .clone()
        .with(A::MODULUS_BITS, bits)
        .with(A::PUBLIC_EXPONENT, exponent)
        .with(A::VERIFY, true)
        .with(A::ENCRYPT, true);
    let private = token.with(A::PRIVATE, true).with(A::SIGN, true).with(A::DECRYPT, true);

    let mechanism = Mechanism::plain(MechanismType::RSA_PKCS_KEY_PAIR_GEN);
    let generated = process.user.generate_key_pair(mechanism, public, private).and_then(|(_, private)| {
        let public_key_info = process.user.attribute(private.handle, A::PUBLIC_HALF)?.to_vec();
        Ok(Reference { public_key_info, handle: private.handle.0 })
    });
    generated.map_err(|error| process.convert_error("generate an RSA key", error))
}

impl Reference {
    /// Checks that the cluster has the private key.
    pub(crate) fn check_exists(&self) -> Result<()> {
        self.call("find the key", A::SIGN, CryptoUser::handle).map(drop)
    }

    /// Signs data in the cluster.
    pub(crate) fn sign(&self, mechanism: &Mechanism, data: &[u8]) -> Result<Blob> {
        let skips_hashing = false;
        self.call("sign", A::SIGN, |user, key| user.sign(key, mechanism, data, skips_hashing))
    }

    /// Signs a digest in the cluster. If the mechanism includes a hash, the node skips the hashing step.
    pub(crate) fn sign_digest(&self, mechanism: &Mechanism, digest: &[u8]) -> Result<Blob> {
        let skips_hashing = mechanism.kind.spec().is_some_and(|spec| spec.hash.is_some());
        self.call("sign", A::SIGN, |user, key| user.sign(key, mechanism, digest, skips_hashing))
    }

    /// Decrypts data in the cluster.
    pub(crate) fn decrypt(&self, mechanism: &Mechanism, data: &[u8]) -> Result<Blob> {
        self.call("decrypt", A::DECRYPT, |user, key| user.decrypt(key, mechanism, data))
    }

    /// Runs `call` with a query for the private key. If the cluster has several copies of the key, the query
    /// prefers a copy whose attribute `usage` is true. `action` names the call in error messages.
    fn call<T>(
        &self,
        action: &str,
        usage: A,
        call: impl FnOnce(&CryptoUser, &KeyQuery) -> std::result::Result<T, CallError>,
    ) -> Result<T> {
        let process = Process::current()?;

        // The key is found by its public key. That works with every cluster profile, because nodes can search
        // by `CKA_PUBLIC_KEY_INFO` even if applications can't read the attribute.
        let template = Attributes::new()
            .with(A::CLASS, ObjectClass::PrivateKey.to_ck())
            .with(A::PUBLIC_KEY_INFO, self.public_key_info.as_slice());
        let key = KeyQuery {
            template,
            identifier: KeyIdentifier::PublicKey,
            usage: Some(usage),
            handle: Some(Handle(self.handle)),
        };

        call(&process.user, &key).map_err(|error| match error {
            CallError::NoKey => Reason::KeyNotFound.because(format!(
                "{} has no private key for the reference PEM with {self}: import or share that key, or \
                 write a new file with `strongroom key generate-file`",
                process.describe_user()
            )),
            error => process.convert_error(action, error),
        })
    }
}

/// Describes the file by the start of its public key, as `openssl pkey -text_pub` prints it. The file's name
/// is unknown, because OpenSSL doesn't pass it to an engine or a provider.
impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "handle {}", self.handle)?;

        let (name, bytes) = match PublicKey::from_info(&self.public_key_info) {
            Some(PublicKey::Rsa { modulus, .. }) => ("modulus", modulus),
            Some(PublicKey::Ec { point: key, .. } | PublicKey::Bytes { key, .. }) => ("public key", key),
            None => return Ok(()),
        };
        let prefix: Vec<String> = bytes.chunks(1).take(DISPLAYED_KEY_LEN).map(hex).collect();
        write!(f, " and {name} {}...", prefix.join(":"))
    }
}
