//! The provider's requests to the cluster: logging in, and finding, generating, using and deleting keys.
//!
//! Fault plans (which inject failures) and recordings (which log calls) see a request only if it's sent with
//! a [`Call`], which names the equivalent PKCS#11 function. The provider's internal requests have none.

use std::sync::{Arc, Mutex, PoisonError};

use strongroom_client::{
    Call, CallError, Client, ClusterConfig, CryptoUser, KeyIdentifier, KeyQuery, Route, SendOptions,
    UserOptions, process_log,
};
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Function, Handle, KeyType, Mechanism, ObjectClass, ObjectInfo,
    ReturnCode, Usage, Value,
};
use strongroom_reference_pem::{PublicKey, der};
use strongroom_wire::{AttributeResult, Login, Operation, Request, Response};

use crate::algorithm::{Algorithm, with_curve};
use crate::credentials::Credentials;
use crate::error::{KspError, Result};
use crate::padding::Scheme;

/// The DER tag of an OCTET STRING.
const OCTET_STRING: u8 = 0x04;

/// All connections of this process. A connection is never removed. It remembers whether the cluster has
/// rejected its password, so that the password isn't retried.
static CONNECTIONS: Mutex<Vec<Arc<Hsm>>> = Mutex::new(Vec::new());

/// The connection to a cluster, as one crypto user.
pub(crate) struct Hsm {
    user: CryptoUser,
    login: Login,
}

/// The properties of a private key, as the cluster reports them.
pub(crate) struct Description {
    pub(crate) algorithm: Algorithm,
    pub(crate) bits: u32,
    pub(crate) usage: Usage,
    pub(crate) is_extractable: bool,
    pub(crate) label: Vec<u8>,
    pub(crate) public_key_info: Vec<u8>,
}

/// The mechanism and the templates with which a key pair is generated.
pub(crate) struct KeyPairRequest {
    pub(crate) mechanism: Mechanism,
    pub(crate) public: Attributes,
    pub(crate) private: Attributes,
}

/// A private key in the cluster. If the key is a session key, dropping this value deletes the key.
pub(crate) struct HsmKey {
    pub(crate) description: Description,
    hsm: Arc<Hsm>,
    locator: Locator,
}

/// How a key is addressed in the cluster.
enum Locator {
    /// A token key is found by its attributes, which stay the same when the cluster is restored from a
    /// backup.
    Token(KeyQuery),
    /// A session key is known only by its handle, which is valid in the cluster with this serial number. In a
    /// cluster that replaces that one, the handle may refer to another key.
    Session { handle: Handle, serial: Option<String> },
}

/// The attributes of a private key that a search result doesn't include.
struct KeyAttributes {
    label: Vec<u8>,
    public_key_info: Vec<u8>,
    is_extractable: bool,
}

impl Hsm {
    /// Logs in to a cluster, or reuses this process's login with the same configuration and credentials.
    pub(crate) fn log_in(config: ClusterConfig, credentials: Credentials) -> Result<Arc<Self>> {
        let Credentials { login, source } = credentials;
        let hsm = Self::get_or_create(config, login);

        match hsm.user.ensure_login() {
            Ok(()) => Ok(hsm),
            // The message doesn't name the user: if the PIN is only a password that contains a colon, the
            // supposed user name is part of that password.
            Err(CallError::Login(error)) if error.code == ReturnCode::PIN_INCORRECT => {
                Err(KspError::Fail(format!(
                    "the cluster rejects the password in {source}: use the password of a crypto user \
                     without a second factor"
                )))
            }
            Err(error) => Err(error.into()),
        }
    }

    fn get_or_create(config: ClusterConfig, login: Login) -> Arc<Self> {
        let mut connections = CONNECTIONS.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(existing) = connections.iter().find(|hsm| hsm.has_settings(&config, &login)) {
            return Arc::clone(existing);
        }

        let client = Client::new(config).log_to(process_log::write_client_message);
        let options = UserOptions { notifies_daemon: true, ..UserOptions::default() };
        let hsm = Arc::new(Self { user: CryptoUser::new(client, Some(login.clone()), options), login });
        connections.push(Arc::clone(&hsm));
        hsm
    }

    fn has_settings(&self, config: &ClusterConfig, login: &Login) -> bool {
        self.user.client().config() == config
            && self.login.user == login.user
            && self.login.password == login.password
    }

    /// Returns the private token keys whose label is `name`, or all private token keys if `name` is `None`.
    pub(crate) fn find(&self, name: Option<&str>) -> Result<Vec<ObjectInfo>> {
        let mut template = token_key_template(ObjectClass::PrivateKey);
        if let Some(name) = name {
            template = template.with(A::LABEL, name.as_bytes());
        }
        Ok(self.user.find_all(&template)?)
    }

