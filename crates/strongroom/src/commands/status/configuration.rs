//! What `status` says about the configuration of commands and applications.

use std::path::absolute;

use serde_json::{Value, json};
use strongroom_client::{Choice, Config};
use strongroom_daemon_home::Home;

use crate::args::HomeOption;
use crate::config::lookup;
use crate::output::Text;

/// The files that are in use in this environment.
pub(super) struct Configuration {
    commands: Option<Choice>,
    applications: Option<Choice>,
    pub(super) warnings: Vec<String>,
}

impl Configuration {
    /// Searches as commands for keys and the module do. A running daemon checks its own file.
    pub(super) fn find(option: &HomeOption, home: &Home, is_running: bool) -> Self {
        let commands = lookup::for_keys(option).ok();
        let applications = lookup::for_module().ok();

        let own = home.client_config();
        let mut warnings = Vec::new();
        if own.exists() {
            warnings.extend(lookup::mismatch_warning(&own, None));
        }

        let mut errors = Vec::new();
        if let Some(choice) = &applications
            && absolute(&choice.path).is_ok_and(|file| file != own)
        {
            errors.extend(lookup::load_as_module(choice).err());
        }
        if !is_running && own.exists() {
            errors.extend(Config::from_file(&own).err());
        }
        warnings.extend(
            errors.iter().map(|error| format!("Applications can't use their configuration: {error}")),
        );

        Self { commands, applications, warnings }
    }

    /// Adds the files to a text.
    pub(super) fn describe(&self, text: Text) -> Text {
        let fields = [
            ("commands", to_text(self.commands.as_ref())),
            ("applications", to_text(self.applications.as_ref())),
        ];
        text.blank_line().paragraph("Configuration").fields(fields)
    }

    /// Adds the members `config` and `warnings` to the JSON.
    pub(super) fn add_to(&self, mut described: Value) -> Value {
        described["config"] = json!({
            "commands": self.commands.as_ref().map(to_json),
            "applications": self.applications.as_ref().map(to_json),
        });
        described["warnings"] = json!(self.warnings);
        described
    }
}

fn to_text(choice: Option<&Choice>) -> String {
    choice.map_or_else(|| "none found".to_owned(), Choice::to_string)
}

fn to_json(choice: &Choice) -> Value {
    json!({ "file": choice.path.to_string_lossy(), "reason": choice.step.reason() })
}
