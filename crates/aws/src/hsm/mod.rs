//! A service's access to its keys in a cluster.
//!
//! KMS, Private CA and the external key store (XKS) proxy are ordinary clients of a cluster. Each logs in as
//! a crypto user (a user who can own and use keys), and finds its keys by label among that user's keys.

pub mod key_generation;

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_client::{
    CallError, Client, ClusterConfig, CryptoUser, KeyIdentifier, KeyQuery, Route, SendOptions, UserOptions,
};
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Error, Handle, KeyType, Mechanism, MechanismType, ObjectClass,
    ObjectInfo, Params, Result, ReturnCode, Role, UserName,
};
use strongroom_wire::{Availability, Login, Operation, Request, Response, UnexpectedResponse};

/// How long a call waits for a node's response, in milliseconds. AWS SDKs time out after a minute.
const CALL_TIMEOUT_MS: u64 = 5000;
/// How long a call tries to reconnect to an unreachable cluster, in milliseconds.
const RECONNECT_TIMEOUT_MS: u64 = 1000;

/// A service's connection to a cluster, as a crypto user. Dropping the connection logs the user out.
pub struct Hsm(CryptoUser);

/// Opens an [`Hsm`] on first use, and again after the user's password has changed. A service whose password
/// was rejected therefore recovers as soon as an officer (an administrator) has set the right password.
///
/// A change is detected through the user's *login epoch*, a counter whose new value invalidates the user's
/// existing logins.
pub struct LazyHsm {
    connect: Box<dyn Fn() -> std::result::Result<Hsm, ConnectError> + Send + Sync>,
    login_epoch: Box<dyn Fn() -> Option<u64> + Send + Sync>,
    is_missing: Box<dyn Fn() -> bool + Send + Sync>,
    /// The open connection, and the login epoch that the user had when the connection was opened.
    current: Mutex<Option<(Arc<Hsm>, Option<u64>)>>,
}

/// Why a [`LazyHsm`] can't open a connection. The cause is kept as a message, because its type belongs to the
/// program that hosts the service.
#[derive(Debug, thiserror::Error)]
#[error("{cause}")]
pub struct ConnectError {
    cause: String,
}

impl ConnectError {
    /// Creates an error with the same message as `cause`.
    pub fn new(cause: impl fmt::Display) -> Self {
        Self { cause: cause.to_string() }
    }
}

/// The attributes by which a service finds a key. A handle wouldn't do, because handles change when a cluster
/// is restored from a backup.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct KeyName {
    /// The key's `CKA_CLASS`, which distinguishes the halves of a key pair.
    pub class: ObjectClass,
    /// The key's `CKA_LABEL`.
    pub label: String,
    /// The key's `CKA_ID`, in hexadecimal. If the ID is empty, the label identifies the key.
    pub id: String,
}

impl KeyName {
    /// Returns the same name with another class, for example to find the public half of a private key.
    pub fn as_class(&self, class: ObjectClass) -> Self {
        Self { class, ..self.clone() }
    }

    /// Returns the attributes that identify the key.
    pub fn attributes(&self) -> Attributes {
        let attributes =
            Attributes::new().with(A::CLASS, self.class.to_ck()).with(A::LABEL, self.label.as_bytes());
        if self.id.is_empty() { attributes } else { attributes.with(A::ID, self.id.as_bytes()) }
    }

    fn query(&self) -> KeyQuery {
        let identifier = if self.id.is_empty() { KeyIdentifier::Label } else { KeyIdentifier::Id };
        KeyQuery { template: self.attributes(), identifier, ..KeyQuery::default() }
    }

    /// Converts the error of a call that used this key. Lookup errors get a message with the key's label.
    fn call_error(&self, error: CallError) -> Error {
        match error {
            CallError::NoKey => {
                Error::new(ReturnCode::KEY_HANDLE_INVALID, format!("the cluster has no key {}", self.label))
            }
            CallError::AmbiguousKey => Error::new(
                ReturnCode::ARGUMENTS_BAD,
                format!("several keys have the label {}: rename or delete all but one", self.label),
            ),
            error => error.into(),
        }
    }

    /// Returns the template for a token key with this name, in which the attributes in `usages` are true.
    pub fn template(&self, class: ObjectClass, usages: &[A]) -> Attributes {
        let template = self.as_class(class).attributes().with(A::TOKEN, true);
        usages.iter().fold(template, |template, usage| template.with(*usage, true))
    }
}

impl LazyHsm {
    /// Creates a lazy connection from two callbacks.
    ///
    /// `connect` returns a connection that hasn't logged in yet. `login_epoch` returns the login epoch of the
    /// crypto user, or `None` if the cluster or the user doesn't exist.
    pub fn new(
        connect: impl Fn() -> std::result::Result<Hsm, ConnectError> + Send + Sync + 'static,
        login_epoch: impl Fn() -> Option<u64> + Send + Sync + 'static,
    ) -> Self {
        Self {
            connect: Box::new(connect),
            login_epoch: Box::new(login_epoch),
            is_missing: Box::new(|| false),
            current: Mutex::default(),
        }
    }