    /// Opens a private key. Fails with [`KspError::NotSupported`] if the provider doesn't support the key's
    /// algorithm.
    pub(crate) fn open(self: &Arc<Self>, key: &ObjectInfo) -> Result<HsmKey> {
        let handle = key.handle;
        let KeyAttributes { label, public_key_info, is_extractable } = self.read_attributes(handle)?;
        let (algorithm, bits) = PublicKey::from_info(&public_key_info)
            .and_then(Algorithm::identify)
            .ok_or(KspError::NotSupported)?;

        let locator = if key.token {
            Locator::Token(KeyQuery {
                template: key_pair_template(ObjectClass::PrivateKey, &label, &public_key_info),
                identifier: KeyIdentifier::PublicKey,
                usage: None,
                handle: Some(handle),
            })
        } else {
            Locator::Session { handle, serial: self.serial() }
        };

        let description =
            Description { algorithm, bits, usage: key.usage, is_extractable, label, public_key_info };
        Ok(HsmKey { description, hsm: Arc::clone(self), locator })
    }

    /// Generates a key pair, and returns its private key.
    ///
    /// Other keys with the same name are deleted if `overwrite` is true. Otherwise they make the call fail
    /// with [`KspError::Exists`]. After any failure, the new pair is deleted again.
    pub(crate) fn generate(
        self: &Arc<Self>,
        request: KeyPairRequest,
        name: Option<&str>,
        overwrite: bool,
    ) -> Result<HsmKey> {
        let (public, private) =
            self.user.generate_key_pair(request.mechanism, request.public, request.private)?;

        // Duplicates are handled after the generation, because the cluster allows equal labels, and another
        // process may have taken the name meanwhile. This order also keeps the old key if the generation
        // fails.
        let result = self.open(&private).and_then(|key| {
            if let Some(name) = name {
                self.claim_name(name, private.handle, overwrite)?;
            }
            Ok(key)
        });

        if result.is_err() {
            self.discard(private.handle);
        }
        // The public half of a session key is deleted even on success. It's never used, because
        // `HsmKey::verify` imports a copy of its own.
        if result.is_err() || !public.token {
            self.discard(public.handle);
        }
        result
    }

    /// Ensures that `owner` is the only private key named `name`. Other keys with the name are deleted if
    /// `overwrite` is true, and are an error otherwise.
    fn claim_name(&self, name: &str, owner: Handle, overwrite: bool) -> Result<()> {
        for duplicate in self.find(Some(name))?.iter().filter(|key| key.handle != owner) {
            if !overwrite {
                return Err(KspError::Exists);
            }

            let attributes = self.read_attributes(duplicate.handle)?;
            self.destroy(duplicate.handle)?;
            self.destroy_public_keys(&attributes.label, &attributes.public_key_info);
        }
        Ok(())
    }

    fn read_attributes(&self, handle: Handle) -> Result<KeyAttributes> {
        // `PUBLIC_HALF` is the `SubjectPublicKeyInfo`, which nodes return under this type with every profile.
        let request =
            Request::GetAttributes { handle, types: vec![A::LABEL, A::PUBLIC_HALF, A::EXTRACTABLE] };
        let values = self.send(None, handle, &request)?.into_attributes().map_err(CallError::from)?;

        Ok(KeyAttributes {
            label: bytes_or_empty(values.first()),
            public_key_info: bytes_or_empty(values.get(1)),
            is_extractable: matches!(values.get(2), Some(AttributeResult::Value(Value::Bool(true)))),
        })
    }

    fn destroy(&self, handle: Handle) -> Result<()> {
        let call = Call::of(Function::C_DestroyObject.name());
        self.send(Some(call), handle, &Request::Destroy { handle }).map(drop)
    }

    /// Deletes the public keys that belong to a deleted private key. The private key's deletion can't be
    /// undone, so failures are only logged.
    fn destroy_public_keys(&self, label: &[u8], public_key_info: &[u8]) {
        let template = key_pair_template(ObjectClass::PublicKey, label, public_key_info);
        let keys = match self.user.find_all(&template) {
            Ok(keys) => keys,
            Err(error) => return warn_if_not_deleted(Err(error.into())),
        };

        // The loop continues after a failure: another user's copy of the public key can't be deleted, and
        // must not prevent the deletion of this user's copy.
        for key in keys {
            warn_if_not_deleted(self.destroy(key.handle));
        }
    }

    /// Deletes a key that the application doesn't know about. Fault plans and recordings don't see the
    /// request.
    fn discard(&self, handle: Handle) {
        warn_if_not_deleted(self.send(None, handle, &Request::Destroy { handle }).map(drop));
    }

    /// Sends a request to a node that has `key`.
    fn send(&self, call: Option<Call<'_>>, key: Handle, request: &Request) -> Result<Response> {
        let call = call.map(|call| Call { key: Some(key), ..call });
        let options = SendOptions { route: Route::Of(key), ..SendOptions::default() };
        Ok(self.user.send(call, request, options)?)
    }

    /// Returns the serial number of the cluster that the client reached most recently.
    fn serial(&self) -> Option<String> {
        self.user.client().cluster().map(|cluster| cluster.serial.clone())
    }
}

