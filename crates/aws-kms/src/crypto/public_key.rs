//! `GetPublicKey`, which exports the public half of an asymmetric key.

use serde_json::{Value, json};
use strongroom_aws::Exception;

use crate::call::ApiCall;
use crate::clusters::hsm_exception;
use crate::keys::KeyInput;
use crate::keys::key_state::StateRule;
use crate::values::base64;
use crate::{Kms, errors};

impl Kms {
    pub(crate) fn get_public_key(&self, call: &ApiCall<'_>, input: KeyInput) -> Result<Value, Exception> {
        let key = self.find_by_id_or_alias(call, &input.key_id, StateRule::PublicKey)?;
        let properties = &key.properties;
        if !properties.spec.is_asymmetric() {
            return Err(errors::unsupported(format!(
                "{} has the key spec {}, and such keys have no public key.",
                key.arn(),
                properties.spec
            )));
        }

        let hsm = self.hsm_for(properties)?;
        let key_name = key.current_material_name()?;
        let public_key_info = hsm.public_key(&key_name).map_err(|error| hsm_exception(&key, error))?;

        Ok(json!({
            "KeyId": key.arn(),
            "PublicKey": base64(&public_key_info),
            "CustomerMasterKeySpec": properties.spec,
            "KeySpec": properties.spec,
            "KeyUsage": properties.usage,
            properties.usage.algorithms_member(): properties.spec.algorithms(properties.usage),
        }))
    }
}
