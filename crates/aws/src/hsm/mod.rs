//! The keys of a service in a cluster. KMS, Private CA and the XKS proxy use them as any application would,
//! and find them by label, among the keys that their crypto user owns.

pub mod key_generation;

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

/// How long a call waits for an answer, in milliseconds. Clients of AWS give up after a minute.
const CALL_TIMEOUT_MS: u64 = 5000;
/// How long a call waits for a cluster that has gone, in milliseconds.
const RECONNECT_MS: u64 = 1000;

/// A service's connection to a cluster, as a crypto user. Dropping it logs out.
pub struct Hsm(CryptoUser);

/// Opens an [`Hsm`] when a service first needs it, and again when the user's password has changed. So a
/// service whose password was refused recovers as soon as an officer has set the right one.
pub struct LazyHsm {
    connect: Box<dyn Fn() -> std::result::Result<Hsm, String> + Send + Sync>,
    user_epoch: Box<dyn Fn() -> Option<u64> + Send + Sync>,
    is_missing: Box<dyn Fn() -> bool + Send + Sync>,
    /// The connection, and the user's epoch before its login.
    current: Mutex<Option<(Arc<Hsm>, Option<u64>)>>,
}

/// How a service finds a key in a cluster: handles change when a cluster is restored from a backup.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct KeyName {
    /// `CKA_CLASS`.
    pub class: ObjectClass,
    /// `CKA_LABEL`.
    pub label: String,
    /// `CKA_ID`, in hexadecimal. If it's empty, the label identifies the key.
    pub id: String,
}

impl KeyName {
    /// Returns the name of another half of the same key.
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

    /// Converts the error of a call with this key.
    fn error(&self, error: CallError) -> Error {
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

    /// Returns the template of a token key with this name, and these usages.
    pub fn template(&self, class: ObjectClass, usages: &[A]) -> Attributes {
        let template = self.as_class(class).attributes().with(A::TOKEN, true);
        usages.iter().fold(template, |template, usage| template.with(*usage, true))
    }
}

impl LazyHsm {
    /// `connect` returns a connection that hasn't logged in, or why there is none. `user_epoch` returns the
    /// login epoch of its user, or `None` if the cluster or the user doesn't exist.
    pub fn new(
        connect: impl Fn() -> std::result::Result<Hsm, String> + Send + Sync + 'static,
        user_epoch: impl Fn() -> Option<u64> + Send + Sync + 'static,
    ) -> Self {
        Self {
            connect: Box::new(connect),
            user_epoch: Box::new(user_epoch),
            is_missing: Box::new(|| false),
            current: Mutex::default(),
        }
    }

    /// Sets the function behind [`Self::is_missing`].
    #[must_use]
    pub fn missing_if(self, is_missing: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self { is_missing: Box::new(is_missing), ..self }
    }

    /// Returns whether the cluster's files are gone, although nobody has deleted it.
    pub fn is_missing(&self) -> bool {
        (self.is_missing)()
    }

    /// Returns the connection, or the error of `connect`.
    pub fn get(&self) -> std::result::Result<Arc<Hsm>, String> {
        let mut current = self.current.lock();
        // Without an epoch the cluster may be lost, and `connect` would create an empty one in place of its
        // backup.
        if let Some((hsm, epoch)) = &*current
            && (self.user_epoch)().is_none_or(|now| Some(now) == *epoch)
        {
            return Ok(Arc::clone(hsm));
        }
        let hsm = Arc::new((self.connect)()?);
        let outdated = current.replace((Arc::clone(&hsm), (self.user_epoch)()));
        // Other calls don't wait for the logout.
        drop(current);
        drop(outdated);
        Ok(hsm)
    }
}

impl Hsm {
    /// Prepares a connection. The first call connects and logs in.
    pub fn new(config: ClusterConfig, user: UserName, password: Blob) -> Self {
        let config = ClusterConfig {
            call_timeout_ms: CALL_TIMEOUT_MS,
            reconnect_ms: RECONNECT_MS,
            availability: Availability::OneNode,
            ..config
        };
        let login = Login { role: Role::CryptoUser, user: Some(user), password };
        Self(CryptoUser::new(Client::new(config), Some(login), UserOptions::default()))
    }

    /// Logs in, unless there is a login.
    pub fn log_in(&self) -> Result<()> {
        Ok(self.0.ensure_login()?)
    }

    /// Changes the user's password.
    pub fn change_password(&self, new: Blob) -> Result<()> {
        Ok(self.0.change_password(new)?)
    }

    /// Checks that the cluster can carry out calls: encrypts something with a session key, and decrypts it.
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
        let send = |request| Ok::<_, Error>(self.send(Route::Of(key), &request)?.into_bytes()?);
        let data = Blob::from(&[0; 32][..]);
        let outcome = send(Request::Encrypt(Operation { key, mechanism: gcm(&[]), data: data.clone() }))
            .and_then(|data| send(Request::Decrypt(Operation { key, mechanism: gcm(&[]), data })));
        self.discard(key);
        if outcome? == data { Ok(()) } else { Err(UnexpectedResponse.into()) }
    }