impl HsmKey {
    pub(crate) fn public_key(&self) -> PublicKey<'_> {
        PublicKey::from_info(&self.description.public_key_info).expect("`open` has parsed it")
    }

    pub(crate) fn sign(&self, scheme: Scheme, digest: &[u8]) -> Result<Blob> {
        let Scheme { mechanism, digested } = scheme;
        let (handle, serial) = match &self.locator {
            Locator::Token(query) => return Ok(self.hsm.user.sign(query, &mechanism, digest, digested)?),
            Locator::Session { handle, serial } => (*handle, serial),
        };

        let call = Call { mechanism: Some(mechanism.kind), ..Call::of(Function::C_Sign.name()) };
        let operation = Operation { key: handle, mechanism, data: digest.into() };
        let response = self.hsm.send(Some(call), handle, &Request::Sign { operation, digested })?;

        // If another cluster has replaced the original one, the signature may come from a different key, so
        // it's discarded.
        if self.hsm.serial() != *serial {
            return Err(KspError::BadKeyset);
        }
        Ok(response.into_bytes().map_err(CallError::from)?)
    }

    /// Verifies a signature with a temporary copy of the public key, because an imported private key has no
    /// public key object in the cluster.
    pub(crate) fn verify(&self, scheme: Scheme, digest: &[u8], signature: &[u8]) -> Result<()> {
        let Scheme { mechanism, digested } = scheme;
        let key = self.import_public_key()?;

        let call = Call { mechanism: Some(mechanism.kind), ..Call::of(Function::C_Verify.name()) };
        let operation = Operation { key, mechanism, data: digest.into() };
        let request = Request::Verify { operation, digested, signature: signature.into() };
        let result = self.hsm.send(Some(call), key, &request);

        self.hsm.discard(key);
        result.map(drop)
    }

    /// Creates a session object with this key's public key, and returns the object's handle.
    fn import_public_key(&self) -> Result<Handle> {
        let common = Attributes::new()
            .with(A::CLASS, ObjectClass::PublicKey.to_ck())
            .with(A::TOKEN, false)
            .with(A::VERIFY, true);
        let template = match self.public_key() {
            PublicKey::Rsa { modulus, exponent } => common
                .with(A::KEY_TYPE, KeyType::Rsa.to_ck())
                .with(A::MODULUS, modulus)
                .with(A::PUBLIC_EXPONENT, exponent),
            PublicKey::Ec { curve, point } => with_curve(common, curve)
                .with(A::KEY_TYPE, KeyType::Ec.to_ck())
                .with(A::EC_POINT, der::element(OCTET_STRING, point)),
            PublicKey::Bytes { .. } => return Err(KspError::NotSupported),
        };

        let response = self.hsm.user.send(None, &Request::Create { template }, SendOptions::default())?;
        Ok(response.into_object().map_err(CallError::from)?.handle)
    }

    /// Deletes a token key, together with its public keys of the same name. A session key is deleted only
    /// when this value is dropped.
    pub(crate) fn delete(&self) -> Result<()> {
        let Locator::Token(query) = &self.locator else { return Ok(()) };

        let call = Call::of(Function::C_DestroyObject.name());
        self.hsm.user.send_with_key(Some(call), query, |handle| Request::Destroy { handle })?;
        self.hsm.destroy_public_keys(&self.description.label, &self.description.public_key_info);
        Ok(())
    }
}

impl Drop for HsmKey {
    fn drop(&mut self) {
        // If the cluster has been replaced, the handle may refer to another key, which must not be deleted.
        if let Locator::Session { handle, serial } = &self.locator
            && self.hsm.serial() == *serial
        {
            self.hsm.discard(*handle);
        }
    }
}

fn token_key_template(class: ObjectClass) -> Attributes {
    Attributes::new().with(A::CLASS, class.to_ck()).with(A::TOKEN, true)
}

/// Returns the template that finds the public or the private key of a pair. It works with every cluster
/// profile, because nodes can search by `CKA_PUBLIC_KEY_INFO` even if applications can't read the attribute.
fn key_pair_template(class: ObjectClass, label: &[u8], public_key_info: &[u8]) -> Attributes {
    token_key_template(class).with(A::LABEL, label).with(A::PUBLIC_KEY_INFO, public_key_info)
}

fn bytes_or_empty(attribute: Option<&AttributeResult>) -> Vec<u8> {
    match attribute {
        Some(AttributeResult::Value(Value::Bytes(bytes))) => bytes.to_vec(),
        _ => Vec::new(),
    }
}

/// Logs a warning if a deletion has failed for a reason other than the key being gone already.
fn warn_if_not_deleted(result: Result<()>) {
    if let Err(error @ KspError::Fail(_)) = result {
        process_log::write(
            process_log::Level::Warn,
            format_args!("an unused key stays in the cluster: {error}"),
        );
    }
}
