//! Signs documents with a key in an HSM.

use std::path::Path;

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, Result, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::types::AuthPin;

/// The curve P-256, as an ASN.1 object identifier.
const P256: [u8; 10] = [0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];

const LABEL: &str = "documents";

/// A session with the HSM, and the key.
pub struct Signer {
    session: Session,
    private_key: ObjectHandle,
    public_key: ObjectHandle,
}

impl Signer {
    /// Logs in and finds the key. The first signer creates it.
    pub fn new(module: &Path, pin: &str) -> Result<Self> {
        let hsm = Pkcs11::new(module)?;
        unless_done(hsm.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)))?;
        let slot = *hsm.get_slots_with_token()?.first().ok_or(Error::NotSupported)?;
        let session = hsm.open_rw_session(slot)?;
        unless_done(session.login(UserType::User, Some(&AuthPin::new(pin.into()))))?;
        let label = || Attribute::Label(LABEL.into());
        let find = |class| session.find_objects(&[Attribute::Class(class), label()]);
        let (public_key, private_key) =
            match (&*find(ObjectClass::PUBLIC_KEY)?, &*find(ObjectClass::PRIVATE_KEY)?) {
                ([public, ..], [private, ..]) => (*public, *private),
                _ => {
                    let curve = Attribute::EcParams(P256.to_vec());
                    let public = [label(), Attribute::Token(true), curve, Attribute::Verify(true)];
                    let private = [label(), Attribute::Token(true), Attribute::Sign(true)];
                    session.generate_key_pair(&Mechanism::EccKeyPairGen, &public, &private)?
                }
            };
        Ok(Self { session, private_key, public_key })
    }

    /// Signs a document.
    pub fn sign(&self, document: &[u8]) -> Result<Vec<u8>> {
        self.session.sign(&Mechanism::EcdsaSha256, self.private_key, document)
    }

    /// Returns whether a signature belongs to a document. An error means that the HSM couldn't tell.
    pub fn verify(&self, document: &[u8], signature: &[u8]) -> Result<bool> {
        match self.session.verify(&Mechanism::EcdsaSha256, self.public_key, document, signature) {
            Err(Error::Pkcs11(RvError::SignatureInvalid | RvError::SignatureLenRange, _)) => Ok(false),
            other => other.map(|()| true),
        }
    }
}

/// Accepts that an earlier signer of this process has initialised the module, or has logged in.
fn unless_done(result: Result<()>) -> Result<()> {
    match result {
        Err(Error::Pkcs11(RvError::CryptokiAlreadyInitialized | RvError::UserAlreadyLoggedIn, _)) => Ok(()),
        other => other,
    }
}
