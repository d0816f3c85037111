//! A service of AWS as a crypto user of a cluster, which finds its keys by label. KMS and Private CA use their keys through this,
//! like any application.

#![forbid(unsafe_code)]

use std::collections::HashMap;

use parking_lot::{Mutex, RwLock};
use strongroom_client::{Client, ClusterConfig, Route, SendOptions};
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Error, Handle, KeyType, Mechanism, MechanismType, ObjectClass,
    ObjectInfo, Params, Result, ReturnCode, Role, UserName, Value,
};
use strongroom_wire::{Answer, Availability, Login, Operation, Request, Response};

/// The number of the only session on a cluster.
const SESSION: u64 = 1;
/// How long a call waits for an answer, in milliseconds. Clients of AWS give up after a minute.
const CALL_TIMEOUT_MS: u64 = 5000;
/// How long a call waits for a cluster that has gone, in milliseconds.
const RECONNECT_MS: u64 = 1000;

/// The connection to a cluster, with the login of a crypto user.
pub struct Hsm {
    client: Client,
    user: UserName,
    password: Mutex<Blob>,
    /// Handles that were found before.
    handles: RwLock<HashMap<KeyName, Handle>>,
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

    /// Returns the template of a token key with this name, and these usages.
    pub fn template(&self, class: ObjectClass, usages: &[A]) -> Attributes {
        let template = self.as_class(class).attributes().with(A::TOKEN, true);
        usages.iter().fold(template, |template, usage| template.with(*usage, true))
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
        Self { client: Client::new(config), user, password: Mutex::new(password), handles: RwLock::default() }
    }

    /// Logs in.
    pub fn log_in(&self) -> Result<()> {
        let password = self.password.lock();
        // A restore ends the login, and the restored cluster gives the handles of lost keys to new ones.
        self.handles.write().clear();
        self.client.login(SESSION, self.login(password.clone()))
    }

    /// Changes the user's password.
    pub fn change_password(&self, new: Blob) -> Result<()> {
        let mut password = self.password.lock();
        self.client.set_pin(SESSION, self.login(password.clone()), new.clone())?;
        *password = new;
        Ok(())
    }

    fn login(&self, password: Blob) -> Login {
        Login { role: Role::CryptoUser, user: Some(self.user.clone()), password }
    }

    /// Checks that the cluster can carry out calls: encrypts something with a session key, and decrypts it.
    pub fn try_out(&self) -> Result<()> {
        let template = Attributes::new()
            .with(A::CLASS, ObjectClass::SecretKey.to_ck())
            .with(A::KEY_TYPE, KeyType::Aes.to_ck())
            .with(A::TOKEN, false)
            .with(A::VALUE_LEN, 32)
            .with(A::ENCRYPT, true)
            .with(A::DECRYPT, true);
        let request =
            Request::GenerateKey { mechanism: Mechanism::plain(MechanismType::AES_KEY_GEN), template };
        let Response::Object(object) = self.send(Route::Any, &request)? else { return Err(unexpected()) };
        let key = object.handle;
        let carry_out = |request| self.send(Route::Of(key), &request).and_then(bytes);
        let data = Blob::from(&[0; 32][..]);
        let outcome = carry_out(Request::Encrypt(Operation { key, mechanism: gcm(&[]), data: data.clone() }))
            .and_then(|data| carry_out(Request::Decrypt(Operation { key, mechanism: gcm(&[]), data })));
        // The session's end would delete it, too.
        let _ = self.send(Route::Of(key), &Request::Destroy { handle: key });
        if outcome? == data { Ok(()) } else { Err(unexpected()) }
    }

    /// Logs out.
    pub fn log_out(&self) {
        self.client.close_session(SESSION);
        // It fails if no node answers, and then the login has ended or ends with its ticket.
        let _ = self.client.logout();
    }

    /// Sends a request. Logs in before if necessary.
    pub fn send(&self, route: Route, request: &Request) -> Result<Response> {
        if self.client.identity().is_none() {
            self.log_in()?;
        }
        match self.send_once(route, request) {
            Err(error) if error.code == ReturnCode::USER_NOT_LOGGED_IN => {
                self.log_in()?;
                self.send_once(route, request)
            }
            answer => answer,
        }
    }

    fn send_once(&self, route: Route, request: &Request) -> Result<Response> {
        let options = SendOptions { route, session: SESSION, ..SendOptions::default() };
        self.client.send(request, options).map(|answer| answer.response)
    }

    /// Sends the request that `make` returns for a key's handle.
    pub fn with_key(&self, key: &KeyName, make: impl Fn(Handle) -> Request) -> Result<Response> {
        let known = self.handles.read().get(key).copied();
        if let Some(handle) = known {
            match self.send_once(Route::Of(handle), &make(handle)) {
                // The cluster may have been replaced by one from a backup.
                Err(error) if is_missing(&error) || error.code == ReturnCode::USER_NOT_LOGGED_IN => {}
                answer => return answer,
            }
        }
        let handle = self.find(key)?;
        self.handles.write().insert(key.clone(), handle);
        self.send(Route::Of(handle), &make(handle))
    }

    /// Finds a key.
    pub fn find(&self, key: &KeyName) -> Result<Handle> {
        self.describe(key).map(|object| object.handle)
    }

