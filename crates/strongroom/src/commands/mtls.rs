//! `strongroom cluster mtls`, which controls mutual TLS: whether clients need a certificate, and which CAs
//! (*trust anchors*) may issue it. The subcommands print the same JSON as cloudhsm-cli.

use std::collections::BTreeMap;
use std::path::Path;

use pem_rfc7468::LineEnding;
use serde_json::{Value, json};
use strongroom_model::{Blob, MtlsEnforcement, Quirk, Role};
use strongroom_wire::{Request, Response, TrustAnchorInfo, UnexpectedResponse};

use crate::args::{Access, ApprovalOption, ClusterSelector, MtlsCommand};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Text, paragraph};
use crate::session::node_views::{self, coverage};
use crate::session::{Session, SessionManager};
use crate::system::files::read_key_file;

const PEM_LABEL: &str = "CERTIFICATE";
const INCONSISTENCY_WARNING: &str =
    "A node is missing this trust anchor or doesn't respond: run `strongroom status`.";

/// A trust anchor that at least one node has.
struct ClusterAnchor {
    /// The anchor's certificate, and the number that identifies it (its *reference*).
    info: TrustAnchorInfo,
    is_on_all_nodes: bool,
}

/// Runs a subcommand of `cluster mtls`.
pub(crate) fn run(sessions: &SessionManager, command: &MtlsCommand) -> Result<Output, CliError> {
    match command {
        MtlsCommand::RegisterTrustAnchor { access, path, approval } => {
            register(sessions, access, path, approval)
        }
        MtlsCommand::DeregisterTrustAnchor { access, certificate_reference, approval } => {
            deregister(sessions, access, certificate_reference.0, approval)
        }
        MtlsCommand::ListTrustAnchors { selector } => list(sessions, selector),
        MtlsCommand::SetEnforcement { access, level, approval } => {
            set_enforcement(sessions, access, *level, approval)
        }
        MtlsCommand::GetEnforcement { access } => get_enforcement(sessions, access),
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
            "cloudhsm-cli takes trust anchors only as PEM: convert it with \
             `openssl x509 -inform DER -in {}`; {}",
            file.path(),
            Quirk::VendorCli.hint()
        );
        return Err(CliError::new(ErrorCode::FileContent, message));
    }

    let request = Request::RegisterTrustAnchor { certificate };
    let registered = session.call_with_extras(None, &extras, &request)?.into_trust_anchors()?;
    let info = registered.into_iter().next().ok_or(UnexpectedResponse)?;

    let is_on_all_nodes =
        query_anchors(&session)?.get(&info.reference).is_some_and(|anchor| anchor.is_on_all_nodes);
    let anchor = ClusterAnchor { info, is_on_all_nodes };

    let text = paragraph(format!("Registered the trust anchor {}.", anchor.formatted_reference()));
    Ok(anchor.warn_if_inconsistent(text).with_json(json!({"trust_anchor": anchor.to_json()})))
}

fn deregister(
    sessions: &SessionManager,
    access: &Access,
    reference: u32,
    approval: &ApprovalOption,
) -> Result<Output, CliError> {
    let (session, extras) = sessions.login_with_approval(access, Role::Admin, approval)?;
    session.execute(&extras, &Request::DeregisterTrustAnchor { reference })?;

    let text =
        paragraph(format!("Deregistered the trust anchor {reference:#04x} {}.", session.describe_login()));
    let message = format!("Trust anchor with reference {reference:#04x} deregistered successfully");
    Ok(text.with_json(json!({"message": message})))
}

fn list(sessions: &SessionManager, selector: &ClusterSelector) -> Result<Output, CliError> {
    let session = sessions.connect(selector)?;
    let anchors = query_anchors(&session)?;

    let mut text =
        if anchors.is_empty() { paragraph("The cluster has no trust anchors.") } else { Text::new() };
    for anchor in anchors.values() {
        text = text
            .blank_line()
            .paragraph(format!("Trust anchor {}:", anchor.formatted_reference()))
            .copyable(anchor.pem());
        text = anchor.warn_if_inconsistent(text);
    }

    let data: Vec<Value> = anchors.values().map(ClusterAnchor::to_json).collect();
    Ok(text.with_json(json!({"trust_anchors": data})))
}

fn set_enforcement(
    sessions: &SessionManager,
    access: &Access,
    level: MtlsEnforcement,
    approval: &ApprovalOption,
) -> Result<Output, CliError> {
    let (session, extras) = sessions.login_with_approval(access, Role::Admin, approval)?;
    session.execute(&extras, &Request::SetMtlsEnforcement { level })?;

    let name = match level {
        MtlsEnforcement::None => "None",
        MtlsEnforcement::Cluster => "Cluster",
    };
    let message = format!("Mtls enforcement level set to {name} successfully");
    Ok(describe_enforcement(level).with_json(json!({"message": message})))
}

fn get_enforcement(sessions: &SessionManager, access: &Access) -> Result<Output, CliError> {
    let session = sessions.login(access, Role::Admin)?;
    let level = session.call(&Request::MtlsEnforcement)?.into_mtls_enforcement()?;
    Ok(describe_enforcement(level).with_json(json!({"mtls-enforcement-level": level.to_string()})))
}

fn describe_enforcement(level: MtlsEnforcement) -> Text {
    paragraph(match level {
        MtlsEnforcement::None => {
            "The enforcement level is none: clients don't need a certificate from a trust anchor."
        }
        MtlsEnforcement::Cluster => {
            "The enforcement level is cluster: clients need a certificate from a trust anchor."
        }
    })
}

/// Queries all nodes for their trust anchors, and returns the union, keyed by the anchors' references.
fn query_anchors(session: &Session) -> Result<BTreeMap<u32, ClusterAnchor>, CliError> {
    let views = node_views::query_all_nodes(session, &Request::TrustAnchors, Response::into_trust_anchors)?;

    let mut anchors = BTreeMap::new();
    for info in views.values().flatten().flatten() {
        // An unreachable node, whose view is `None`, counts as a node without the anchor.
        let is_on_all_nodes =
            views.values().all(|view| view.as_ref().is_some_and(|view| view.contains(info)));
        anchors.insert(info.reference, ClusterAnchor { info: info.clone(), is_on_all_nodes });
    }
    Ok(anchors)
}

impl ClusterAnchor {
    /// Formats the anchor's reference in hexadecimal, such as `0x01`.
    fn formatted_reference(&self) -> String {
        format!("{:#04x}", self.info.reference)
    }

    fn pem(&self) -> String {
        pem_rfc7468::encode_string(PEM_LABEL, LineEnding::LF, &self.info.certificate).unwrap_or_default()
    }

    fn warn_if_inconsistent(&self, text: Text) -> Text {
        if self.is_on_all_nodes { text } else { text.warning(INCONSISTENCY_WARNING) }
    }

    fn to_json(&self) -> Value {
        json!({
            "certificate-reference": self.formatted_reference(),
            "certificate": self.pem(),
            "cluster-coverage": coverage(self.is_on_all_nodes),
        })
    }
}
