//! `strongroom key import file`, which imports a key together with its public key and its certificates.
//!
//! A seed file declares the keys that a cluster should have. This command converts its options to one such
//! declaration, and reuses the seed [`Loader`] for the import.

use serde_json::{Value, json};
use strongroom_model::{AttributeType as A, ObjectClass, ObjectInfo, Role, hex};
use strongroom_seed::{Declaration, Entry, FLAGS, flag_names};

use super::{duplicates, read_byte_attributes};
use crate::args::ImportFile;
use crate::attributes;
use crate::error::{CliError, ErrorCode};
use crate::input::password::PasswordArg;
use crate::output::Column::{Fixed, Label};
use crate::output::{Output, Row, paragraph, plain_text, quoted_label};
use crate::seed::loader::Loader;
use crate::seed::read_entry_file;
use crate::session::{Session, SessionManager};

/// The advice for an import that conflicts with an existing object.
const CONFLICT_HINT: &str = "An import never replaces an object: choose another --label";

/// Creates the objects that the token doesn't have yet. If a step fails, the import is rolled back.
pub(super) fn run(sessions: &SessionManager, arguments: &ImportFile) -> Result<Output, CliError> {
    let entry = Entry::read(&seed_declaration(arguments)?, &mut read_entry_file)
        .map_err(|error| CliError::new(ErrorCode::FileContent, error.to_string()))?;
    let label = quoted_label(&entry.label);
    let entries = [(format!("the import of {label}"), entry)];

    let session = sessions.login(&arguments.access, Role::CryptoUser)?;
    let mut loader = Loader::new(session, &entries, CONFLICT_HINT)?;
    if let Err(error) = loader.load() {
        return Err(loader.undo(error));
    }

    let session = loader.session();
    let mut created = Vec::new();
    for object in loader.created() {
        if object.class == ObjectClass::PublicKey {
            duplicates::warn_of_collisions(session, object, None);
        }
        created.push(object_json(session, object)?);
    }

    let mut text = if created.is_empty() {
        paragraph(format!("Nothing was imported: {label} already exists."))
    } else {
        let columns = [Fixed("key-reference"), Label("label"), Fixed("class"), Fixed("id")];
        paragraph(format!("Imported {label} {}.", session.describe_login()))
            .table(&columns, created.iter().map(object_row))
    };

    let warnings: Vec<String> = loader.warnings().into_iter().map(|(_, warning)| warning).collect();
    for warning in &warnings {
        text = text.warning(format!("{warning}."));
    }
    Ok(text.with_json(json!({"created": created, "warnings": warnings})))
}

/// Converts the command's options to the declaration of a seed entry.
fn seed_declaration(arguments: &ImportFile) -> Result<Declaration, CliError> {
    // Apart from the ID, `--attributes` can set only the Boolean attributes (flags) that a seed file
    // supports.
    let mut flags = attributes::template(&arguments.attributes)?;
    let id = flags.extract(|attribute| attribute == A::ID).bytes(A::ID).map(hex);
    if id.is_some() && arguments.id.is_some() {
        let message = "the ID is given twice: remove id=... from --attributes";
        return Err(CliError::new(ErrorCode::Usage, message));
    }
    if let Some((unsupported, _)) = flags.iter().find(|(attribute, _)| !is_seed_flag(*attribute)) {
        let name = attributes::name(unsupported);
        let message = format!("{name} can't be set in an import: --attributes takes {}", flag_names());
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

fn is_seed_flag(attribute: A) -> bool {
    FLAGS.iter().any(|(_, flag, _)| *flag == attribute)
}

fn object_json(session: &Session, object: &ObjectInfo) -> Result<Value, CliError> {
    let [label, id] = read_byte_attributes(session, object, [A::LABEL, A::ID])?;
    Ok(json!({
        "key-reference": object.handle.reference(),
        "label": String::from_utf8_lossy(&label),
        "class": attributes::class_name(object.class),
        "id": attributes::hex(&id),
    }))
}

/// Converts the result of [`object_json`] to a table row.
fn object_row(object: &Value) -> Row {
    let [reference, label, class, id] =
        ["key-reference", "label", "class", "id"].map(|name| plain_text(&object[name]));
    Row::new(&[&reference, &label, &class, &id])
}
