//! `strongroom cluster certificates`, `initialize` and `renew-certificate`, which manage a cluster's
//! certificates without going through the AWS API.

use std::path::Path;
use std::time::SystemTime;

use serde_json::{Map, Value, json};
use strongroom_crypto::x509::Certificate;
use strongroom_daemon_control::{
    ClusterCertificates, ControlError, ControlRequest, RENEWAL_PERIOD, Renewal, call,
};
use strongroom_daemon_home::Home;
use strongroom_daemon_home::files::PUBLIC;

use super::backup;
use super::node::select;
use crate::args::{ClusterSelector, Initialize};
use crate::config::client_toml::anchor_file;
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Text, format_time, paragraph};
use crate::system::files::{self, read_key_file};

/// A certificate or a certificate signing request (CSR) of a cluster.
struct PemFile<'a> {
    /// The name of the member in the JSON output.
    json_member: &'static str,
    file_name: &'static str,
    pem: &'a str,
}

/// Prints the certificates of a cluster, or saves them in `directory` if one is given.
pub(super) fn show(selector: &ClusterSelector, directory: Option<&Path>) -> Result<Output, CliError> {
    let (home, cluster) = select(&selector.home, selector.cluster.as_deref())?;
    let certificates = query_certificates(&home, &cluster)?;
    let pem_files = pem_files(&certificates);

    let mut text = match directory {
        Some(directory) => save(&pem_files, directory)?,
        None => describe(&pem_files),
    };
    if pem_files.is_empty() {
        text = paragraph("The cluster has no certificates.");
    }

    let data: Map<String, Value> =
        pem_files.iter().map(|file| (file.json_member.to_owned(), Value::from(file.pem))).collect();
    Ok(text.with_json(Value::Object(data)))
}

/// Installs a cluster certificate that the customer's CA has signed, together with its trust anchor.
pub(super) fn initialize(arguments: &Initialize) -> Result<Output, CliError> {
    let (home, cluster) = select(&arguments.selector.home, arguments.selector.cluster.as_deref())?;
    let certificate = read_key_file(&arguments.signed_cert)?.certificate()?;
    let chain = read_key_file(&arguments.trust_anchor)?.chain()?;
    let anchor = &chain[0];
    let previous_anchor = query_certificates(&home, &cluster)?.trust_anchor;

    let request = ControlRequest::Initialize {
        cluster: cluster.clone(),
        signed_cert: certificate.to_pem(),
        trust_anchor: chain.iter().map(|authority| authority.to_pem()).collect(),
    };
    call::<()>(&home, request).map_err(map_rejection(ErrorCode::Cluster))?;

    let text = paragraph(match previous_anchor {
        None => format!("Initialized cluster {cluster}. Next, run `strongroom cluster activate`."),
        Some(_) => format!("Replaced the certificate of cluster {cluster}."),
    });

    let mut warnings = Vec::from_iter(expiry_warning(&certificate, anchor));
    if previous_anchor.is_some_and(|previous| previous != anchor.to_pem()) {
        warnings.push("Clients need the new trust anchor the next time they connect over TLS.".to_owned());
        // The path isn't needed. This call writes the new trust anchor to the file that clients read.
        anchor_file(&home, &cluster).map_err(|error| error.after_success("the certificate was replaced"))?;
    }

    let mut data = json!({"message": "Cluster initialization successful"});
    if !warnings.is_empty() {
        data["warnings"] = json!(warnings);
    }
    Ok(warnings.iter().fold(text, Text::warning).with_json(data))
}

