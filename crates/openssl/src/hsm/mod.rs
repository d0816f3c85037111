//! Uses the keys in the cluster. Nothing in this folder knows OpenSSL.

mod calls;
mod login_gate;
mod process;
mod settings;

use std::fmt;

use strongroom_client::Call;
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Handle, Mechanism, MechanismType, ObjectClass, Value, hex,
};
use strongroom_reference_pem::PublicKey;
use strongroom_wire::{Answer, Operation, Request, Response};

use self::process::Process;
pub(crate) use self::settings::{Interface, load};
use crate::failure::{Failure, Reason, Result};

/// The most copies of a private key that a search compares.
const MAX_COPIES: u32 = 16;
/// The bytes of a public key that a message shows.
const SHOWN: usize = 8;

/// The private key that a key file refers to.
#[derive(Clone, Debug)]
pub(crate) struct Reference {
    /// The file's public part, as a `SubjectPublicKeyInfo`. It identifies the key.
    pub(crate) public_key_info: Vec<u8>,
    /// The file's handle. It may come from another cluster, so it only chooses between copies of a key.
    pub(crate) handle: u64,
}

/// Logs in, unless this process is logged in.
pub(crate) fn log_in() -> Result<()> {
    Process::current()?.log_in().map(drop)
}

/// Generates an RSA key pair in the cluster.
pub(crate) fn generate_rsa(bits: u64, exponent: &[u8]) -> Result<Reference> {
    let process = Process::current()?;
    let token = Attributes::new().with(A::TOKEN, true);
    let public = token.clone().with(A::MODULUS_BITS, bits).with(A::PUBLIC_EXPONENT, exponent);
    let public = public.with(A::VERIFY, true).with(A::ENCRYPT, true);
    let private = token.with(A::PRIVATE, true).with(A::SIGN, true).with(A::DECRYPT, true);
    let mechanism = Mechanism::plain(MechanismType::RSA_PKCS_KEY_PAIR_GEN);
    let call = Call { mechanism: Some(mechanism.kind), ..Call::of("C_GenerateKeyPair") };
    // A second attempt could leave a second key, so a harmless request finds out whether the login has ended.
    process.logged_in(|_| process.ask(&Request::Info))?;
    let Response::Pair { private, .. } =
        process.send(call, "generate an RSA key", &Request::GeneratePair { mechanism, public, private })?
    else {
        return Err(unexpected());
    };
    let read = Request::GetAttributes { handle: private.handle, types: vec![A::PUBLIC_HALF] };
    let Response::Answers(answers) = process.logged_in(|_| process.ask(&read))? else {
        return Err(unexpected());
    };
    let [Answer::Value(Value::Bytes(info))] = answers.as_slice() else { return Err(unexpected()) };
    Ok(Reference { public_key_info: info.to_vec(), handle: private.handle.0 })
}

impl Reference {
    /// Checks that the cluster has the private key.
    pub(crate) fn check(&self) -> Result<()> {
        let process = Process::current()?;
        process.logged_in(|login| self.locate(process, login, A::SIGN)).map(drop)
    }

    /// Signs data. `digested`: the data is already the digest by the mechanism's hash.
    pub(crate) fn sign(&self, mechanism: &Mechanism, data: &[u8], digested: bool) -> Result<Blob> {
        self.operate(("C_Sign", "sign"), A::SIGN, mechanism, data, |operation| Request::Sign {
            operation,
            digested,
        })
    }

    /// Decrypts data.
    pub(crate) fn decrypt(&self, mechanism: &Mechanism, data: &[u8]) -> Result<Blob> {
        self.operate(("C_Decrypt", "decrypt"), A::DECRYPT, mechanism, data, Request::Decrypt)
    }

    fn operate(
        &self,
        (function, action): (&str, &str),
        usage: A,
        mechanism: &Mechanism,
        data: &[u8],
        request: impl Fn(Operation) -> Request,
    ) -> Result<Blob> {
        let process = Process::current()?;
        let send = |key| {
            let call = Call { function, mechanism: Some(mechanism.kind), key: Some(key) };
            process.send(
                call,
                action,
                &request(Operation { key, mechanism: mechanism.clone(), data: data.into() }),
            )
        };
        let response = process.logged_in(|login| {
            let key = self.locate(process, login, usage)?;
            match send(key) {
                // Somebody may have deleted the key and imported it again.
                Err(failure) if failure.reason == Reason::KeyNotFound => {
                    match self.find(process, login, usage)? {
                        same if same == key => Err(failure),
                        other => send(other),
                    }
                }
                result => result,
            }
        })?;
        match response {
            Response::Bytes(bytes) => Ok(bytes),
            _ => Err(unexpected()),
        }
    }

    fn locate(&self, process: &Process, login: u64, usage: A) -> Result<Handle> {
        process
            .known_key(login, usage, &self.public_key_info)
            .map_or_else(|| self.find(process, login, usage), Ok)
    }

    /// Asks the cluster for the private key. Of several copies, it prefers one that allows `usage`.
    fn find(&self, process: &Process, login: u64, usage: A) -> Result<Handle> {
        // Nodes compare this attribute under every profile, also where applications can't read it.
        let template = Attributes::new().with(A::CLASS, ObjectClass::PrivateKey.to_ck());
        let template = template.with(A::PUBLIC_KEY_INFO, self.public_key_info.as_slice());
        let request = Request::Find { template, after: None, limit: MAX_COPIES };
        let Response::Found(found) = process.send(Call::of("C_FindObjects"), "find the key", &request)?
        else {
            return Err(unexpected());
        };
        let best =
            found.objects.iter().max_by_key(|key| (key.usage.allows(usage), key.handle.0 == self.handle));
        let key = best.map(|key| key.handle);
        process.note_key(login, usage, &self.public_key_info, key);
        key.ok_or_else(|| {
            Reason::KeyNotFound.because(format!(
                "{} has no private key for the reference PEM with {self}: import or share that key, or write a new file with \
                 `strongroom key generate-file`",
                process.owner()
            ))
        })
    }
}

/// Describes the file as `openssl pkey -text_pub` shows it. OpenSSL doesn't tell an engine or a provider the file's name.
impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "handle {}", self.handle)?;
        let (name, bytes) = match PublicKey::from_info(&self.public_key_info) {
            Some(PublicKey::Rsa { modulus, .. }) => ("modulus", modulus),
            Some(PublicKey::Ec { point: key, .. } | PublicKey::Bytes { key, .. }) => ("public key", key),
            None => return Ok(()),
        };
        let shown: Vec<String> = bytes.chunks(1).take(SHOWN).map(hex).collect();
        write!(f, " and {name} {}...", shown.join(":"))
    }
}

pub(crate) fn unexpected() -> Failure {
    Reason::ClusterAway.because("the node's answer doesn't match the request")
}
