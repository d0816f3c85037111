//! Formats the result of `strongroom up` as text: the cluster's connection details, and a command to try it.

use std::env;

use serde_json::Value;
use strongroom_os::terminal::command_to_export;
use strongroom_text::format::pluralize;

use crate::config::{secrets, twin};
use crate::output::{Text, elements, paragraph, quoted_label, suggestions};
use crate::system::files::quoted;

/// Converts the JSON description of a cluster into text.
pub(crate) fn describe(cluster: &Value) -> Text {
    let name = as_str_or_empty(&cluster["cluster"]);
    let nodes = pluralize(elements(&cluster["nodes"]).count(), "node");
    let profile = twin::title(&cluster["twin"])
        .unwrap_or_else(|| format!("profile {}", as_str_or_empty(&cluster["profile"])));
    let heading = paragraph(format!("Cluster {name} is running: {nodes}, {profile}."));

    // Prefer suggesting `STRONGROOM_HOME`: an exported `STRONGROOM_CONFIG` would override the data directory
    // of the next cluster that the user starts. But if `STRONGROOM_CONFIG` is already set, it takes
    // precedence, so it's the one to change.
    let export = match env::var_os("STRONGROOM_CONFIG") {
        Some(_) => command_to_export("STRONGROOM_CONFIG", as_str_or_empty(&cluster["config"])),
        None => command_to_export("STRONGROOM_HOME", as_str_or_empty(&cluster["home"])),
    };
    let module = quoted(as_str_or_empty(&cluster["module"]));

    add_warnings(heading, cluster)
        .blank_line()
        .fields(fields(cluster))
        .blank_line()
        .paragraph("Try it:")
        .copyable(format!("  {export}"))
        .copyable(format!("  pkcs11-tool --module {module} {}", pkcs11_tool_arguments(cluster)))
}

/// Appends the next step for a cluster that is waiting for a certificate from the user's CA (`--own-ca`).
pub(super) fn add_certificate_step(text: Text, cluster: &str) -> Text {
    let instruction =
        "Then save its certificate request, sign it with your CA, and run `strongroom cluster initialize`:";
    let command = suggestions::command(&format!("cluster certificates --cluster {cluster} --save pems"));
    text.blank_line().paragraph(instruction).copyable(format!("  {command}"))
}

fn add_warnings(mut text: Text, cluster: &Value) -> Text {
    // A twin imitates another device, except for the behaviors that would weaken keys.
    let overridden: Vec<_> = strings(&cluster["twin"]["overridden"]).collect();
    if !overridden.is_empty() {
        let overridden = overridden.join(", ");
        text = text.paragraph(format!(
            "These probe results would weaken keys, so they apply only with --weak-defaults: {overridden}."
        ));
    }
    if cluster["saved_quorum"] == true {
        text = text.paragraph(secrets::saved_quorum_note(as_str_or_empty(&cluster["cluster"])));
    }

    for warning in strings(&cluster["warnings"]) {
        text = text.warning(format!("{warning}."));
    }
    for alias in strings(&cluster["kms_seed"]["moved_aliases"]) {
        text = text.warning(format!(
            "{alias} points to a different key than in the seed file, and wasn't changed. To change it, \
             call UpdateAlias."
        ));
    }
    text
}

/// Returns the connection details as pairs of label and value. A detail that doesn't apply to the cluster has
/// an empty value, and isn't printed.
fn fields(cluster: &Value) -> Vec<(&'static str, String)> {
    let member = |name: &str| as_str_or_empty(&cluster[name]).to_owned();
    let officer = cluster["officer"]["password_file"]
        .as_str()
        .map(|file| format!("admin. All passwords are saved in {file}"));
    let addresses = elements(&cluster["nodes"]).filter_map(describe_address);

    let mut fields = vec![
        ("module", member("module")),
        ("token label", member("token_label")),
        ("slot", cluster["slot"].to_string()),
        ("config", member("config")),
    ];
    fields.extend(elements(&cluster["crypto_users"]).map(|user| ("PIN", describe_pin(user))));
    fields.push(("officer", officer.unwrap_or_default()));
    fields.push(("approvers", strings(&cluster["approvers"]).collect::<Vec<_>>().join(", ")));
    fields.extend(addresses.map(|address| ("address", address)));
    fields.push(("public keys", member("public_files")));
    fields.extend(elements(&cluster["other_tokens"]).map(|token| ("other token", describe_token(token))));

    fields.extend([
        ("CA for TLS", member("hsm_ca_cert")),
        ("faults", describe_remote_faults(&cluster["remote_faults"]).unwrap_or_default()),
        ("AWS API", member("aws_endpoint")),
        ("CA for AWS", member("aws_ca_bundle")),
        ("KMS keys", describe_kms_seed(&cluster["kms_seed"]).unwrap_or_default()),
        ("console", member("console")),
        ("metrics", member("metrics")),
    ]);
    fields
}

