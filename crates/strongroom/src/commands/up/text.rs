//! What `up` prints on a terminal: what a person needs next.

use serde_json::Value;
use strongroom_explore::report::count;

use crate::files::quoted;
use crate::output::{Text, say};

/// Describes a cluster, from the JSON that `up` prints otherwise.
pub(crate) fn describe(cluster: &Value) -> Text {
    let member = |name: &str| cluster[name].as_str().unwrap_or_default();
    let nodes = cluster["nodes"].as_array().map_or(0, Vec::len);
    let pins = cluster["crypto_users"].as_array().map(Vec::as_slice).unwrap_or_default();
    let pins: Vec<&str> = pins.iter().filter_map(|user| user["pin"].as_str()).collect();
    let officer = cluster["officer"]["password_file"]
        .as_str()
        .map(|file| format!("admin, whose password is in {file}"));
    let mut fields = vec![("module", member("module")), ("token label", member("token_label"))];
    fields.extend(pins.iter().map(|pin| ("PIN", *pin)));
    fields.extend([
        ("officer", officer.as_deref().unwrap_or_default()),
        ("CA for TLS", member("hsm_ca_cert")),
        ("AWS API", member("aws_endpoint")),
        ("console", member("console")),
        ("metrics", member("metrics")),
    ]);
    let module = quoted(member("module"));
    let trial = match pins.first() {
        Some(pin) => {
            format!("--login --pin {} --keypairgen --key-type EC:prime256v1 --label first", quoted(pin))
        }
        None => "--list-token-slots".to_owned(),
    };
    say(format!(
        "Cluster {} is running: {}, profile {}.",
        member("cluster"),
        count(nodes, "node"),
        member("profile")
    ))
    .gap()
    .fields(fields)
    .gap()
    .say("Try it:")
    .copyable(format!("  export STRONGROOM_CONFIG={}", quoted(member("config"))))
    .copyable(format!("  pkcs11-tool --module {module} {trial}"))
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
        let Output::Text(text) = describe(&cluster).alone() else { panic!("no text") };
        assert!(text.starts_with("Cluster default is running: 1 node, profile standard.\n"), "{text}");
        let command = text.lines().last().expect("a line").trim().replace("pkcs11-tool", "printf '%s\\n'");
        let printed = std::process::Command::new("sh").args(["-c", &command]).output().expect("a shell");
        let words = String::from_utf8_lossy(&printed.stdout).into_owned();
        assert!(words.lines().any(|word| word == "/a b/m.so"), "{words}");
        assert!(words.lines().any(|word| word == "app:it's $HOME"), "{words}");
    }
}
