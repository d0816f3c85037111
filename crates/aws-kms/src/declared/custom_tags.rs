//! LocalStack's tags, by which `CreateKey` chooses a key's ID and material.

use base64ct::{Base64, Encoding};
use serde_json::Value;
use strongroom_aws::Exception;
use strongroom_model::Blob;
use zeroize::Zeroizing;

use super::CHOSEN_ID;
use super::material::PlainMaterial;
use crate::keys::specs::KeySpec;
use crate::keys::tags::TagInput;
use crate::records::MULTI_REGION_PREFIX;
use crate::{Kms, errors};

const ID_TAG: &str = "_custom_id_";
const MATERIAL_TAG: &str = "_custom_key_material_";

/// What the tags of a new key choose.
#[derive(Default)]
pub(crate) struct CustomTags {
    pub(crate) id: Option<String>,
    pub(crate) material: Option<PlainMaterial>,
}

impl Kms {
    /// Reads the tags, and removes that with the material. Outside of tests they are ordinary tags, as on
    /// AWS.
    pub(crate) fn take_custom_tags(
        &self,
        tags: &mut Vec<TagInput>,
        spec: KeySpec,
        is_multi_region: bool,
    ) -> Result<CustomTags, Exception> {
        if !self.config.is_for_tests {
            if tags.iter().any(|tag| [ID_TAG, MATERIAL_TAG].contains(&tag.tag_key.as_str())) {
                tracing::warn!("{ID_TAG} and {MATERIAL_TAG} have no effect without `fault_plans = true`");
            }
            return Ok(CustomTags::default());
        }

        let invalid = |tag, problem| errors::tag(format!("Invalid tag {tag}: its value {problem}."));
        let mut custom = CustomTags::default();
        if let Some(tag) = tags.iter().find(|tag| tag.tag_key == ID_TAG) {
            check_id(&tag.tag_value, is_multi_region).map_err(|problem| invalid(ID_TAG, problem))?;
            custom.id = Some(tag.tag_value.clone());
        }
        for tag in tags.extract_if(.., |tag| tag.tag_key == MATERIAL_TAG) {
            let material = read_material(&Zeroizing::new(tag.tag_value), spec);
            custom.material = Some(material.map_err(|problem| invalid(MATERIAL_TAG, problem))?);
        }
        Ok(custom)
    }
}

/// Removes key material from the `requestParameters` of a record in the trail.
pub(crate) fn without_material(mut parameters: Value) -> Value {
    if let Some(Value::Array(tags)) = parameters.get_mut("tags") {
        for mut tag in tags.extract_if(.., |tag| tag["tagKey"] == MATERIAL_TAG) {
            crate::values::wipe(&mut tag);
        }
    }
    parameters
}

fn check_id(id: &str, is_multi_region: bool) -> Result<(), String> {
    if is_multi_region && !id.starts_with(MULTI_REGION_PREFIX) {
        return Err(format!("must begin with {MULTI_REGION_PREFIX} for a multi-region key"));
    }
    CHOSEN_ID.violation(id).map_or(Ok(()), Err)
}

fn read_material(text: &str, spec: KeySpec) -> Result<PlainMaterial, String> {
    let bytes = Blob::from(Base64::decode_vec(text.trim()).map_err(|_| "must be Base64")?);
    if spec.is_asymmetric() {
        PlainMaterial::private(Some(spec), &bytes)
    } else {
        PlainMaterial::secret(spec, bytes)
    }
}
