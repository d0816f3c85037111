use serde_json::{Value, json};
use strongroom_model::{Error, ReturnCode};
use tempfile::TempDir;

use super::*;

/// A directory with configuration files, and an environment.
struct Machine {
    root: TempDir,
    variables: Vec<(&'static str, OsString)>,
}

impl Machine {
    fn new() -> Self {
        Self { root: tempfile::tempdir().unwrap(), variables: Vec::new() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn set(&mut self, variable: &'static str, name: &str) {
        self.variables.insert(0, (variable, self.path(name).into()));
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), content).unwrap();
    }

    fn write_client_toml(&self, name: &str) {
        self.write(name, "[[cluster]]\nname = 'a'\nnodes = ['unix:s']\n");
    }

    /// Pretends that a run has started at this offset from the last change of a file.
    fn start_run(&mut self, name: &str, offset: i128) {
        self.write_client_toml("run.toml");
        self.set(CONFIG_VARIABLE, "run.toml");
        let start = stamp(&self.path(name)).unwrap().changed + offset;
        self.variables.insert(0, (STARTED_VARIABLE, start.to_string().into()));
    }

    fn variable(&self, name: &str) -> Option<OsString> {
        self.variables.iter().find(|(known, _)| *known == name).map(|(_, value)| value.clone())
    }

    #[track_caller]
    fn assert_chooses(&self, caller: Caller<'_>, name: &str, step: Step) {
        let choice = Resolver::new(caller, &|name| self.variable(name)).resolve().unwrap();
        assert_eq!(choice, Choice { path: self.path(name), step });
    }

