//! Key material that a test supplies in plaintext, in a seed file or in a tag of `CreateKey`.

use strongroom_aws::hsm::Hsm;
use strongroom_client::Route;
use strongroom_crypto::{Encoded, parse_pkcs8};
use strongroom_model::{AttributeType as A, Attributes, Blob, ObjectInfo, Result as HsmResult};
use strongroom_wire::Request;

use super::error::ValueError;
use crate::keys::specs::KeySpec;
use crate::keys::{material_id, material_template, store_material};
use crate::records::SharedProperties;

/// A validated secret key or private key, as the PKCS#11 attributes that create it in a cluster.
#[derive(PartialEq)]
pub(crate) struct PlainMaterial {
    pub(super) spec: KeySpec,
    attributes: Attributes,
}

impl PlainMaterial {
    /// Accepts the raw bytes of an AES key or an HMAC key, if their length is right for `spec`.
    pub(super) fn from_secret_key(spec: KeySpec, value: Blob) -> Result<Self, ValueError> {
        if value.len() as u64 != spec.secret_len() {
            return Err(ValueError::WrongSecretLength { len: value.len(), spec });
        }
        Ok(Self { spec, attributes: Attributes::new().with(A::VALUE, value) })
    }

    /// Parses a private key in PKCS#8, PKCS#1 or SEC 1. If `expected` is given, the key must have that spec.
    pub(super) fn from_private_key(expected: Option<KeySpec>, der: &[u8]) -> Result<Self, ValueError> {
        let Encoded::PrivateKey(pkcs8) = Encoded::detect(der) else {
            return Err(ValueError::NotPrivateKey);
        };
        let (key_type, attributes, key) =
            parse_pkcs8(&pkcs8).map_err(|_| ValueError::UnreadablePrivateKey)?;

        let size = key.size();
        let curve = attributes.bytes(A::EC_PARAMS);
        let spec = *KeySpec::ALL
            .iter()
            .find(|spec| spec.key_type() == key_type && spec.matches_key(size, curve))
            .ok_or(ValueError::UnsupportedSizeOrCurve)?;

        if let Some(expected) = expected
            && spec != expected
        {
            return Err(ValueError::WrongSpec { actual: spec, expected });
        }
        Ok(Self { spec, attributes })
    }

    /// Stores the material in the cluster, and returns its ID. The ID depends only on the material and on the
    /// KMS key's ID, so ciphertexts from one test run can be decrypted in another.
    pub(super) fn store(&self, hsm: &Hsm, properties: &SharedProperties) -> HsmResult<String> {
        store_material(hsm, properties, |template| self.create_object(hsm, template))
    }

    /// Computes the ID that [`Self::store`] would return. The computation needs the key in the cluster, so
    /// this creates a temporary object there, and destroys it again.
    pub(super) fn compute_id(&self, hsm: &Hsm, properties: &SharedProperties) -> HsmResult<String> {
        let object = self.create_object(hsm, material_template(properties).with(A::TOKEN, false))?;
        let id = material_id(hsm, properties, object.handle);
        hsm.discard(object.handle);
        id
    }

    fn create_object(&self, hsm: &Hsm, mut template: Attributes) -> HsmResult<ObjectInfo> {
        for (attribute, value) in self.attributes.clone() {
            template.set(attribute, value);
        }
        Ok(hsm.send(Route::Any, &Request::Create { template })?.into_object()?)
    }
}
