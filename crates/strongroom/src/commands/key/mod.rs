//! `strongroom key`, which creates, lists, changes, shares, wraps and deletes keys.
//!
//! The subcommands print the same JSON as cloudhsm-cli. Most subcommands have their own module. They select
//! existing keys with `search.rs`, and build the attributes of new keys with `template.rs`.

mod describe;
mod duplicates;
mod generate;
mod generate_file;
mod id;
mod import_file;
mod import_pem;
mod list;
mod replicate;
mod search;
mod selection;
mod set_attribute;
mod template;
mod unwrap;
mod usages;
mod wrap;
mod wrap_mechanisms;

use serde_json::json;
use strongroom_model::{AttributeType, Blob, ObjectClass, ObjectInfo, Role};
use strongroom_wire::Request;

use self::describe::Creation;
pub(crate) use self::describe::display_name;
pub(crate) use self::search::{find, find_half, find_one};
use self::selection::Selection;
use crate::args::{Import, KeyCommand, OneKey, Share};
use crate::attributes::Filter;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer, Text, paragraph};
use crate::session::{Session, SessionManager, node_views};

/// Whether a command grants or revokes another user's access to a key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sharing {
    Share,
    Unshare,
}

/// Runs a subcommand of `key`.
pub(crate) fn run(
    sessions: &SessionManager,
    command: &KeyCommand,
    printer: Printer,
) -> Result<Output, CliError> {
    match command {
        KeyCommand::List { access, filter, verbose, max_items, starting_token } => {
            let paging = list::PagingOptions {
                max_items: max_items.map(|items| items as usize),
                starting_token: starting_token.as_deref(),
            };
            list::run(sessions, access, filter, *verbose, &paging, printer.is_text())
        }
        KeyCommand::Delete { key, pair } => delete(sessions, key, *pair),
        KeyCommand::GenerateAsymmetricPair(command) => generate::run_pair(sessions, command),
        KeyCommand::GenerateSymmetric(command) => generate::run_symmetric(sessions, command),
        KeyCommand::GenerateFile { key, encoding, path } => {
            generate_file::run(sessions, key, *encoding, path)
        }
        KeyCommand::Import(Import::File(arguments)) => import_file::run(sessions, arguments),
        KeyCommand::Import(Import::Pem { new_key, path, key_type_class, wrapping_filter }) => {
            import_pem::run(sessions, new_key, path, *key_type_class, wrapping_filter)
        }
        KeyCommand::SetAttribute { key, name, value, pair, approval } => {
            set_attribute::run(sessions, key, name, value, *pair, approval)
        }
        KeyCommand::Share(arguments) => change_sharing(sessions, arguments, Sharing::Share),
        KeyCommand::Unshare(arguments) => change_sharing(sessions, arguments, Sharing::Unshare),
        KeyCommand::Wrap(command) => wrap::run(sessions, command),
        KeyCommand::Unwrap(command) => unwrap::run(sessions, command),
        KeyCommand::Replicate { key, clusters } => replicate::run(sessions, key, clusters),
    }
}

/// Deletes the key that matches the filter, or with `is_pair` its whole key pair.
fn delete(
    sessions: &SessionManager,
    OneKey { access, filter }: &OneKey,
    is_pair: bool,
) -> Result<Output, CliError> {
    let filter = Filter::parse(filter)?;
    let session = sessions.login(access, Role::CryptoUser)?;
    let keys = Selection::find(&session, &filter, is_pair, "so none was deleted")?;

    keys.change_each(|&ObjectInfo { handle, .. }| {
        Ok(session.call_for_object(handle, &Request::Destroy { handle })?.into_done()?)
    })?;

    let text = paragraph(format!("Deleted {} {}.", keys.names(), session.describe_login()));
    Ok(text.with_json(json!({"message": "Key deleted successfully"})))
}

/// Shares a key with another crypto user, or stops sharing it.
fn change_sharing(
    sessions: &SessionManager,
    arguments: &Share,
    sharing: Sharing,
) -> Result<Output, CliError> {
    let shared = sharing == Sharing::Share;
    let Share { key: OneKey { access, filter }, username, role, approval } = arguments;
    if *role != Role::CryptoUser {
        let message = format!("keys can be shared only with crypto users, not with the role {role}");
        return Err(CliError::new(ErrorCode::Usage, message));
    }

    let filter = Filter::parse(filter)?;
    let (session, extras) = sessions.login_with_approval(access, Role::CryptoUser, approval)?;
    let consequence = if shared { "so none was shared" } else { "so none was unshared" };
    let key = find_half(&session, &filter, ObjectClass::PrivateKey, consequence)?;

    let request = Request::Share { handle: key.handle, user: username.clone(), shared };
    session.call_with_extras(Some(key.handle), &extras, &request)?.into_done()?;
    if shared {
        duplicates::warn_of_collisions(&session, &key, Some(username));
    }

    let name = display_name(&session, key.handle);
    let state = if shared { "now" } else { "no longer" };
    let message = if shared { "Key shared successfully" } else { "Key unshared successfully" };
    Ok(paragraph(format!("The key {name} is {state} shared with {username}."))
        .with_json(json!({"message": message})))
}

/// Returns the output of a command that has created one key, and warns about likely mistakes in the key's
/// attributes. `attribute_options` has the values of the command's `--attributes`.
fn report_new_key(
    creation: Creation,
    session: &Session,
    key: &ObjectInfo,
    attribute_options: &[String],
) -> Result<Output, CliError> {
    duplicates::warn_of_collisions(session, key, None);

    let view = node_views::describe_key(session, key)?;
    let text = describe::append_new_key(Text::new(), creation, &view);
    let mut data = json!({"key": view});
    if creation == Creation::Imported {
        data["message"] = "Successfully imported key".into();
    }

    let warning = usages::missing_usage_warning(key, "--attributes", attribute_options);
    usages::finish_with_warnings(session, text, data, [warning])
}

/// Reads attributes whose values are byte strings. The value is empty if the key doesn't have or doesn't
/// reveal the attribute.
fn read_byte_attributes<const N: usize>(
    session: &Session,
    key: &ObjectInfo,
    types: [AttributeType; N],
) -> Result<[Blob; N], CliError> {
    let attributes = session.attributes(key.handle, &types)?;
    Ok(types.map(|attribute| attributes.bytes(attribute).unwrap_or_default().into()))
}
