//! The part of `strongroom status` that shows which client configuration files are in effect.

use std::path::absolute;

use serde_json::{Value, json};
use strongroom_client::{Choice, Config, Endpoint};
use strongroom_daemon_control::Status;
use strongroom_daemon_home::Home;

use crate::args::HomeOption;
use crate::config::lookup;
use crate::output::Text;

/// The configuration files that would be used in this process's environment. Each [`Choice`] has a file's
/// path, and the reason why that file was selected.
pub(super) struct Configuration {
    /// The file that the commands for keys and users read.
    commands: Option<Choice>,
    /// The file that the PKCS#11 module reads in applications.
    applications: Option<Choice>,
    pub(super) warnings: Vec<String>,
}

impl Configuration {
    /// Searches for the files in the same way as the key commands and the PKCS#11 module, and collects
    /// warnings about them. `running_daemon` is the status of the data directory's daemon, if it's running.
    pub(super) fn find(option: &HomeOption, home: &Home, running_daemon: Option<&Status>) -> Self {
        let commands = lookup::for_keys(option).ok();
        let applications = lookup::for_module().ok();

        let home_config = home.client_config();
        let mut warnings = Vec::new();
        if home_config.exists() {
            warnings.extend(lookup::mismatch_warning(&home_config, None));
        }

        // The applications' configuration is parsed here unless it's the data directory's `client.toml`. A
        // running daemon checks that file itself, so it's parsed below only if the daemon is stopped.
        let mut errors = Vec::new();
        if let Some(choice) = &applications
            && absolute(&choice.path).is_ok_and(|file| file != home_config)
        {
            errors.extend(lookup::load_as_module(choice).err());
        }
        if running_daemon.is_none() && home_config.exists() {
            errors.extend(Config::from_file(&home_config).err());
        }
        for error in errors {
            warnings.push(format!("Applications can't use their configuration: {error}"));
        }

        Self { commands, applications, warnings }
    }

    /// Returns whether commands use a cluster that they can reach only over the network.
    pub(super) fn has_remote_cluster(&self) -> bool {
        let Some(Ok(config)) = self.commands.as_ref().map(|choice| Config::from_file(&choice.path)) else {
            return false;
        };
        config
            .clusters
            .first()
            .is_some_and(|cluster| cluster.nodes.iter().all(|node| matches!(node, Endpoint::Tcp { .. })))
    }

    /// Appends a section with the paths of both files. The warnings aren't included.
    pub(super) fn add_to_text(&self, text: Text) -> Text {
        let fields = [
            ("commands", to_text(self.commands.as_ref())),
            ("applications", to_text(self.applications.as_ref())),
        ];
        text.blank_line().paragraph("Configuration").fields(fields)
    }

    /// Adds the members `config` and `warnings` to a JSON object.
    pub(super) fn add_to_json(&self, mut data: Value) -> Value {
        data["config"] = json!({
            "commands": self.commands.as_ref().map(to_json),
            "applications": self.applications.as_ref().map(to_json),
        });
        data["warnings"] = json!(self.warnings);
        data
    }
}

fn to_text(choice: Option<&Choice>) -> String {
    choice.map_or_else(|| "none found".to_owned(), Choice::to_string)
}

fn to_json(choice: &Choice) -> Value {
    json!({ "file": choice.path.to_string_lossy(), "reason": choice.step.reason() })
}