    /// Sets the callback that [`Self::is_missing`] calls. Without one, the cluster never counts as missing.
    #[must_use]
    pub fn missing_if(self, is_missing: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self { is_missing: Box::new(is_missing), ..self }
    }

    /// Returns whether the cluster's files are gone although the cluster was never deleted.
    pub fn is_missing(&self) -> bool {
        (self.is_missing)()
    }

    /// Returns the current connection, or opens a new one if there is none or the login epoch has changed.
    pub fn get(&self) -> std::result::Result<Arc<Hsm>, ConnectError> {
        let mut current = self.current.lock();

        // Reconnect only if the user's login epoch has changed. If there is no epoch, the cluster may be lost
        // and need a restore from a backup. Keep the old connection then, because `connect` would create an
        // empty cluster in its place.
        if let Some((hsm, epoch)) = &*current
            && (self.login_epoch)().is_none_or(|latest| Some(latest) == *epoch)
        {
            return Ok(Arc::clone(hsm));
        }

        let hsm = Arc::new((self.connect)()?);
        let outdated = current.replace((Arc::clone(&hsm), (self.login_epoch)()));

        // Dropping the outdated connection logs out. Unlock first, so that other calls don't wait for that.
        drop(current);
        drop(outdated);
        Ok(hsm)
    }
}

impl Hsm {
    /// Prepares a connection without any I/O. The first call connects and logs in.
    pub fn new(config: ClusterConfig, user: UserName, password: Blob) -> Self {
        let config = ClusterConfig {
            call_timeout_ms: CALL_TIMEOUT_MS,
            reconnect_ms: RECONNECT_TIMEOUT_MS,
            availability: Availability::OneNode,
            ..config
        };
        let login = Login { role: Role::CryptoUser, user: Some(user), password };
        Self(CryptoUser::new(Client::new(config), Some(login), UserOptions::default()))
    }

    /// Logs the crypto user in, unless the user is already logged in.
    pub fn log_in(&self) -> Result<()> {
        Ok(self.0.ensure_login()?)
    }

    /// Changes the crypto user's password.
    pub fn change_password(&self, new: Blob) -> Result<()> {
        Ok(self.0.change_password(new)?)
    }

    /// Checks that the cluster works, by encrypting and decrypting data with a temporary session key.
    pub fn self_test(&self) -> Result<()> {
        let template = Attributes::new()
            .with(A::CLASS, ObjectClass::SecretKey.to_ck())
            .with(A::KEY_TYPE, KeyType::Aes.to_ck())
            .with(A::TOKEN, false)
            .with(A::VALUE_LEN, 32)
            .with(A::ENCRYPT, true)
            .with(A::DECRYPT, true);
        let request =
            Request::GenerateKey { mechanism: Mechanism::plain(MechanismType::AES_KEY_GEN), template };
        let key = self.send(Route::Any, &request)?.into_object()?.handle;

        // Delete the key before looking at the result, so that a failed test doesn't leave the key behind.
        let plaintext = Blob::from(&[0; 32][..]);
        let decrypted = self.encrypt_and_decrypt(key, plaintext.clone());
        self.discard(key);

        if decrypted? == plaintext { Ok(()) } else { Err(UnexpectedResponse.into()) }
    }

    fn encrypt_and_decrypt(&self, key: Handle, plaintext: Blob) -> Result<Blob> {
        let encrypt = Request::Encrypt(Operation { key, mechanism: gcm(&[]), data: plaintext });
        let ciphertext = self.send(Route::Of(key), &encrypt)?.into_bytes()?;

        let decrypt = Request::Decrypt(Operation { key, mechanism: gcm(&[]), data: ciphertext });
        Ok(self.send(Route::Of(key), &decrypt)?.into_bytes()?)
    }

    /// Sends a request to the node that `route` selects.
    pub fn send(&self, route: Route, request: &Request) -> Result<Response> {
        Ok(self.0.send(None, request, SendOptions { route, ..SendOptions::default() })?)
    }

    /// Finds a key, and sends the request that `build_request` returns for the key's handle.
    pub fn with_key(&self, key: &KeyName, build_request: impl Fn(Handle) -> Request) -> Result<Response> {
        self.0.send_with_key(None, &key.query(), build_request).map_err(|error| key.call_error(error))
    }

    /// Finds the key with this name. Fails if no key or more than one key matches.
    pub fn find(&self, key: &KeyName) -> Result<ObjectInfo> {
        self.0.find(&key.query()).map_err(|error| key.call_error(error))
    }

