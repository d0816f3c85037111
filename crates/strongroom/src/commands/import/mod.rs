//! `strongroom import softhsm`: copies each SoftHSM token, with all its objects, into a new cluster.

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
use self::target::Target;
use crate::args::{ImportCommand, ImportSoftHsm};
use crate::config::secrets;
use crate::daemon::{self, StartOptions};
use crate::error::CliError;
use crate::output::{Output, Text};
use crate::system::libraries;

/// Tells the user how to switch applications to the new clusters. The path of the module is printed below it.
const NEXT_STEPS: &str = "In applications, replace libsofthsm2.so with this module, and remove `serial`, \
                          `model` and `manufacturer` from PKCS#11 URIs. The PINs stay valid";

/// Runs a subcommand of `strongroom import`.
pub(crate) fn run(command: &ImportCommand) -> Result<Output, CliError> {
    match command {
        ImportCommand::Softhsm(arguments) => import_softhsm(arguments),
    }
}

fn import_softhsm(arguments: &ImportSoftHsm) -> Result<Output, CliError> {
    let module = libraries::find_module()?;

    // All tokens are decrypted first, so that a wrong PIN is reported before any cluster is created.
    let sources = source::read_selected(arguments)?;

    let home = super::enter_home(&arguments.home)?;
    home.prepare()?;
    let _lock = secrets::lock(&home)?;

    let reports = match daemon::status(&home)? {
        Some(status) => import_all(&home, &status, &sources, arguments.nodes)?,
        None => daemon::start_and_run(&home, StartOptions::default(), |status| {
            import_all(&home, &status, &sources, arguments.nodes)
        })?,
    };

    let warnings: Vec<_> = sources.iter().filter_map(|source| source.warning.as_ref()).collect();
    let data = json!({
        "home": home.path(),
        "module": module.to_string_lossy(),
        "config": home.client_config(),
        "clusters": reports,
        "message": next_steps(&sources),
        "warnings": warnings,
    });
    Ok(warnings.into_iter().fold(text::describe(&data), Text::warning).with_json(data))
}

/// Creates a cluster from each token, and returns a JSON report for each.
fn import_all(home: &Home, status: &Status, sources: &[Source], nodes: u16) -> Result<Vec<Value>, CliError> {
    let mut journal = Journal::load(home)?;

    // All clusters are checked first, so that a name conflict fails the import before any cluster is created.
    let saved_reports: Vec<Option<Value>> = sources
        .iter()
        .map(|source| target::check_existing(home, status, source, &journal))
        .collect::<Result<_, _>>()?;

    let mut reports = Vec::new();
    for (source, saved_report) in sources.iter().zip(saved_reports) {
        let is_skipped = saved_report.is_some();
        let mut report = match saved_report {
            Some(report) => report,
            None => import_token(home, source, nodes, &mut journal)?,
        };

        let pin = if source.is_pin_hidden { None } else { Some(format!("{FIRST_USER}:{}", *source.pin)) };
        report["crypto_user"] = json!({ "username": FIRST_USER, "pin": pin });
        report["officer"] = json!({ "username": FIRST_OFFICER, "password_file": home.secrets() });
        report["skipped"] = is_skipped.into();
        reports.push(report);
    }

    journal.close(sources)?;
    Ok(reports)
}

fn import_token(home: &Home, source: &Source, nodes: u16, journal: &mut Journal) -> Result<Value, CliError> {
    let target = Target::create(home, source, nodes)?;
    target.fill(source, journal).map_err(|error| {
        let name = &source.cluster;
        error.with_advice(&format!(
            "The cluster {name} is incomplete. Run the command again to restart its import"
        ))
    })
}

fn next_steps(sources: &[Source]) -> String {
    // The module would read a PIN that contains a colon as `user:password`, so such a PIN needs the user's
    // name as a prefix.
    if sources.iter().any(|source| source.pin.contains(':')) {
        format!("{NEXT_STEPS}, but put `app:` in front of any PIN that contains a colon")
    } else {
        NEXT_STEPS.into()
    }
}