    /// Finds a key, and returns its properties.
    pub fn describe(&self, key: &KeyName) -> Result<ObjectInfo> {
        let request = Request::Find { template: key.attributes(), after: None, limit: 1 };
        let search = || match self.send(Route::Any, &request)? {
            Response::Found(found) => Ok(found.objects.into_iter().next()),
            _ => Err(unexpected()),
        };
        // If the login has just ended, the first search finds no private key, and the second logs in.
        let found = match search()? {
            None => search()?,
            found => found,
        };
        found.ok_or_else(|| {
            Error::new(ReturnCode::KEY_HANDLE_INVALID, format!("the cluster has no key {}", key.label))
        })
    }

    /// Deletes a key and its other half, if they exist.
    pub fn delete(&self, key: &KeyName) -> Result<()> {
        for class in [ObjectClass::SecretKey, ObjectClass::PrivateKey, ObjectClass::PublicKey] {
            let key = key.as_class(class);
            self.handles.write().remove(&key);
            match self.find(&key) {
                Ok(handle) => drop(self.send(Route::Of(handle), &Request::Destroy { handle })?),
                Err(error) if error.code == ReturnCode::KEY_HANDLE_INVALID => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Generates a key pair whose private key can't leave the cluster. `size` has the attributes that the mechanism needs.
    pub fn generate_pair(
        &self,
        key: &KeyName,
        mechanism: Mechanism,
        size: Attributes,
        public_usages: &[A],
        private_usages: &[A],
    ) -> Result<()> {
        let mut public = key.template(ObjectClass::PublicKey, public_usages);
        size.into_iter().for_each(|(attribute, value)| drop(public.set(attribute, value)));
        let private = key
            .template(ObjectClass::PrivateKey, private_usages)
            .with(A::SENSITIVE, true)
            .with(A::EXTRACTABLE, false);
        self.send(Route::Any, &Request::GeneratePair { mechanism, public, private }).map(drop)
    }

    /// Returns the public half of a key, as SubjectPublicKeyInfo in DER.
    pub fn public_key(&self, key: &KeyName) -> Result<Blob> {
        self.attribute(self.find(key)?, A::PUBLIC_HALF)
    }

    /// Signs a message, or its digest.
    pub fn sign(&self, key: &KeyName, mechanism: &Mechanism, data: &Blob, digested: bool) -> Result<Blob> {
        bytes(self.with_key(key, |key| Request::Sign {
            operation: Operation { key, mechanism: mechanism.clone(), data: data.clone() },
            digested,
        })?)
    }

    /// Returns random bytes.
    pub fn random(&self, len: u32) -> Result<Blob> {
        bytes(self.send(Route::Any, &Request::Random { len })?)
    }

    /// Encrypts data with AES-GCM. The cluster generates the initialisation vector, which begins the result.
    pub fn seal(&self, key: &KeyName, aad: &[u8], data: &Blob) -> Result<Blob> {
        bytes(self.with_key(key, |key| {
            Request::Encrypt(Operation { key, mechanism: gcm(aad), data: data.clone() })
        })?)
    }

    /// Decrypts the result of [`Self::seal`].
    pub fn open(&self, key: &KeyName, aad: &[u8], sealed: &[u8]) -> Result<Blob> {
        let make = |key| Request::Decrypt(Operation { key, mechanism: gcm(aad), data: Blob::from(sealed) });
        bytes(self.with_key(key, make)?)
    }

    /// Returns the value of an attribute of a session key, and deletes the key.
    pub fn take(&self, object: &ObjectInfo, attribute: A) -> Result<Blob> {
        let handle = object.handle;
        let value = self.attribute(handle, attribute);
        // The session's end would delete it, too.
        let _ = self.send(Route::Of(handle), &Request::Destroy { handle });
        value
    }

    /// Returns the value of an attribute.
    pub fn attribute(&self, handle: Handle, attribute: A) -> Result<Blob> {
        let request = Request::GetAttributes { handle, types: vec![attribute] };
        match self.send(Route::Of(handle), &request)? {
            Response::Answers(answers) => match answers.into_iter().next() {
                Some(Answer::Value(Value::Bytes(value))) => Ok(value),
                _ => Err(unexpected()),
            },
            _ => Err(unexpected()),
        }
    }
}

impl Drop for Hsm {
    fn drop(&mut self) {
        self.log_out();
    }
}

fn gcm(aad: &[u8]) -> Mechanism {
    let params = Params::Gcm { iv: Blob::new(), aad: Blob::from(aad), tag_bits: 128 };
    Mechanism { kind: MechanismType::AES_GCM, params }
}

/// Returns whether an error means that the cluster doesn't have the key.
pub fn is_missing(error: &Error) -> bool {
    matches!(error.code, ReturnCode::KEY_HANDLE_INVALID | ReturnCode::OBJECT_HANDLE_INVALID)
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

/// Returns the bytes of a response.
pub fn bytes(response: Response) -> Result<Blob> {
    match response {
        Response::Bytes(bytes) => Ok(bytes),
        _ => Err(unexpected()),
    }
}

/// Returns the error for a response of another kind than its request has.
pub fn unexpected() -> Error {
    Error::new(ReturnCode::DEVICE_ERROR, "the node's answer doesn't match the request")
}
