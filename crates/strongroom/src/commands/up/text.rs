//! What `up` prints on a terminal: what a person needs next.

use std::env;

use serde_json::Value;
use strongroom_explore::report::count;
use strongroom_os::terminal::command_to_export;

use crate::config::{secrets, twin};
use crate::output::{Text, paragraph, quoted_label, suggestions};
use crate::system::files::quoted;

/// Describes a cluster, from the JSON that `up` prints otherwise.
pub(crate) fn describe(cluster: &Value) -> Text {
    let member = |name: &str| cluster[name].as_str().unwrap_or_default();
    let list = |name: &str| cluster[name].as_array().map(Vec::as_slice).unwrap_or_default();
    let (nodes, slot) = (list("nodes").len(), cluster["slot"].to_string());
    let pins: Vec<String> = list("crypto_users").iter().map(pin).collect();
    let addresses: Vec<String> = list("nodes").iter().filter_map(address).collect();
    let remote_faults = cluster["remote_faults"].get("port").map(|port| match port.as_u64() {
        Some(port) => format!("all clients can cause them, over TLS at port {port}"),
        None if strongroom_os::is_portable() => {
            "only this user can cause them; add --listen for others".to_owned()
        }
        None => "all users of this machine can cause them".to_owned(),
    });
    let officer = cluster["officer"]["password_file"]
        .as_str()
        .map(|file| format!("admin. All passwords are saved in {file}"));
    let approvers: Vec<&str> = list("approvers").iter().filter_map(Value::as_str).collect();
    let approvers = approvers.join(", ");
    let seed = &cluster["kms_seed"];
    let seeded = seed["account"].as_str().zip(seed["region"].as_str());
    let seeded = seeded.map(|(account, region)| format!("in account {account} and region {region}"));

    let other_tokens: Vec<String> = list("other_tokens").iter().map(other_token).collect();

    let mut fields = vec![
        ("module", member("module")),
        ("token label", member("token_label")),
        ("slot", &slot),
        ("config", member("config")),
    ];
    fields.extend(pins.iter().map(|pin| ("PIN", pin.as_str())));
    fields.push(("officer", officer.as_deref().unwrap_or_default()));
    fields.push(("approvers", &approvers));
    fields.extend(addresses.iter().map(|address| ("address", address.as_str())));
    fields.push(("public keys", member("public_files")));
    fields.extend(other_tokens.iter().map(|token| ("other token", token.as_str())));
    fields.extend([
        ("CA for TLS", member("hsm_ca_cert")),
        ("faults", remote_faults.as_deref().unwrap_or_default()),
        ("AWS API", member("aws_endpoint")),
        ("CA for AWS", member("aws_ca_bundle")),
        ("KMS keys", seeded.as_deref().unwrap_or_default()),
        ("console", member("console")),
        ("metrics", member("metrics")),
    ]);
    let module = quoted(member("module"));
    let trial = trial(cluster);
    let rules = twin::title(&cluster["twin"]).unwrap_or_else(|| format!("profile {}", member("profile")));
    let mut text =
        paragraph(format!("Cluster {} is running: {}, {rules}.", member("cluster"), count(nodes, "node")));
    let overridden: Vec<_> =
        cluster["twin"]["overridden"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    if !overridden.is_empty() {
        let overridden = overridden.join(", ");
        text = text
            .paragraph(format!("These answers would weaken keys, and need --weak-defaults: {overridden}."));
    }
    if cluster["saved_quorum"] == true {
        text = text.paragraph(secrets::saved_quorum_note(member("cluster")));
    }
    for warning in list("warnings").iter().filter_map(Value::as_str) {
        text = text.warning(format!("{warning}."));
    }
    for alias in seed["moved_aliases"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        text = text
            .warning(format!("{alias} keeps another target than the seed file's. UpdateAlias changes it."));
    }

    // STRONGROOM_CONFIG would also override the STRONGROOM_HOME of the reader's next cluster.
    let export = match env::var_os("STRONGROOM_CONFIG") {
        Some(_) => command_to_export("STRONGROOM_CONFIG", member("config")),
        None => command_to_export("STRONGROOM_HOME", member("home")),
    };
    text.blank_line()
        .fields(fields)
        .blank_line()
        .paragraph("Try it:")
        .copyable(format!("  {export}"))
        .copyable(format!("  pkcs11-tool --module {module} {trial}"))
}

/// Adds the next step for a cluster that waits for a certificate from the user's CA.
pub(super) fn with_certification(text: Text, cluster: &str) -> Text {
    text.blank_line()
        .paragraph("Then save its certificate request, sign that with your CA, and run `strongroom cluster initialize`:")
        .copyable(format!("  {}", suggestions::command(&format!("cluster certificates --cluster {cluster} --save pems"))))
}

fn pin(user: &Value) -> String {
    let hidden = || {
        format!("{}:PASSWORD, with the password that you gave", user["username"].as_str().unwrap_or_default())
    };
    user["pin"].as_str().map_or_else(hidden, str::to_owned)
}

fn other_token(token: &Value) -> String {
    let label = quoted_label(token["token_label"].as_str().unwrap_or_default());
    let cluster = token["cluster"].as_str().unwrap_or_default();
    format!("{label} in slot {}, cluster {cluster}, PIN {}", token["slot"], pin(&token["crypto_users"][0]))
}

fn address(node: &Value) -> Option<String> {
    let address = node["address"].as_str()?;
    Some(match address.strip_prefix("0.0.0.0:") {
        Some(port) => format!("port {port} of all addresses of this machine (node {})", node["node"]),
        None => format!("{address} (node {})", node["node"]),
    })
}

/// Returns arguments for `pkcs11-tool` that work with this cluster. Labels needn't be unique, so they name the slot.
fn trial(cluster: &Value) -> String {
    let user = &cluster["crypto_users"][0];
    if user.is_null() {
        return "--list-token-slots".to_owned();
    }
    // Without the option, the tool asks for the PIN.
    let pin = user["pin"].as_str().map(|pin| format!(" --pin {}", quoted(pin))).unwrap_or_default();
    let login = format!("--slot {} --login{pin}", cluster["slot"]);
    let generate = "--keypairgen --key-type EC:prime256v1 --label first --id f1";
    match cluster["profile"].as_str() {
        // The key availability check needs two nodes.
        Some("cloudhsm") if cluster["nodes"][1].is_null() => format!("{login} --session-rw --list-objects"),
        Some("cloudhsm") => format!("{login} --session-rw {generate} --usage-sign --private"),
        Some("strict") => format!("{login} {generate} --usage-sign"),
        _ => format!("{login} {generate}"),
    }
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
