//! The tags `_custom_id_` and `_custom_key_material_`, with which a `CreateKey` request chooses the new key's
//! ID and material. They are compatible with LocalStack's tags of the same names.

use base64ct::{Base64, Encoding};
use serde_json::Value;
use strongroom_aws::Exception;
use strongroom_model::Blob;
use zeroize::Zeroizing;

use super::error::ValueError;
use super::material::PlainMaterial;
use super::{DECLARED_ID, check_text};
use crate::keys::specs::KeySpec;
use crate::keys::tags::TagInput;
use crate::records::MULTI_REGION_PREFIX;
use crate::values::wipe;
use crate::{Kms, errors};

const ID_TAG: &str = "_custom_id_";
const MATERIAL_TAG: &str = "_custom_key_material_";

/// The key ID and the key material that the tags of a `CreateKey` request declare.
#[derive(Default)]
pub(crate) struct CustomTags {
    pub(crate) id: Option<String>,
    pub(crate) material: Option<PlainMaterial>,
}

impl Kms {
    /// Parses the custom tags of a new key, and removes the tag with the material from `tags`, so that the
    /// material is never stored as a tag.
    ///
    /// Unless KMS is configured for tests, both tags are ordinary tags, as on AWS. The daemon's setting
    /// `fault_plans = true` turns on that configuration.
    pub(crate) fn take_custom_tags(
        &self,
        tags: &mut Vec<TagInput>,
        spec: KeySpec,
        is_multi_region: bool,
    ) -> Result<CustomTags, Exception> {
        if !self.config.is_for_tests {
            if tags.iter().any(|tag| tag.tag_key == ID_TAG || tag.tag_key == MATERIAL_TAG) {
                tracing::warn!("{ID_TAG} and {MATERIAL_TAG} have no effect without `fault_plans = true`");
            }
            return Ok(CustomTags::default());
        }

        let mut custom = CustomTags::default();
        if let Some(tag) = tags.iter().find(|tag| tag.tag_key == ID_TAG) {
            check_id(&tag.tag_value, is_multi_region).map_err(|error| invalid_tag(ID_TAG, &error))?;
            custom.id = Some(tag.tag_value.clone());
        }

        for tag in tags.extract_if(.., |tag| tag.tag_key == MATERIAL_TAG) {
            let material = parse_material(&Zeroizing::new(tag.tag_value), spec);
            custom.material = Some(material.map_err(|error| invalid_tag(MATERIAL_TAG, &error))?);
        }
        Ok(custom)
    }
}

/// Removes the tag with key material from the `requestParameters` of a CloudTrail event, and wipes the tag.
pub(crate) fn without_material(mut parameters: Value) -> Value {
    if let Some(Value::Array(tags)) = parameters.get_mut("tags") {
        for mut tag in tags.extract_if(.., |tag| tag["tagKey"] == MATERIAL_TAG) {
            wipe(&mut tag);
        }
    }
    parameters
}

fn check_id(id: &str, is_multi_region: bool) -> Result<(), ValueError> {
    if is_multi_region && !id.starts_with(MULTI_REGION_PREFIX) {
        return Err(ValueError::MissingMultiRegionPrefix);
    }
    check_text(&DECLARED_ID, id)
}

/// Parses Base64 that encodes either a private key in DER or the raw bytes of a secret key.
fn parse_material(base64: &str, spec: KeySpec) -> Result<PlainMaterial, ValueError> {
    let bytes = Blob::from(Base64::decode_vec(base64.trim()).map_err(|_| ValueError::NotBase64)?);
    if spec.is_asymmetric() {
        PlainMaterial::from_private_key(Some(spec), &bytes)
    } else {
        PlainMaterial::from_secret_key(spec, bytes)
    }
}

fn invalid_tag(tag: &str, error: &ValueError) -> Exception {
    errors::tag(format!("Invalid tag {tag}: its value {error}."))
}
