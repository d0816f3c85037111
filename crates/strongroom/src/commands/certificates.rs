//! `strongroom cluster certificates`, `initialize` and `renew-certificate`: certification of a cluster
//! without the AWS API.

use std::path::Path;
use std::time::SystemTime;

use serde_json::{Map, Value, json};
use strongroom_crypto::x509::Certificate;
use strongroom_daemon_control::{
    ClusterCertificates, ControlError, ControlRequest, RENEWAL_PERIOD, Renewal, call,
};
use strongroom_daemon_home::Home;
use strongroom_daemon_home::files::PUBLIC;

use super::node::select;
use crate::args::{ClusterSelector, Initialize};
use crate::config::client_toml::anchor_file;
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Text, format_time, paragraph};
use crate::system::files;
use crate::system::files::read_key_file;

/// Returns the certificates of a cluster, and writes them into a directory if one is given.
pub(crate) fn show(selector: &ClusterSelector, save: Option<&Path>) -> Result<Output, CliError> {
    let (home, cluster) = select(&selector.home, selector.cluster.as_deref())?;
    let found = of(&home, &cluster)?;
    let parts = parts(&found);
    let mut text = Text::new();
    if let Some(folder) = save {
        files::create_directories(folder)?;
        let folder = std::path::absolute(folder).map_err(|error| {
            CliError::new(
                ErrorCode::File,
                format!("the path {} can't be resolved: {error}", folder.display()),
            )
        })?;
        for (_, file, pem) in &parts {
            files::replace(&folder.join(file), PUBLIC, pem.as_bytes())?;
        }
        let written = parts.iter().map(|(_, file, _)| format!("  {file}\n")).collect::<String>();
        text = text.paragraph(format!("Wrote these files to {}:", folder.display())).copyable(written);
    } else {
        for (_, file, pem) in &parts {
            text = text.blank_line().paragraph(format!("{file}:")).copyable(pem);
        }
    }
    if parts.is_empty() {
        text = paragraph("The cluster has no certificates.");
    }
    let shown: Map<String, Value> =
        parts.into_iter().map(|(name, _, pem)| (name.to_owned(), Value::from(pem))).collect();
    Ok(text.with_json(Value::Object(shown)))
}

/// Installs the certificate that the customer's CA has signed.
pub(crate) fn initialize(arguments: &Initialize) -> Result<Output, CliError> {
    let (home, cluster) = select(&arguments.selector.home, arguments.selector.cluster.as_deref())?;
    let signed = read_key_file(&arguments.signed_cert)?.certificate()?;
    let chain = read_key_file(&arguments.trust_anchor)?.chain()?;
    let anchor = &chain[0];
    let former_anchor = of(&home, &cluster)?.trust_anchor;

    let request = ControlRequest::Initialize {
        cluster: cluster.clone(),
        signed_cert: signed.to_pem(),
        trust_anchor: chain.iter().map(|authority| authority.to_pem()).collect(),
    };
    call::<()>(&home, request).map_err(map_rejection(ErrorCode::Cluster))?;

    let text = paragraph(match former_anchor {
        None => format!("Initialized cluster {cluster}. Next, run `strongroom cluster activate`."),
        Some(_) => format!("Replaced the certificate of cluster {cluster}."),
    });
    let mut warnings = Vec::new();
    let end = signed.not_after().min(anchor.not_after());
    if end < SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() + RENEWAL_PERIOD {
        let which = if end < signed.not_after() { "trust anchor" } else { "certificate" };
        warnings.push(format!(
            "The {which} expires within a year, at {}. Before that, install a new one with \
             `strongroom cluster initialize`.",
            format_time(end)
        ));
    }
    if former_anchor.is_some_and(|former| former != anchor.to_pem()) {
        warnings.push("Clients need the new trust anchor for their next connections over TLS.".to_owned());
        anchor_file(&home, &cluster).map_err(|error| error.after_success("the certificate was replaced"))?;
    }

    let mut data = json!({"message": "Cluster initialization successful"});
    if !warnings.is_empty() {
        data["warnings"] = json!(warnings);
    }
    Ok(warnings.iter().fold(text, Text::warning).with_json(data))
}

/// Renews a certificate of the home directory's CA, or prints the request for the customer's.
pub(crate) fn renew(selector: &ClusterSelector, renewal: Renewal) -> Result<Output, CliError> {
    let (home, cluster) = select(&selector.home, selector.cluster.as_deref())?;
    let request = ControlRequest::RenewCertificate { cluster: cluster.clone(), renewal };
    let found: ClusterCertificates = call(&home, request).map_err(map_rejection(ErrorCode::Cluster))?;
    if let Some(csr) = found.csr {
        let text = paragraph(format!(
            "Your own CA certifies cluster {cluster}. Sign this request, and install the certificate with \
             `strongroom cluster initialize`."
        ));
        return Ok(text
            .copyable(&csr)
            .with_json(json!({"cluster": cluster, "renewed": false, "cluster_csr": csr})));
    }
    let end = Certificate::from_pem(&found.cluster.ok_or(ControlError::UnexpectedResponse)?)?.not_after();
    let anchor =
        anchor_file(&home, &cluster).map_err(|error| error.after_success("the certificate was renewed"))?;
    let text = paragraph(format!("Renewed the certificate of cluster {cluster} until {}.", format_time(end)))
        .fields(anchor.iter().map(|path| ("clients trust", path.to_string_lossy())));
    let text =
        if renewal.new_key { crate::commands::backup::after_new_key(text, &home, &cluster) } else { text };
    Ok(text.with_json(json!({"cluster": cluster, "renewed": true, "expires": end, "hsm_ca_cert": anchor})))
}

fn of(home: &Home, cluster: &str) -> Result<ClusterCertificates, CliError> {
    call(home, ControlRequest::Certificates { cluster: cluster.to_owned() })
        .map_err(map_rejection(ErrorCode::Cluster))
}

/// Returns the member name, file name and text of each certificate that exists.
fn parts(found: &ClusterCertificates) -> Vec<(&'static str, &'static str, &str)> {
    let all = [
        ("cluster_csr", "cluster.csr", &found.csr),
        ("hsm_certificate", "hsm.crt", &found.hsm),
        ("aws_hardware_certificate", "aws_hardware.crt", &found.aws_hardware),
        ("manufacturer_hardware_certificate", "manufacturer_hardware.crt", &found.manufacturer_hardware),
        ("aws_root_certificate", "aws_root.crt", &found.aws_root),
        ("manufacturer_root_certificate", "manufacturer_root.crt", &found.manufacturer_root),
        ("cluster_certificate", "cluster.crt", &found.cluster),
        ("trust_anchor", "customerCA.crt", &found.trust_anchor),
    ];
    all.into_iter().filter_map(|(name, file, pem)| Some((name, file, pem.as_deref()?))).collect()
}
