//! `strongroom key set-attribute`, which changes one attribute of a key or a key pair.

use serde_json::json;
use strongroom_model::{AttributeType, Attributes, ObjectClass, ObjectInfo, Role, Value};
use strongroom_wire::Request;

use super::duplicates;
use super::selection::Selection;
use crate::args::{ApprovalOption, OneKey};
use crate::attributes::{self, Filter};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};
use crate::session::SessionManager;

/// Sets the attribute `name` of the key that matches the filter, or with `is_pair` of its whole key pair.
pub(super) fn run(
    sessions: &SessionManager,
    OneKey { access, filter }: &OneKey,
    name: &str,
    value: &str,
    is_pair: bool,
    approval: &ApprovalOption,
) -> Result<Output, CliError> {
    let (attribute, value) = attributes::parse(name, value)?;
    let filter = Filter::parse(filter)?;
    let is_label_or_id = [AttributeType::LABEL, AttributeType::ID].contains(&attribute);
    if is_pair && !is_label_or_id {
        let message =
            format!("--pair can change only the attributes label and id: to change {name}, omit --pair");
        return Err(CliError::new(ErrorCode::Usage, message));
    }

    // Only officers can set `trusted`, so that attribute logs in as an officer by default. All other
    // attributes are set by the key's owner.
    let default_role = if attribute == AttributeType::TRUSTED { Role::Admin } else { Role::CryptoUser };
    let (session, extras) = sessions.login_with_approval(access, default_role, approval)?;
    let keys = Selection::find(&session, &filter, is_pair, "so none was changed")?;

    let changed = keys.change_each(|key| {
        let request = build_request(key, attribute, &value);
        // An approval is valid for one request, and only the private key of a pair can require one.
        let response = if is_pair && key.class != ObjectClass::PrivateKey {
            session.call_for_object(key.handle, &request)?
        } else {
            session.call_with_extras(Some(key.handle), &extras, &request)?
        };
        Ok(response.into_object()?)
    })?;

    if is_label_or_id {
        duplicates::warn_of_collisions(&session, &changed[0], None);
    }

    let text = paragraph(format!("Set the attribute {name} of {}.", keys.names()));
    Ok(text.with_json(json!({"message": "Attribute set successfully"})))
}

fn build_request(key: &ObjectInfo, attribute: AttributeType, value: &Value) -> Request {
    // Setting `token=true` on a session key turns it into a token key, which needs a `Persist` request.
    let handle = key.handle;
    if attribute == AttributeType::TOKEN && *value == Value::Bool(true) && !key.token {
        return Request::Persist { handle };
    }
    Request::SetAttributes { handle, template: Attributes::new().with(attribute, value.clone()) }
}
