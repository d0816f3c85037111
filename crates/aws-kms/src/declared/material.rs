//! Key material that a test supplies as plaintext.

use strongroom_aws::hsm::Hsm;
use strongroom_client::Route;
use strongroom_crypto::{Encoded, parse_pkcs8};
use strongroom_model::{AttributeType as A, Attributes, Blob, ObjectInfo, Result as HsmResult};
use strongroom_wire::Request;

use crate::keys::import::{fingerprint, store, template};
use crate::keys::specs::KeySpec;
use crate::records::Core;

/// A secret or private key. Errors follow the name of its member, and repeat nothing of it.
#[derive(PartialEq)]
pub(crate) struct PlainMaterial {
    pub(super) spec: KeySpec,
    attributes: Attributes,
}

impl PlainMaterial {
    pub(super) fn secret(spec: KeySpec, value: Blob) -> Result<Self, String> {
        if value.len() as u64 != spec.secret_len() {
            return Err(format!("has {} bytes, and {spec} needs {}", value.len(), spec.secret_len()));
        }
        Ok(Self { spec, attributes: Attributes::new().with(A::VALUE, value) })
    }

    /// Parses a key in PKCS#8, PKCS#1 or SEC 1, which must have the `wanted` spec.
    pub(super) fn private(wanted: Option<KeySpec>, der: &[u8]) -> Result<Self, String> {
        let Encoded::PrivateKey(pkcs8) = Encoded::of(der) else {
            return Err("is no unencrypted private key".to_owned());
        };
        let damaged = |_| "is damaged, or of an algorithm that KMS lacks".to_owned();
        let (key_type, attributes, key) = parse_pkcs8(&pkcs8).map_err(damaged)?;
        let size = key.size();

        let fits =
            |spec: &KeySpec| spec.key_type() == key_type && spec.fits(size, attributes.bytes(A::EC_PARAMS));
        let spec = KeySpec::TEXTS.iter().filter_map(|name| name.parse().ok()).find(fits);

        match (spec, wanted) {
            (None, _) => Err("has a size or a curve that KMS lacks".to_owned()),
            (Some(spec), Some(wanted)) if spec != wanted => {
                Err(format!("is a key of {spec}, not of {wanted}"))
            }
            (Some(spec), _) => Ok(Self { spec, attributes }),
        }
    }

    /// Stores it in the cluster, and returns its ID. That's the same in every installation.
    pub(super) fn store(&self, hsm: &Hsm, core: &Core) -> HsmResult<String> {
        store(hsm, core, |template| self.create(hsm, template))
    }

    /// Returns the ID that [`Self::store`] would return.
    pub(super) fn id(&self, hsm: &Hsm, core: &Core) -> HsmResult<String> {
        let object = self.create(hsm, template(core).with(A::TOKEN, false))?;
        let id = fingerprint(hsm, core, object.handle);
        hsm.discard(object.handle);
        id
    }

    fn create(&self, hsm: &Hsm, mut template: Attributes) -> HsmResult<ObjectInfo> {
        for (attribute, value) in self.attributes.clone() {
            template.set(attribute, value);
        }
        Ok(hsm.send(Route::Any, &Request::Create { template })?.into_object()?)
    }
}
