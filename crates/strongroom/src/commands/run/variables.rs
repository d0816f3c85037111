//! The environment variables that `run` and `explore` set for their command.

use std::collections::BTreeMap;
use std::{env, fs};

use serde_json::Value;
use strongroom_client::STARTED_VARIABLE;
use strongroom_crypto::random;
use strongroom_daemon_home::Home;
use strongroom_model::{DEFAULT_PORT, hex};
use strongroom_os::files::stamp;

use super::aws_client::{self, AwsClient};
use super::{aws_settings, not_written};
use crate::config::secrets::Secrets;
use crate::error::CliError;

/// Returns the variables by which `strongroom` and common clients find the cluster.
pub(crate) fn environment(
    home: &Home,
    described: &Value,
) -> Result<BTreeMap<&'static str, String>, CliError> {
    let text = |name: &str| described[name].as_str().unwrap_or_default().to_owned();
    let module = text("module");
    let mut variables = BTreeMap::from([
        ("STRONGROOM_CONFIG", text("config")),
        ("STRONGROOM_HOME", text("home")),
        ("STRONGROOM_MODULE", module.clone()),
        ("STRONGROOM_SLOT", described["slot"].to_string()),
        ("STRONGROOM_TOKEN_LABEL", text("token_label")),
        ("PKCS11_TOKEN_LABEL", text("token_label")),
        // Of python-pkcs11, OpenSSL's engine and provider, and PyKCS11.
        ("PKCS11_MODULE", module.clone()),
        ("PKCS11_MODULE_PATH", module.clone()),
        ("PKCS11_PROVIDER_MODULE", module.clone()),
        ("PYKCS11LIB", module),
        ("GODEBUG", go_debug()),
    ]);

    if let Ok(written) = stamp(&home.client_config()) {
        variables.insert(STARTED_VARIABLE, written.changed.to_string());
    }
    if let Some(address) = described["nodes"][0]["address"].as_str() {
        let address = address.strip_suffix(&format!(":{DEFAULT_PORT}")).unwrap_or(address);
        variables.insert("STRONGROOM_HSM_IP", address.to_owned());
        variables.insert("STRONGROOM_HSM_CA_CERT", text("hsm_ca_cert"));
    }

    if let Some(pin) = described["crypto_users"][0]["pin"].as_str() {
        variables.insert("STRONGROOM_ROLE", "crypto-user".to_owned());
        variables.insert("STRONGROOM_PIN", pin.to_owned());
        variables.insert("PKCS11_PIN", pin.to_owned());
    }
    let secrets = Secrets::load(home)?;
    let cluster = described["cluster"].as_str().unwrap_or_default();
    if let Some(officer) = secrets.of(cluster).and_then(|users| users.officer.as_ref()) {
        variables.insert("STRONGROOM_OFFICER_PIN", officer.pin().to_string());
    }

    if let Some(endpoint) = described["aws_endpoint"].as_str() {
        variables.extend(aws_variables(home, endpoint)?);
    }
    Ok(variables)
}

/// Writes the files that AWS clients need, and returns the variables that lead those clients to an endpoint.
fn aws_variables(home: &Home, endpoint: &str) -> Result<BTreeMap<&'static str, String>, CliError> {
    let file = home.path().join("aws-profile");
    let client = AwsClient::new(endpoint, &file, |name| env::var(name).ok());
    fs::write(&file, client.profile).map_err(|error| not_written(&file, &error))?;

    let mut variables = BTreeMap::new();
    if endpoint.starts_with("https:") {
        let bundle = aws_settings::ca_bundle(home, client.has_other_endpoint)?;
        variables.insert("AWS_CA_BUNDLE", bundle.to_string_lossy().into_owned());
    }

    let inherited =
        env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    variables.extend(aws_client::endpoints_at_aws(inherited).map(|name| (name, endpoint.to_owned())));
    variables.extend(client.variables);
    Ok(variables)
}

/// Returns the variables with which the Java provider logs in as the first crypto user.
pub(crate) fn implicit_login(described: &Value) -> Vec<(&'static str, String)> {
    let pin = described["crypto_users"][0]["pin"].as_str().and_then(|pin| pin.split_once(':'));
    pin.map_or_else(Vec::new, |(user, password)| {
        vec![("HSM_USER", user.to_owned()), ("HSM_PASSWORD", password.to_owned())]
    })
}

/// Returns the user's `GODEBUG` with a new random setting, which keeps `go test` from reporting a cached
/// result. Go ignores unknown settings, but the variable is part of each test's cache key. The documented
/// `GOFLAGS=-count=1` would hide the flags that the user has saved with `go env -w`.
fn go_debug() -> String {
    let setting = format!("strongroom={}", hex(&random::bytes::<8>()));
    match env::var("GODEBUG") {
        Ok(inherited) if !inherited.is_empty() => format!("{inherited},{setting}"),
        _ => setting,
    }
}
