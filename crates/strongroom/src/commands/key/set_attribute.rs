//! `strongroom key set-attribute`.

use serde_json::json;
use strongroom_model::{AttributeType, Attributes, Role, Value};
use strongroom_wire::Request;

use super::{duplicates, find_one, named};
use crate::args::{ApprovalOption, OneKey};
use crate::attributes::{self, Filter};
use crate::error::CliError;
use crate::output::{Output, paragraph};
use crate::session::SessionManager;

/// Changes an attribute of a key. Officers set `trusted`, the key's owner all others.
pub(super) fn set(
    sessions: &SessionManager,
    OneKey { access, filter }: &OneKey,
    name: &str,
    value: &str,
    approval: &ApprovalOption,
) -> Result<Output, CliError> {
    let (attribute, value) = attributes::parse(name, value)?;
    let filter = Filter::parse(filter)?;
    let usual = if attribute == AttributeType::TRUSTED { Role::Admin } else { Role::CryptoUser };
    let (session, extras) = sessions.login_with_approval(access, usual, approval)?;
    let key = find_one(&session, &filter, "so none was changed")?;
    let handle = key.handle;
    let request = if attribute == AttributeType::TOKEN && value == Value::Bool(true) && !key.token {
        Request::Persist { handle }
    } else {
        let mut template = Attributes::new();
        template.set(attribute, value);
        Request::SetAttributes { handle, template }
    };
    let changed = session.call_with_extras(Some(handle), &extras, &request)?.into_object()?;
    if [AttributeType::LABEL, AttributeType::ID].contains(&attribute) {
        duplicates::warn_of_collisions(&session, &changed, None);
    }

    let text = paragraph(format!("Set the attribute {name} of the key {}.", named(&session, changed.handle)));
    Ok(text.with_json(json!({"message": "Attribute set successfully"})))
}