    /// Deletes the secret key, or both halves of the key pair, with this name. A missing key isn't an error.
    pub fn delete(&self, key: &KeyName) -> Result<()> {
        for class in [ObjectClass::SecretKey, ObjectClass::PrivateKey, ObjectClass::PublicKey] {
            let result = self.with_key(&key.as_class(class), |handle| Request::Destroy { handle });
            if let Err(error) = result
                && !error.is_missing_object()
            {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Deletes a session key. A failure is ignored, because the key disappears with its session anyway.
    pub fn discard(&self, handle: Handle) {
        let _ = self.send(Route::Of(handle), &Request::Destroy { handle });
    }

    /// Generates a key pair whose private key can't leave the cluster. `parameters` are the public key
    /// attributes that the mechanism requires, such as the curve or the modulus size.
    pub fn generate_pair(
        &self,
        key: &KeyName,
        mechanism: Mechanism,
        parameters: Attributes,
        public_usages: &[A],
        private_usages: &[A],
    ) -> Result<()> {
        let mut public = key.template(ObjectClass::PublicKey, public_usages);
        for (attribute, value) in parameters {
            public.set(attribute, value);
        }
        let private = key
            .template(ObjectClass::PrivateKey, private_usages)
            .with(A::SENSITIVE, true)
            .with(A::EXTRACTABLE, false);

        self.0.generate_key_pair(mechanism, public, private)?;
        Ok(())
    }

    /// Returns the public half of a key, as a DER-encoded SubjectPublicKeyInfo.
    pub fn public_key(&self, key: &KeyName) -> Result<Blob> {
        self.attribute(self.find(key)?.handle, A::PUBLIC_HALF)
    }

    /// Signs `data`, which is the digest of a message if `digested` is set, and the message itself otherwise.
    pub fn sign(&self, key: &KeyName, mechanism: &Mechanism, data: &[u8], digested: bool) -> Result<Blob> {
        self.0.sign(&key.query(), mechanism, data, digested).map_err(|error| key.call_error(error))
    }

    /// Encrypts data with the named key.
    pub fn encrypt(&self, key: &KeyName, mechanism: &Mechanism, data: &[u8]) -> Result<Blob> {
        self.0.encrypt(&key.query(), mechanism, data).map_err(|error| key.call_error(error))
    }

    /// Decrypts data with the named key.
    pub fn decrypt(&self, key: &KeyName, mechanism: &Mechanism, data: &[u8]) -> Result<Blob> {
        self.0.decrypt(&key.query(), mechanism, data).map_err(|error| key.call_error(error))
    }

    /// Returns `len` bytes from the cluster's random number generator.
    pub fn random(&self, len: u32) -> Result<Blob> {
        Ok(self.send(Route::Any, &Request::Random { len })?.into_bytes()?)
    }

    /// Encrypts data with AES-GCM. The cluster generates the IV, and the result starts with that IV.
    pub fn seal(&self, key: &KeyName, aad: &[u8], data: &[u8]) -> Result<Blob> {
        self.encrypt(key, &gcm(aad), data)
    }

    /// Decrypts the result of [`Self::seal`].
    pub fn open(&self, key: &KeyName, aad: &[u8], sealed: &[u8]) -> Result<Blob> {
        self.decrypt(key, &gcm(aad), sealed)
    }

    /// Reads an attribute of a session key, and then deletes the key, even if reading failed.
    pub fn take(&self, object: &ObjectInfo, attribute: A) -> Result<Blob> {
        let value = self.attribute(object.handle, attribute);
        self.discard(object.handle);
        value
    }

    /// Reads one attribute of an object.
    pub fn attribute(&self, handle: Handle, attribute: A) -> Result<Blob> {
        Ok(self.0.attribute(handle, attribute)?)
    }
}

impl Drop for Hsm {
    fn drop(&mut self) {
        // Logging out fails only if the cluster has rejected the password, in which case there is no login.
        let _ = self.0.log_out();
    }
}

/// Returns AES-GCM with an empty IV. The cluster then generates the IV and prepends it to the ciphertext when
/// it encrypts, and reads the IV from the ciphertext when it decrypts.
fn gcm(aad: &[u8]) -> Mechanism {
    let params = Params::Gcm { iv: Blob::new(), aad: Blob::from(aad), tag_bits: 128 };
    Mechanism { kind: MechanismType::AES_GCM, params }
}

/// Returns whether an error means that no node executed the request.
pub fn is_unreachable(error: &Error) -> bool {
    matches!(
        error.code,
        ReturnCode::TOKEN_NOT_PRESENT
            | ReturnCode::DEVICE_ERROR
            | ReturnCode::DEVICE_REMOVED
            | ReturnCode::FUNCTION_FAILED
    )
}
