//! `strongroom key ...`.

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
mod set_attribute;
mod template;
mod unwrap;
mod usages;
mod wrap;

use serde_json::json;
use strongroom_model::{ObjectClass, ObjectInfo, Role};
use strongroom_wire::Request;

pub(crate) use self::describe::named;
pub(crate) use self::search::{find, find_half, find_one};
use crate::args::{Import, KeyCommand, OneKey, Share};
use crate::attributes::Filter;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer, Text, paragraph};
use crate::session::{Session, SessionManager, node_views};

/// Manages keys. The output is that of cloudhsm-cli.
pub(crate) fn run(
    sessions: &SessionManager,
    command: &KeyCommand,
    printer: Printer,
) -> Result<Output, CliError> {
    match command {
        KeyCommand::List { access, filter, verbose, max_items, starting_token } => {
            let page = list::Page {
                max_items: max_items.map(|items| items as usize),
                starting_token: starting_token.as_deref(),
            };
            list::run(sessions, access, filter, *verbose, &page, printer.is_text())
        }
        KeyCommand::Delete(key) => delete(sessions, key),
        KeyCommand::GenerateAsymmetricPair(command) => generate::pair(sessions, command),
        KeyCommand::GenerateSymmetric(command) => generate::symmetric(sessions, command),
        KeyCommand::GenerateFile { key, encoding, path } => {
            generate_file::run(sessions, key, *encoding, path)
        }
        KeyCommand::Import(Import::File(arguments)) => import_file::run(sessions, arguments),
        KeyCommand::Import(Import::Pem { new_key, path, key_type_class, wrapping_filter }) => {
            import_pem::run(sessions, new_key, path, *key_type_class, wrapping_filter)
        }
        KeyCommand::SetAttribute { key, name, value, approval } => {
            set_attribute::set(sessions, key, name, value, approval)
        }
        KeyCommand::Share(arguments) => share(sessions, arguments, true),
        KeyCommand::Unshare(arguments) => share(sessions, arguments, false),
        KeyCommand::Wrap(command) => wrap::run(sessions, command),
        KeyCommand::Unwrap(command) => unwrap::run(sessions, command),
        KeyCommand::Replicate { key, clusters } => replicate::run(sessions, key, clusters),
    }
}

/// Describes a new key with all attributes. `verb` says how it came to be, and `given` has its
/// `--attributes`.
fn made(verb: &str, session: &Session, key: &ObjectInfo, given: &[String]) -> Result<Output, CliError> {
    duplicates::warn_of_collisions(session, key, None);
    let view = node_views::describe_key(session, key)?;
    let mut data = json!({"key": view});
    if verb == import_pem::VERB {
        data["message"] = "Successfully imported key".into();
    }

    let warning = usages::missing(key, "--attributes", given);
    usages::add_warnings(session, describe::new_key(Text::new(), verb, &view), data, [warning])
}

fn delete(sessions: &SessionManager, OneKey { access, filter }: &OneKey) -> Result<Output, CliError> {
    let filter = Filter::parse(filter)?;
    let session = sessions.login(access, Role::CryptoUser)?;
    let key = find_one(&session, &filter, "so none was deleted")?;
    let name = named(&session, key.handle);
    session.call_for_object(key.handle, &Request::Destroy { handle: key.handle })?.into_done()?;
    Ok(paragraph(format!("Deleted the key {name} {}.", session.describe_login()))
        .with_json(json!({"message": "Key deleted successfully"})))
}

fn share(sessions: &SessionManager, arguments: &Share, shared: bool) -> Result<Output, CliError> {
    let Share { key: OneKey { access, filter }, username, role, approval } = arguments;
    if *role != Role::CryptoUser {
        return Err(CliError::new(
            ErrorCode::Usage,
            format!("keys can be shared only with crypto users, not with the role {role}"),
        ));
    }
    let filter = Filter::parse(filter)?;
    let (session, extras) = sessions.login_with_approval(access, Role::CryptoUser, approval)?;
    let consequence = if shared { "so none was shared" } else { "so none was unshared" };
    let key = find_half(&session, &filter, ObjectClass::PrivateKey, consequence)?;
    let handle = key.handle;
    let request = Request::Share { handle, user: username.clone(), shared };
    session.call_with_extras(Some(handle), &extras, &request)?.into_done()?;
    if shared {
        duplicates::warn_of_collisions(&session, &key, Some(username));
    }

    let message = if shared { "Key shared successfully" } else { "Key unshared successfully" };
    let state = if shared { "now" } else { "no longer" };
    let text = paragraph(format!("The key {} is {state} shared with {username}.", named(&session, handle)));
    Ok(text.with_json(json!({"message": message})))
}
