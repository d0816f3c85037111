//! `strongroom key set-attribute`, which changes one attribute of a key.

use serde_json::json;
use strongroom_model::{AttributeType, Attributes, Role, Value};
use strongroom_wire::Request;

use super::{display_name, duplicates, find_one};
use crate::args::{ApprovalOption, OneKey};
use crate::attributes::{self, Filter};
use crate::error::CliError;
use crate::output::{Output, paragraph};
use crate::session::SessionManager;

/// Sets the attribute `name` of the key that matches the filter.
pub(super) fn run(
    sessions: &SessionManager,
    OneKey { access, filter }: &OneKey,
    name: &str,
    value: &str,
    approval: &ApprovalOption,
) -> Result<Output, CliError> {
    let (attribute, value) = attributes::parse(name, value)?;
    let filter = Filter::parse(filter)?;

    // Only officers can set `trusted`, so that attribute logs in as an officer by default. All other
    // attributes are set by the key's owner.
    let default_role = if attribute == AttributeType::TRUSTED { Role::Admin } else { Role::CryptoUser };
    let (session, extras) = sessions.login_with_approval(access, default_role, approval)?;
    let key = find_one(&session, &filter, "so none was changed")?;

    // Setting `token=true` on a session key turns it into a token key, which needs a `Persist` request.
    let handle = key.handle;
    let request = if attribute == AttributeType::TOKEN && value == Value::Bool(true) && !key.token {
        Request::Persist { handle }
    } else {
        Request::SetAttributes { handle, template: Attributes::new().with(attribute, value) }
    };
    let changed = session.call_with_extras(Some(handle), &extras, &request)?.into_object()?;

    if [AttributeType::LABEL, AttributeType::ID].contains(&attribute) {
        duplicates::warn_of_collisions(&session, &changed, None);
    }

    let key_name = display_name(&session, changed.handle);
    let text = paragraph(format!("Set the attribute {name} of the key {key_name}."));
    Ok(text.with_json(json!({"message": "Attribute set successfully"})))
}
