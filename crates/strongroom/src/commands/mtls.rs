//! `strongroom cluster mtls ...`. The output is that of cloudhsm-cli.

use std::collections::BTreeMap;
use std::path::Path;

use pem_rfc7468::LineEnding;
use serde_json::{Value, json};
use strongroom_model::{Blob, MtlsEnforcement, Quirk, Role};
use strongroom_wire::{Request, Response, TrustAnchorInfo, UnexpectedResponse};

use crate::args::{Access, ApprovalOption, ClusterSelector, MtlsCommand};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Text, paragraph, plain_text};
use crate::session::node_views::{self, coverage};
use crate::session::{Session, SessionManager};
use crate::system::files::read_key_file;

const LABEL: &str = "CERTIFICATE";
const NOT_EVERYWHERE: &str = "A node lacks this trust anchor or doesn't answer: run `strongroom status`.";

/// Manages which clients the cluster accepts.
pub(crate) fn run(sessions: &SessionManager, command: &MtlsCommand) -> Result<Output, CliError> {
    match command {
        MtlsCommand::RegisterTrustAnchor { access, path, approval } => {
            register(sessions, access, path, approval)
        }
        MtlsCommand::DeregisterTrustAnchor { access, certificate_reference, approval } => {
            let reference = certificate_reference.0;
            let (session, extras) = sessions.login_with_approval(access, Role::Admin, approval)?;
            session.execute(&extras, &Request::DeregisterTrustAnchor { reference })?;
            let message = format!("Trust anchor with reference {reference:#04x} deregistered successfully");
            Ok(paragraph(format!(
                "Deregistered the trust anchor {reference:#04x} {}.",
                session.describe_login()
            ))
            .with_json(json!({"message": message})))
        }
        MtlsCommand::ListTrustAnchors { selector } => list(sessions, selector),
        MtlsCommand::SetEnforcement { access, level, approval } => {
            let (session, extras) = sessions.login_with_approval(access, Role::Admin, approval)?;
            session.execute(&extras, &Request::SetMtlsEnforcement { level: *level })?;
            let name = match level {
                MtlsEnforcement::None => "None",
                MtlsEnforcement::Cluster => "Cluster",
            };
            Ok(enforced(*level)
                .with_json(json!({"message": format!("Mtls enforcement level set to {name} successfully")})))
        }
        MtlsCommand::GetEnforcement { access } => {
            let session = sessions.login(access, Role::Admin)?;
            let level = session.call(&Request::MtlsEnforcement)?.into_mtls_enforcement()?;
            Ok(enforced(level).with_json(json!({"mtls-enforcement-level": level.to_string()})))
        }
    }
}

fn register(
    sessions: &SessionManager,
    access: &Access,
    path: &Path,
    approval: &ApprovalOption,
) -> Result<Output, CliError> {
    let file = read_key_file(path)?;
    let certificate = Blob::from(file.certificate()?.der());
    let (session, extras) = sessions.login_with_approval(access, Role::Admin, approval)?;
    if file.is_der() && session.imitates_cloudhsm_cli()? {
        let message = format!(
            "cloudhsm-cli takes trust anchors only as PEM: convert it with `openssl x509 -inform DER -in {}`; {}",
            file.path(),
            Quirk::VendorCli.remedy()
        );
        return Err(CliError::new(ErrorCode::FileContent, message));
    }
    let request = Request::RegisterTrustAnchor { certificate };
    let added = session.call_with_extras(None, &extras, &request)?.into_trust_anchors()?;
    let added = added.into_iter().next().ok_or(UnexpectedResponse)?;
    let anchors = seen(&session)?;
    let everywhere = anchors.get(&added.reference).is_some_and(|(_, everywhere)| *everywhere);
    let text = paragraph(format!("Registered the trust anchor {:#04x}.", added.reference));
    let text = if everywhere { text } else { text.warning(NOT_EVERYWHERE) };
    Ok(text.with_json(json!({"trust_anchor": shown(&added, everywhere)})))
}

fn list(sessions: &SessionManager, selector: &ClusterSelector) -> Result<Output, CliError> {
    let session = sessions.connect(selector)?;
    let anchors: Vec<Value> =
        seen(&session)?.values().map(|(anchor, everywhere)| shown(anchor, *everywhere)).collect();
    let mut text =
        if anchors.is_empty() { paragraph("The cluster has no trust anchors.") } else { Text::new() };
    for anchor in &anchors {
        text = text
            .blank_line()
            .paragraph(format!("Trust anchor {}:", plain_text(&anchor["certificate-reference"])));
        text = text.copyable(plain_text(&anchor["certificate"]));
        if anchor["cluster-coverage"] == node_views::INCONSISTENT {
            text = text.warning(NOT_EVERYWHERE);
        }
    }
    Ok(text.with_json(json!({"trust_anchors": anchors})))
}

/// Says what a level of enforcement means.
fn enforced(level: MtlsEnforcement) -> Text {
    paragraph(match level {
        MtlsEnforcement::None => {
            "The level of enforcement is none: clients need no certificate from a trust anchor."
        }
        MtlsEnforcement::Cluster => {
            "The level of enforcement is cluster: clients need a certificate from a trust anchor."
        }
    })
}

/// Returns the trust anchors by reference, each with true if every node has it.
fn seen(session: &Session) -> Result<BTreeMap<u32, (TrustAnchorInfo, bool)>, CliError> {
    let answers = node_views::query_all_nodes(session, &Request::TrustAnchors, Response::into_trust_anchors)?;
    let mut all = BTreeMap::new();
    for anchor in answers.values().flatten().flatten() {
        let everywhere = answers.values().all(|view| view.as_ref().is_some_and(|view| view.contains(anchor)));
        all.insert(anchor.reference, (anchor.clone(), everywhere));
    }
    Ok(all)
}

fn shown(anchor: &TrustAnchorInfo, everywhere: bool) -> Value {
    let pem = pem_rfc7468::encode_string(LABEL, LineEnding::LF, &anchor.certificate);
    json!({
        "certificate-reference": format!("{:#04x}", anchor.reference),
        "certificate": pem.unwrap_or_default(),
        "cluster-coverage": coverage(everywhere),
    })
}