/// Returns a crypto user's PIN, or a placeholder if the PIN has been redacted.
fn describe_pin(user: &Value) -> String {
    match user["pin"].as_str() {
        Some(pin) => pin.to_owned(),
        None => format!("{}:PASSWORD, with the password that you gave", as_str_or_empty(&user["username"])),
    }
}

fn describe_token(token: &Value) -> String {
    let label = quoted_label(as_str_or_empty(&token["token_label"]));
    let cluster = as_str_or_empty(&token["cluster"]);
    let pin = describe_pin(&token["crypto_users"][0]);
    format!("{label} in slot {}, cluster {cluster}, PIN {pin}", token["slot"])
}

fn describe_address(node: &Value) -> Option<String> {
    let address = node["address"].as_str()?;
    Some(match address.strip_prefix("0.0.0.0:") {
        Some(port) => format!("port {port} on all addresses of this machine (node {})", node["node"]),
        None => format!("{address} (node {})", node["node"]),
    })
}

/// States who can inject faults. Returns `None` for a cluster without `--remote-faults`.
fn describe_remote_faults(remote_faults: &Value) -> Option<String> {
    Some(match remote_faults.get("port")?.as_u64() {
        Some(port) => format!("all clients can inject them, over TLS at port {port}"),
        None if strongroom_os::is_portable() => {
            "only this user can inject them; add --listen for others".to_owned()
        }
        None => "all users of this machine can inject them".to_owned(),
    })
}

fn describe_kms_seed(kms_seed: &Value) -> Option<String> {
    let account = kms_seed["account"].as_str()?;
    let region = kms_seed["region"].as_str()?;
    Some(format!("in account {account} and region {region}"))
}

/// Returns arguments for `pkcs11-tool` that succeed with this cluster's profile and users. They select the
/// token by its slot, because labels needn't be unique.
fn pkcs11_tool_arguments(cluster: &Value) -> String {
    let user = &cluster["crypto_users"][0];
    if user.is_null() {
        return "--list-token-slots".to_owned();
    }

    // If the PIN has been redacted, `--pin` is omitted, and `pkcs11-tool` prompts for it.
    let pin = user["pin"].as_str().map(|pin| format!(" --pin {}", quoted(pin))).unwrap_or_default();
    let login = format!("--slot {} --login{pin}", cluster["slot"]);
    let generate = "--keypairgen --key-type EC:prime256v1 --label first --id f1";

    match cluster["profile"].as_str() {
        // With the `cloudhsm` profile, a token key can be used only if two nodes have it. So the example for
        // a cluster without a second node lists objects instead of generating a key.
        Some("cloudhsm") if cluster["nodes"][1].is_null() => format!("{login} --session-rw --list-objects"),
        Some("cloudhsm") => format!("{login} --session-rw {generate} --usage-sign --private"),
        Some("strict") => format!("{login} {generate} --usage-sign"),
        _ => format!("{login} {generate}"),
    }
}

/// Returns a JSON string's content, or the empty string for a missing member.
fn as_str_or_empty(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn strings(array: &Value) -> impl Iterator<Item = &str> {
    elements(array).filter_map(Value::as_str)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::output::Output;

    #[test]
    fn the_lines_to_copy_survive_a_shell() {
        let cluster = json!({
            "cluster": "default", "profile": "standard", "nodes": [{}], "module": "/a b/m.so", "config": "/h/client.toml",
            "token_label": "default", "crypto_users": [{"username": "app", "pin": "app:it's $HOME"}],
        });
        let Output::Text(text) = describe(&cluster).without_json() else { panic!("no text") };
        assert!(text.starts_with("Cluster default is running: 1 node, profile standard.\n"), "{text}");
        let command = text.lines().last().expect("a line").trim().replace("pkcs11-tool", "printf '%s\\n'");
        let printed = std::process::Command::new("sh").args(["-c", &command]).output().expect("a shell");
        let words = String::from_utf8_lossy(&printed.stdout).into_owned();
        assert!(words.lines().any(|word| word == "/a b/m.so"), "{words}");
        assert!(words.lines().any(|word| word == "app:it's $HOME"), "{words}");
    }
}