    fn load(&self, caller: Caller<'_>) -> Result<Config, ConfigError> {
        Ok(Resolver::new(caller, &|name| self.variable(name)).load()?.1)
    }
}

/// Returns a file of AWS's client that has an option.
fn aws_file(hosts: &[&str]) -> Value {
    let servers: Vec<_> = hosts.iter().map(|host| json!({ "hostname": host })).collect();
    json!({ "clusters": [{ "cluster": { "servers": servers, "options": { "enable_ecdh_without_kdf": true } } }] })
}

#[test]
fn module_uses_the_first_file_of_its_order() {
    let mut machine = Machine::new();
    for (variable, value, file, step) in [
        ("HOME", "user", "user/.local/share/strongroom/client.toml", Step::UserDirectory),
        ("XDG_DATA_HOME", "data", "data/strongroom/client.toml", Step::UserDirectory),
        ("HOME", "user", "user/.config/strongroom/client.toml", Step::UserDirectory),
        ("XDG_CONFIG_HOME", "config", "config/strongroom/client.toml", Step::UserDirectory),
        (HOME_VARIABLE, "home", "home/client.toml", Step::HomeVariable),
        (CONFIG_VARIABLE, "file.toml", "file.toml", Step::ConfigVariable),
    ] {
        machine.write_client_toml(file);
        machine.set(variable, value);
        machine.assert_chooses(Caller::Module, file, step);
    }

    machine.variables.insert(0, (CONFIG_VARIABLE, OsString::new()));
    machine.assert_chooses(Caller::Module, "home/client.toml", Step::HomeVariable);
}

#[test]
fn commands_prefer_a_home_directory_to_a_file() {
    let for_keys = Caller::KeyCommand { is_default_home_used: true };
    let mut machine = Machine::new();
    machine.set(CONFIG_VARIABLE, "other/client.toml");
    machine.assert_chooses(for_keys, "other/client.toml", Step::ConfigVariable);

    machine.write("other/lock", "");
    for caller in [for_keys, Caller::DaemonCommand] {
        machine.assert_chooses(caller, "other/client.toml", Step::HomeOfConfig);
    }

    machine.set(HOME_VARIABLE, "home");
    for caller in [for_keys, Caller::DaemonCommand] {
        machine.assert_chooses(caller, "home/client.toml", Step::HomeVariable);
    }
    machine.assert_chooses(Caller::Configure, "other/client.toml", Step::ConfigVariable);
}

#[test]
fn library_config_takes_precedence_over_user_config() {
    let user_file = ".config/strongroom/client.toml";
    let mut machine = Machine::new();
    let own = machine.path("own.cfg");
    let library = Caller::Library { files: &[own.to_str().unwrap()] };
    machine.write_client_toml(user_file);
    machine.set("HOME", "");
    machine.assert_chooses(library, user_file, Step::UserDirectory);

    machine.write("own.cfg", aws_file(&["hsm"]).to_string());
    machine.assert_chooses(library, "own.cfg", Step::AwsFile);

    // The variable's file has AWS's format, whatever its name is. The module prefers client.toml to it.
    machine.write("named", "{}");
    machine.set(CLOUDHSM_VARIABLE, "named");
    let error = machine.load(library).unwrap_err().to_string();
    assert!(error.contains("named: missing field `clusters`"), "{error}");
    machine.assert_chooses(Caller::Module, user_file, Step::UserDirectory);
}

#[test]
fn library_file_without_an_address_adds_its_options() {
    let mut machine = Machine::new();
    let own = machine.path("own.cfg");
    machine.write("own.cfg", aws_file(&[]).to_string());
    machine.write_client_toml(".config/strongroom/client.toml");
    machine.set("HOME", "");

    let config = machine.load(Caller::Library { files: &[own.to_str().unwrap()] }).unwrap();
    assert!(config.clusters[0].ecdh_without_kdf);
}

#[test]
fn run_ignores_an_earlier_address_but_not_its_options() {
    let library = Caller::Library { files: &[] };
    let mut machine = Machine::new();
    machine.set(CLOUDHSM_VARIABLE, "aws.cfg");
    machine.write("aws.cfg", aws_file(&["hsm"]).to_string());

    machine.start_run("aws.cfg", 0);
    machine.assert_chooses(library, "aws.cfg", Step::AwsFileInRun);

    machine.start_run("aws.cfg", 1);
    machine.assert_chooses(library, "run.toml", Step::ConfigVariable);
    assert!(machine.load(library).unwrap().clusters[0].ecdh_without_kdf);
}

#[test]
fn recorded_time_counts_while_the_addresses_are_equal() {
    let library = Caller::Library { files: &[] };
    let mut machine = Machine::new();
    machine.set(CLOUDHSM_VARIABLE, "aws.cfg");

    for (host, file, step) in
        [("old", "run.toml", Step::ConfigVariable), ("new", "aws.cfg", Step::AwsFileInRun)]
    {
        let mut content = aws_file(&[host]);
        content["strongroom"] = json!({ "addresses": ["old:2223"], "address_time": "1" });
        machine.write("aws.cfg", content.to_string());
        machine.start_run("aws.cfg", 0);
        machine.assert_chooses(library, file, step);
    }
}

#[test]
fn damaged_file_is_ignored_only_if_it_predates_the_run() {
    let library = Caller::Library { files: &[] };
    let mut machine = Machine::new();
    machine.set(CLOUDHSM_VARIABLE, "aws.cfg");
    machine.write("aws.cfg", "{");

    machine.start_run("aws.cfg", 1);
    machine.assert_chooses(library, "run.toml", Step::ConfigVariable);

    machine.start_run("aws.cfg", 0);
    assert!(matches!(machine.load(library), Err(ConfigError::Invalid { .. })));
}

#[test]
fn missing_config_file_is_named() {
    let mut machine = Machine::new();
    machine.set(HOME_VARIABLE, "home");
    let error = machine.load(Caller::Module).unwrap_err().to_string();
    let expected = machine.path("home").join("client.toml");
    assert!(error.contains(expected.to_str().unwrap()) && error.contains("strongroom up"), "{error}");

    machine.set(CONFIG_VARIABLE, "none.toml");
    let error = machine.load(Caller::Module).unwrap_err();
    assert!(
        matches!(&error, ConfigError::Read { path, .. } if *path == machine.path("none.toml")),
        "{error}"
    );
    assert_eq!(Error::from(ConfigError::NotFound { looked: vec![] }).code, ReturnCode::GENERAL_ERROR);
}
