//! `strongroom cluster ...`.

use serde_json::{Value, json};
use strongroom_model::NodeId;
use strongroom_wire::{ClusterInfo, Extras, Request, Response};

use super::{certificates, mtls};
use crate::args::{ClusterCommand, ClusterSelector};
use crate::error::CliError;
use crate::output::Column::{Extra, Whole};
use crate::output::{Output, Row, Text, plain, say};
use crate::password::{self, PasswordArg, blob};
use crate::session::SessionManager;
use crate::views;

/// Activates and initializes a cluster and shows its nodes. The output is that of cloudhsm-cli.
pub(crate) fn run(sessions: &SessionManager, command: &ClusterCommand) -> Result<Output, CliError> {
    match command {
        ClusterCommand::Activate { selector, password } => activate(sessions, selector, password.as_ref()),
        ClusterCommand::Certificates { selector, save } => certificates::show(selector, save.as_deref()),
        ClusterCommand::Initialize(arguments) => certificates::initialize(arguments),
        ClusterCommand::Mtls(command) => mtls::run(sessions, command),
        ClusterCommand::HsmInfo { selector } => hsm_info(sessions, selector),
    }
}

fn activate(
    sessions: &SessionManager,
    selector: &ClusterSelector,
    password: Option<&PasswordArg>,
) -> Result<Output, CliError> {
    let session = sessions.anonymous(selector)?;
    let password = password::new("the password of the officer admin", password)?;
    session.done(&Extras::default(), &Request::Activate { password: blob(&password) })?;
    let text = say(format!("Activated cluster {}. The officer admin can log in now.", session.cluster()));
    Ok(text.with("Cluster activation successful".into()))
}

fn hsm_info(sessions: &SessionManager, selector: &ClusterSelector) -> Result<Output, CliError> {
    let session = sessions.anonymous(selector)?;
    let answers = views::ask_all(&session, &Request::Info, Response::into_cluster)?;
    let hsms: Vec<Value> =
        answers.iter().filter_map(|(node, info)| Some(described(*node, info.as_ref()?))).collect();
    let row = |hsm: &Value| {
        let [serial, vendor, model, firmware] =
            ["serial-number", "vendor", "model", "firmware-id"].map(|name| plain(&hsm[name]));
        Row::new(&[&serial, &firmware, &"non-FIPS", &vendor, &model])
    };
    let columns =
        [Whole("serial-number"), Whole("firmware-id"), Extra("fips-state"), Extra("vendor"), Extra("model")];
    let mut text = Text::new().table(&columns, hsms.iter().map(row));
    for (node, _) in answers.iter().filter(|(_, info)| info.is_none()) {
        text = text.warn(format!("Node {} doesn't answer.", node.0));
    }
    Ok(text.with(json!({"hsms": hsms})))
}

/// Describes a node. It's software without a FIPS 140 validation, and says so.
fn described(node: NodeId, info: &ClusterInfo) -> Value {
    json!({
        "vendor": "Strongroom",
        "model": "software HSM",
        "serial-number": format!("{}-{}", info.serial, node.0),
        "hardware-version-major": "0",
        "hardware-version-minor": "0",
        "firmware-version-major": env!("CARGO_PKG_VERSION_MAJOR"),
        "firmware-version-minor": env!("CARGO_PKG_VERSION_MINOR"),
        "firmware-build-number": env!("CARGO_PKG_VERSION_PATCH"),
        "firmware-id": concat!("strongroom-", env!("CARGO_PKG_VERSION")),
        "fips-state": "0 [non-FIPS mode with single factor authentication]",
    })
}