    /// Sends a request.
    pub fn send(&self, route: Route, request: &Request) -> Result<Response> {
        Ok(self.0.send(None, request, SendOptions { route, ..SendOptions::default() })?)
    }

    /// Sends the request that `make` returns for a key's handle.
    pub fn with_key(&self, key: &KeyName, make: impl Fn(Handle) -> Request) -> Result<Response> {
        self.0.send_with_key(None, &key.query(), make).map_err(|error| key.error(error))
    }

    /// Finds a key.
    pub fn find(&self, key: &KeyName) -> Result<ObjectInfo> {
        self.0.find(&key.query()).map_err(|error| key.error(error))
    }

    /// Deletes a key and its other half, if they exist.
    pub fn delete(&self, key: &KeyName) -> Result<()> {
        for class in [ObjectClass::SecretKey, ObjectClass::PrivateKey, ObjectClass::PublicKey] {
            match self.with_key(&key.as_class(class), |handle| Request::Destroy { handle }) {
                Err(error) if !error.is_missing_object() => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Deletes a session key. If that fails, the key ends with the session.
    pub fn discard(&self, handle: Handle) {
        let _ = self.send(Route::Of(handle), &Request::Destroy { handle });
    }

    /// Generates a key pair whose private key can't leave the cluster. `size` has the attributes that the
    /// mechanism needs.
    pub fn generate_pair(
        &self,
        key: &KeyName,
        mechanism: Mechanism,
        size: Attributes,
        public_usages: &[A],
        private_usages: &[A],
    ) -> Result<()> {
        let mut public = key.template(ObjectClass::PublicKey, public_usages);
        for (attribute, value) in size {
            public.set(attribute, value);
        }
        let private = key
            .template(ObjectClass::PrivateKey, private_usages)
            .with(A::SENSITIVE, true)
            .with(A::EXTRACTABLE, false);
        self.0.generate_key_pair(mechanism, public, private)?;
        Ok(())
    }

    /// Returns the public half of a key, as SubjectPublicKeyInfo in DER.
    pub fn public_key(&self, key: &KeyName) -> Result<Blob> {
        self.attribute(self.find(key)?.handle, A::PUBLIC_HALF)
    }

    /// Signs a message, or its digest.
    pub fn sign(&self, key: &KeyName, mechanism: &Mechanism, data: &[u8], digested: bool) -> Result<Blob> {
        self.0.sign(&key.query(), mechanism, data, digested).map_err(|error| key.error(error))
    }

    /// Encrypts data.
    pub fn encrypt(&self, key: &KeyName, mechanism: &Mechanism, data: &[u8]) -> Result<Blob> {
        self.0.encrypt(&key.query(), mechanism, data).map_err(|error| key.error(error))
    }

    /// Decrypts data.
    pub fn decrypt(&self, key: &KeyName, mechanism: &Mechanism, data: &[u8]) -> Result<Blob> {
        self.0.decrypt(&key.query(), mechanism, data).map_err(|error| key.error(error))
    }

    /// Returns random bytes.
    pub fn random(&self, len: u32) -> Result<Blob> {
        Ok(self.send(Route::Any, &Request::Random { len })?.into_bytes()?)
    }

    /// Encrypts data with AES-GCM. The cluster generates the IV, which begins the result.
    pub fn seal(&self, key: &KeyName, aad: &[u8], data: &[u8]) -> Result<Blob> {
        self.encrypt(key, &gcm(aad), data)
    }

    /// Decrypts the result of [`Self::seal`].
    pub fn open(&self, key: &KeyName, aad: &[u8], sealed: &[u8]) -> Result<Blob> {
        self.decrypt(key, &gcm(aad), sealed)
    }

    /// Returns the value of an attribute of a session key, and deletes the key.
    pub fn take(&self, object: &ObjectInfo, attribute: A) -> Result<Blob> {
        let value = self.attribute(object.handle, attribute);
        self.discard(object.handle);
        value
    }

    /// Returns the value of an attribute.
    pub fn attribute(&self, handle: Handle, attribute: A) -> Result<Blob> {
        Ok(self.0.attribute(handle, attribute)?)
    }
}

impl Drop for Hsm {
    fn drop(&mut self) {
        // This fails only if the cluster has refused the password, and then there is no login.
        let _ = self.0.log_out();
    }
}

fn gcm(aad: &[u8]) -> Mechanism {
    let params = Params::Gcm { iv: Blob::new(), aad: Blob::from(aad), tag_bits: 128 };
    Mechanism { kind: MechanismType::AES_GCM, params }
}

/// Returns whether an error means that no node carried out the request.
pub fn is_unreachable(error: &Error) -> bool {
    matches!(
        error.code,
        ReturnCode::TOKEN_NOT_PRESENT
            | ReturnCode::DEVICE_ERROR
            | ReturnCode::DEVICE_REMOVED
            | ReturnCode::FUNCTION_FAILED
    )
}
