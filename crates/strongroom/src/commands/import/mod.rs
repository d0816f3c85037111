//! `strongroom import ...`.

mod objects;
mod source;
mod target;
mod text;

use serde_json::{Value, json};
use strongroom_daemon_control::Status;
use strongroom_daemon_home::Home;
use strongroom_model::FIRST_OFFICER;

use self::objects::Imported;
use self::source::Source;
use self::target::Target;
use super::up;
use crate::args::{ImportCommand, ImportSoftHsm};
use crate::error::CliError;
use crate::output::Output;
use crate::{client_config, daemon, module_path, secrets};

/// What to change in applications, after the path of the module.
const NEXT: &str = "In applications, replace libsofthsm2.so by this module, and remove `serial`, `model` and \
                    `manufacturer` from PKCS#11 URIs. The PINs stay valid";

/// Imports tokens of other software.
pub(crate) fn run(command: &ImportCommand) -> Result<Output, CliError> {
    match command {
        ImportCommand::Softhsm(arguments) => softhsm(arguments),
    }
}

fn softhsm(arguments: &ImportSoftHsm) -> Result<Output, CliError> {
    let module = module_path::find()?;
    // All tokens are read before the first cluster is created.
    let sources = source::find(arguments)?;
    let home = super::home(&arguments.home);
    up::act_as_owner(&home)?;
    home.prepare().map_err(CliError::from)?;
    let _alone = secrets::lock(&home)?;
    let import = |status: Status| import(&home, &status, &sources, arguments.nodes);
    let clusters = match daemon::status(&home)? {
        Some(status) => import(status)?,
        None => daemon::start_for(&home, daemon::StartOptions::default(), import)?,
    };
    let has_colon = sources.iter().any(|source| source.pin.contains(':'));
    let next =
        if has_colon { format!("{NEXT}, but write `app:` before one with a colon") } else { NEXT.into() };
    let data = json!({
        "home": home.path(),
        "module": module,
        "config": home.client_config(),
        "clusters": clusters,
        "message": next,
    });
    Ok(text::describe(&data).with(data))
}

/// Creates a cluster from each token, after it has checked that none of their names is taken.
fn import(home: &Home, status: &Status, sources: &[Source], nodes: u16) -> Result<Vec<Value>, CliError> {
    sources.iter().try_for_each(|source| target::check(home, status, source))?;
    let mut clusters = Vec::new();
    for (at, source) in sources.iter().enumerate() {
        let target = target::create(home, source, nodes)?;
        if source.objects.iter().any(objects::is_on_bare_curve) {
            // Applications read these public keys in the form that SoftHSM has.
            client_config::set(home, &source.cluster, "ec_point", "der")?;
        }
        let imported = target.fill(source).map_err(|error| {
            let left = sources[at..].iter().map(|left| format!(" --token {}", left.serial));
            error.then(&format!(
                "The cluster {} is incomplete. Run the command again with{}, which begins it anew",
                source.cluster,
                left.collect::<String>()
            ))
        })?;
        clusters.push(describe(home, source, &target, &imported));
    }
    Ok(clusters)
}

fn describe(home: &Home, source: &Source, target: &Target, imported: &Imported) -> Value {
    let changed = imported.changed.iter();
    json!({
        "cluster": source.cluster,
        "slot": target.slot,
        "token_label": source.label,
        "officer": { "username": FIRST_OFFICER, "password_file": home.secrets() },
        "crypto_user": { "username": target::USER, "pin": format!("{}:{}", target::USER, *source.pin) },
        "imported": imported.count,
        "refused": imported.refused,
        "changed": changed
            .map(|(attribute, count)| json!({ "attribute": attribute.to_string(), "objects": count }))
            .collect::<Vec<_>>(),
    })
}
