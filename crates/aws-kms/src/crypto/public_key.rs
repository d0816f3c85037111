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
        let core = &key.core;
        if !core.spec.is_asymmetric() {
            return Err(errors::unsupported(format!(
                "{} has the key spec {}, and such keys have no public key.",
                key.arn(),
                core.spec
            )));
        }

        let hsm = self.hsm_for(core)?;
        let name = key.current_material_name()?;
        let public_key_info = hsm.public_key(&name).map_err(|error| hsm_exception(&key, error))?;

        Ok(json!({
            "KeyId": key.arn(),
            "PublicKey": base64(&public_key_info),
            "CustomerMasterKeySpec": core.spec,
            "KeySpec": core.spec,
            "KeyUsage": core.usage,
            core.usage.algorithms_member(): core.spec.algorithms(core.usage),
        }))
    }
}