/// Renews a cluster certificate that the data directory's CA has issued. If the customer's CA has issued the
/// certificate, the command prints a certificate signing request instead.
pub(super) fn renew(selector: &ClusterSelector, renewal: Renewal) -> Result<Output, CliError> {
    let (home, cluster) = select(&selector.home, selector.cluster.as_deref())?;
    let request = ControlRequest::RenewCertificate { cluster: cluster.clone(), renewal };
    let certificates: ClusterCertificates =
        call(&home, request).map_err(map_rejection(ErrorCode::Cluster))?;

    if let Some(csr) = certificates.csr {
        let text = paragraph(format!(
            "Cluster {cluster} uses your own CA. Sign this request, and install the certificate with \
             `strongroom cluster initialize`."
        ));
        let data = json!({"cluster": cluster, "renewed": false, "cluster_csr": csr});
        return Ok(text.copyable(&csr).with_json(data));
    }

    let pem = certificates.cluster.ok_or(ControlError::UnexpectedResponse)?;
    let expiry = Certificate::from_pem(&pem)?.not_after();
    let anchor_path =
        anchor_file(&home, &cluster).map_err(|error| error.after_success("the certificate was renewed"))?;

    let summary = format!("Renewed the certificate of cluster {cluster} until {}.", format_time(expiry));
    let mut text =
        paragraph(summary).fields(anchor_path.iter().map(|path| ("clients trust", path.to_string_lossy())));
    if renewal.new_key {
        text = backup::back_up_new_key(text, &home, &cluster);
    }
    let data = json!({"cluster": cluster, "renewed": true, "expires": expiry, "hsm_ca_cert": anchor_path});
    Ok(text.with_json(data))
}

fn query_certificates(home: &Home, cluster: &str) -> Result<ClusterCertificates, CliError> {
    call(home, ControlRequest::Certificates { cluster: cluster.to_owned() })
        .map_err(map_rejection(ErrorCode::Cluster))
}

/// Lists the certificates and the CSR, skipping any that the cluster doesn't have.
fn pem_files(certificates: &ClusterCertificates) -> Vec<PemFile<'_>> {
    let candidates = [
        ("cluster_csr", "cluster.csr", &certificates.csr),
        ("hsm_certificate", "hsm.crt", &certificates.hsm),
        ("aws_hardware_certificate", "aws_hardware.crt", &certificates.aws_hardware),
        (
            "manufacturer_hardware_certificate",
            "manufacturer_hardware.crt",
            &certificates.manufacturer_hardware,
        ),
        ("aws_root_certificate", "aws_root.crt", &certificates.aws_root),
        ("manufacturer_root_certificate", "manufacturer_root.crt", &certificates.manufacturer_root),
        ("cluster_certificate", "cluster.crt", &certificates.cluster),
        ("trust_anchor", "customerCA.crt", &certificates.trust_anchor),
    ];

    candidates
        .into_iter()
        .filter_map(|(json_member, file_name, pem)| {
            Some(PemFile { json_member, file_name, pem: pem.as_deref()? })
        })
        .collect()
}

/// Returns a text with the name and the content of each file.
fn describe(pem_files: &[PemFile<'_>]) -> Text {
    let mut text = Text::new();
    for file in pem_files {
        text = text.blank_line().paragraph(format!("{}:", file.file_name)).copyable(file.pem);
    }
    text
}

/// Writes the files to `directory`, and returns a text that lists them.
fn save(pem_files: &[PemFile<'_>], directory: &Path) -> Result<Text, CliError> {
    files::create_directories(directory)?;
    let directory = std::path::absolute(directory).map_err(|error| {
        let message = format!("the path {} can't be resolved: {error}", directory.display());
        CliError::new(ErrorCode::File, message)
    })?;

    for file in pem_files {
        files::replace(&directory.join(file.file_name), PUBLIC, file.pem.as_bytes())?;
    }

    let names: String = pem_files.iter().map(|file| format!("  {}\n", file.file_name)).collect();
    Ok(paragraph(format!("Wrote these files to {}:", directory.display())).copyable(names))
}

/// Returns a warning if the certificate or its trust anchor expires within [`RENEWAL_PERIOD`].
fn expiry_warning(certificate: &Certificate, anchor: &Certificate) -> Option<String> {
    let expiry = certificate.not_after().min(anchor.not_after());
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    if expiry >= now + RENEWAL_PERIOD {
        return None;
    }

    let subject = if expiry < certificate.not_after() { "trust anchor" } else { "certificate" };
    Some(format!(
        "The {subject} expires within a year, at {}. Before that, install a new one with \
         `strongroom cluster initialize`.",
        format_time(expiry)
    ))
}
