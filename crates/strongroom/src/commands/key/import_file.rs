//! `strongroom key import file`: one entry of a seed file, from options.

use serde_json::{Value, json};
use strongroom_model::{AttributeType as A, ObjectClass, Role, hex};
use strongroom_seed::{Declaration, Entry, FLAGS, flag_names};

use super::{duplicates, generate_file};
use crate::args::ImportFile;
use crate::attributes;
use crate::error::{CliError, ErrorCode};
use crate::input::password::PasswordArg;
use crate::output::Column::{Fixed, Label};
use crate::output::{Output, Row, paragraph, plain_text, quoted_label};
use crate::seed::loader::Loader;
use crate::seed::read_entry_file;
use crate::session::SessionManager;

const CONFLICT_HINT: &str = "An import replaces nothing: choose another --label";

/// Imports a key with its public key and its certificates, as far as the token lacks them.
pub(super) fn run(sessions: &SessionManager, arguments: &ImportFile) -> Result<Output, CliError> {
    let entry = Entry::read(&declaration(arguments)?, &mut read_entry_file)
        .map_err(|error| CliError::new(ErrorCode::FileContent, error.to_string()))?;
    let label = quoted_label(&entry.label);
    let entries = [(format!("the import of {label}"), entry)];

    let mut loader =
        Loader::new(sessions.login(&arguments.access, Role::CryptoUser)?, &entries, CONFLICT_HINT)?;
    if let Err(error) = loader.load() {
        return Err(loader.undo(error));
    }

    let session = loader.session();
    let mut created = Vec::new();
    for object in loader.created() {
        if object.class == ObjectClass::PublicKey {
            duplicates::warn_of_collisions(session, object, None);
        }
        let [label, id] = generate_file::bytes(session, object, [A::LABEL, A::ID])?;
        created.push(json!({
            "key-reference": object.handle.reference(),
            "label": String::from_utf8_lossy(&label),
            "class": attributes::class_name(object.class),
            "id": attributes::hex(&id),
        }));
    }

    let mut text = if created.is_empty() {
        paragraph(format!("Nothing was imported: {label} is already there."))
    } else {
        let columns = [Fixed("key-reference"), Label("label"), Fixed("class"), Fixed("id")];
        paragraph(format!("Imported {label} {}.", session.describe_login()))
            .table(&columns, created.iter().map(row))
    };
    let warnings: Vec<String> = loader.warnings().into_iter().map(|(_, warning)| warning).collect();
    for warning in &warnings {
        text = text.warning(format!("{warning}."));
    }
    Ok(text.with_json(json!({"created": created, "warnings": warnings})))
}

fn row(object: &Value) -> Row {
    let [reference, label, class, id] =
        ["key-reference", "label", "class", "id"].map(|name| plain_text(&object[name]));
    Row::new(&[&reference, &label, &class, &id])
}

fn declaration(arguments: &ImportFile) -> Result<Declaration, CliError> {
    let mut flags = attributes::template(&arguments.attributes)?;
    let id = flags.extract(|attribute| attribute == A::ID).bytes(A::ID).map(hex);
    if id.is_some() && arguments.id.is_some() {
        return Err(CliError::new(
            ErrorCode::Usage,
            "the ID is given twice: remove id=... from --attributes",
        ));
    }
    if let Some((other, _)) = flags.iter().find(|(given, _)| FLAGS.iter().all(|(_, flag, _)| flag != given)) {
        let known = flag_names();
        let message =
            format!("{} can't be set in an import: --attributes takes {known}", attributes::name(other));
        return Err(CliError::new(ErrorCode::Usage, message));
    }

    Ok(Declaration {
        label: arguments.label.clone(),
        id: arguments.id.clone().or(id),
        files: arguments.path.clone(),
        password: arguments.password.as_ref().map(PasswordArg::read_new).transpose()?,
        key_type: arguments.key_type.clone(),
        self_signed: arguments.self_signed.clone(),
        omits_public_key: arguments.no_public_key,
        flags,
    })
}
