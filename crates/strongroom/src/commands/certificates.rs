//! `strongroom cluster certificates` and `strongroom cluster initialize`: certification of a cluster without the AWS API.

use std::fs;
use std::path::Path;

use serde_json::{Map, Value, json};
use strongroom_daemon_control::{ClusterCertificates, ControlRequest, call};

use super::node::select;
use crate::args::{ClusterSelector, Initialize};
use crate::daemon::refused;
use crate::error::{CliError, ErrorCode};
use crate::files;
use crate::key_file::KeyFile;
use crate::output::{Output, Text, say};

/// Returns the certificates of a cluster, and writes them into a directory if one is given.
pub(crate) fn show(selector: &ClusterSelector, save: Option<&Path>) -> Result<Output, CliError> {
    let (home, cluster) = select(&selector.home, selector.cluster.as_deref())?;
    let found = call(&home, ControlRequest::Certificates { cluster }).map_err(refused(ErrorCode::Cluster))?;
    let parts = parts(&found);
    let mut text = Text::new();
    if let Some(folder) = save {
        fs::create_dir_all(folder).map_err(|error| {
            CliError::new(
                ErrorCode::File,
                format!("the directory {} can't be created: {error}", folder.display()),
            )
        })?;
        let folder = std::path::absolute(folder).map_err(|error| {
            CliError::new(
                ErrorCode::File,
                format!("the path {} can't be resolved: {error}", folder.display()),
            )
        })?;
        for (_, file, pem) in &parts {
            files::replace(&folder.join(file), 0o644, pem.as_bytes())?;
        }
        let written = parts.iter().map(|(_, file, _)| format!("  {file}\n")).collect::<String>();
        text = text.say(format!("Wrote these files to {}:", folder.display())).copyable(written);
    } else {
        for (_, file, pem) in &parts {
            text = text.gap().say(format!("{file}:")).copyable(pem);
        }
    }
    if parts.is_empty() {
        text = say("The cluster has no certificates.");
    }
    let shown: Map<String, Value> =
        parts.into_iter().map(|(name, _, pem)| (name.to_owned(), Value::from(pem))).collect();
    Ok(text.with(Value::Object(shown)))
}

/// Installs the certificate that the customer's CA has signed.
pub(crate) fn initialize(arguments: &Initialize) -> Result<Output, CliError> {
    let (home, cluster) = select(&arguments.selector.home, arguments.selector.cluster.as_deref())?;
    let text = say(format!("Initialized cluster {cluster}. Next, run `strongroom cluster activate`."));
    let request = ControlRequest::Initialize {
        cluster,
        signed_cert: KeyFile::read(&arguments.signed_cert)?.certificate()?.to_pem(),
        trust_anchor: KeyFile::read(&arguments.trust_anchor)?.certificate()?.to_pem(),
    };
    call::<()>(&home, request).map_err(refused(ErrorCode::Cluster))?;
    Ok(text.with(json!({"message": "Cluster initialization successful"})))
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
