//! `strongroom import ...`.

mod journal;
mod objects;
mod source;
mod target;
mod text;

use serde_json::{Value, json};
use strongroom_daemon_control::Status;
use strongroom_daemon_home::Home;
use strongroom_model::{FIRST_OFFICER, FIRST_USER};

use self::journal::Journal;
use self::source::Source;
use crate::args::{ImportCommand, ImportSoftHsm};
use crate::config::secrets;
use crate::daemon;
use crate::error::CliError;
use crate::output::{Output, Text};
use crate::system::libraries;

/// What to change in applications, after the path of the module.
const NEXT: &str = "In applications, replace libsofthsm2.so with this module, and remove `serial`, `model` and \
                    `manufacturer` from PKCS#11 URIs. The PINs stay valid";

/// Imports tokens of other software.
pub(crate) fn run(command: &ImportCommand) -> Result<Output, CliError> {
    match command {
        ImportCommand::Softhsm(arguments) => softhsm(arguments),
    }
}

fn softhsm(arguments: &ImportSoftHsm) -> Result<Output, CliError> {
    let module = libraries::find_module()?;
    // All tokens are read before the first cluster is created.
    let sources = source::find(arguments)?;
    let home = super::enter_home(&arguments.home)?;
    home.prepare().map_err(CliError::from)?;
    let _alone = secrets::lock(&home)?;
    let import = |status: Status| import(&home, &status, &sources, arguments);
    let clusters = match daemon::status(&home)? {
        Some(status) => import(status)?,
        None => daemon::start_and_run(&home, daemon::StartOptions::default(), import)?,
    };
    let has_colon = sources.iter().any(|source| source.pin.contains(':'));
    let next =
        if has_colon { format!("{NEXT}, but write `app:` before one with a colon") } else { NEXT.into() };
    let warnings: Vec<_> = sources.iter().filter_map(|source| source.warning.as_ref()).collect();
    let data = json!({
        "home": home.path(),
        "module": module,
        "config": home.client_config(),
        "clusters": clusters,
        "message": next,
        "warnings": warnings,
    });
    Ok(warnings.into_iter().fold(text::describe(&data), Text::warning).with_json(data))
}

/// Creates a cluster from each token, after it has checked that none of their names is taken.
fn import(
    home: &Home,
    status: &Status,
    sources: &[Source],
    arguments: &ImportSoftHsm,
) -> Result<Vec<Value>, CliError> {
    let mut journal = Journal::load(home)?;
    let finished: Vec<Option<Value>> = sources
        .iter()
        .map(|source| target::check(home, status, source, &journal))
        .collect::<Result<_, _>>()?;
    let mut clusters = Vec::new();
    for (source, finished) in sources.iter().zip(finished) {
        let is_skipped = finished.is_some();
        let mut report = match finished {
            Some(report) => report,
            None => target::create(home, source, arguments.nodes)?.fill(source, &mut journal).map_err(
                |error| {
                    let name = &source.cluster;
                    error.with_advice(&format!(
                        "The cluster {name} is incomplete. Run the command again, which starts it over"
                    ))
                },
            )?,
        };
        let pin = (!source.is_pin_unseen).then(|| format!("{FIRST_USER}:{}", *source.pin));
        report["crypto_user"] = json!({ "username": FIRST_USER, "pin": pin });
        report["officer"] = json!({ "username": FIRST_OFFICER, "password_file": home.secrets() });
        report["skipped"] = is_skipped.into();
        clusters.push(report);
    }
    journal.close(sources)?;
    Ok(clusters)
}
