//! Builds the environment variables with which the command of `run` or `explore` finds its cluster.

use std::collections::BTreeMap;
use std::{env, fs};

use serde_json::Value;
use strongroom_client::STARTED_VARIABLE;
use strongroom_crypto::random;
use strongroom_daemon_home::Home;
use strongroom_model::{DEFAULT_PORT, hex};
use strongroom_os::files::stamp;

use super::aws_client::{self, AwsClient};
use super::aws_settings;
use crate::config::secrets::Secrets;
use crate::error::CliError;
use crate::system::files::write_error;

/// Returns the variables with which `strongroom` and common PKCS#11 and AWS clients find a cluster and log
/// in. `description` is the JSON that `strongroom up` prints for the cluster.
pub(crate) fn cluster_variables(
    home: &Home,
    description: &Value,
) -> Result<BTreeMap<&'static str, String>, CliError> {
    let member = |name: &str| description[name].as_str().unwrap_or_default().to_owned();
    let module = member("module");
    let mut variables = BTreeMap::from([
        ("STRONGROOM_CONFIG", member("config")),
        ("STRONGROOM_HOME", member("home")),
        ("STRONGROOM_MODULE", module.clone()),
        ("STRONGROOM_SLOT", description["slot"].to_string()),
        ("STRONGROOM_TOKEN_LABEL", member("token_label")),
        ("PKCS11_TOKEN_LABEL", member("token_label")),
        // The next four are read by python-pkcs11, OpenSSL's PKCS#11 engine, OpenSSL's PKCS#11 provider and
        // PyKCS11, respectively.
        ("PKCS11_MODULE", module.clone()),
        ("PKCS11_MODULE_PATH", module.clone()),
        ("PKCS11_PROVIDER_MODULE", module.clone()),
        ("PYKCS11LIB", module),
        ("GODEBUG", go_debug()),
    ]);

    // The time at which `client.toml` was written serves as the run's start time. Clients use it to recognize
    // AWS configuration files that predate the run.
    if let Ok(config_stamp) = stamp(&home.client_config()) {
        variables.insert(STARTED_VARIABLE, config_stamp.changed.to_string());
    }

    if let Some(address) = description["nodes"][0]["address"].as_str() {
        let address = address.strip_suffix(&format!(":{DEFAULT_PORT}")).unwrap_or(address);
        variables.insert("STRONGROOM_HSM_IP", address.to_owned());
        variables.insert("STRONGROOM_HSM_CA_CERT", member("hsm_ca_cert"));
    }

    if let Some(pin) = first_user_pin(description) {
        variables.insert("STRONGROOM_ROLE", "crypto-user".to_owned());
        variables.insert("STRONGROOM_PIN", pin.to_owned());
        variables.insert("PKCS11_PIN", pin.to_owned());
    }

    let secrets = Secrets::load(home)?;
    if let Some(officer) = secrets.get(&member("cluster")).and_then(|users| users.officer.as_ref()) {
        variables.insert("STRONGROOM_OFFICER_PIN", officer.pin().to_string());
    }

    if let Some(endpoint) = description["aws_endpoint"].as_str() {
        variables.extend(aws_variables(home, endpoint)?);
    }
    Ok(variables)
}

/// Returns the variables with which the Java (JCE) provider logs in implicitly as the first crypto user.
pub(crate) fn jce_login_variables(description: &Value) -> Vec<(&'static str, String)> {
    match first_user_pin(description).and_then(|pin| pin.split_once(':')) {
        Some((user, password)) => vec![("HSM_USER", user.to_owned()), ("HSM_PASSWORD", password.to_owned())],
        None => Vec::new(),
    }
}

/// Returns the PIN of the cluster's first crypto user, as `user:password`.
pub(super) fn first_user_pin(description: &Value) -> Option<&str> {
    description["crypto_users"][0]["pin"].as_str()
}

/// Writes the files that AWS clients need, and returns the variables that point those clients at `endpoint`.
fn aws_variables(home: &Home, endpoint: &str) -> Result<BTreeMap<&'static str, String>, CliError> {
    let profile_file = home.path().join("aws-profile");
    let client = AwsClient::new(endpoint, &profile_file, |name| env::var(name).ok());
    fs::write(&profile_file, client.profile).map_err(|error| write_error(&profile_file, &error))?;

    let mut variables = BTreeMap::new();
    if endpoint.starts_with("https:") {
        let bundle = aws_settings::ca_bundle(home, client.has_other_endpoint)?;
        variables.insert("AWS_CA_BUNDLE", bundle.to_string_lossy().into_owned());
    }

    // If the user's environment points other AWS services at the real AWS, redirect them to the daemon too.
    let inherited =
        env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    variables.extend(aws_client::endpoints_at_aws(inherited).map(|name| (name, endpoint.to_owned())));

    variables.extend(client.variables);
    Ok(variables)
}

/// Returns the user's `GODEBUG` with an added random setting, which keeps `go test` from reporting a cached
/// result.
///
/// Go ignores unknown settings, but the variable is part of each test's cache key. The documented way,
/// `GOFLAGS=-count=1`, would override the flags that the user has saved with `go env -w`.
fn go_debug() -> String {
    let setting = format!("strongroom={}", hex(&random::bytes::<8>()));
    match env::var("GODEBUG") {
        Ok(inherited) if !inherited.is_empty() => format!("{inherited},{setting}"),
        _ => setting,
    }
}
