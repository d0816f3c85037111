//! A client on one of the machines: a process that creates, uses, shares and deletes keys, and changes users and a setting.

use std::env;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, AttributeType, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::types::AuthPin;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use strongroom_testkit::{bin_dir, run_any, strongroom};

use super::history::{Action, HistoryEntry};
use strongroom_tests::installation::{CRYPTO_USER, OFFICER};

/// Set for the process of a client.
const WORKLOAD: &str = "STRONGROOM_TEST_WORKLOAD";
/// The user with whom keys are shared.
pub(super) const SHARER: &str = "ben";
/// The name of the cluster's setting in the history: how long quorum tokens are valid.
pub(super) const SETTING: &str = "setting";
/// Few names, so that clients compete for them.
const USERS: usize = 4;

/// What a client does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Workload {
    pub(super) client: usize,
    pub(super) home: PathBuf,
    pub(super) history: PathBuf,
    pub(super) seed: u64,
    /// When it ends, in nanoseconds of the monotonic clock.
    pub(super) until: i64,
    /// What it reads at the end.
    pub(super) reads: Vec<String>,
}

impl Workload {
    /// Returns what this process has to do, if it's a client's.
    pub(super) fn of_this_process() -> Option<Self> {
        serde_json::from_str(&env::var(WORKLOAD).ok()?).ok()
    }

    /// Has a process do this.
    pub(super) fn give_to(&self, command: &mut Command) {
        command.env(WORKLOAD, serde_json::to_string(self).expect("JSON"));
        command.env("STRONGROOM_CONFIG", self.home.join("client.toml"));
    }

    pub(super) fn run(self) {
        let module = Pkcs11::new(bin_dir().join("libstrongroom_pkcs11.so")).expect("the module loads");
        module.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)).expect("C_Initialize");
        let history = BufWriter::new(File::create(&self.history).expect("a file"));
        let rng = StdRng::seed_from_u64(self.seed);
        let mut client = Client { session: None, module, rng, history, keys: 0, workload: self };
        while now() < client.workload.until {
            client.act();
        }
        for object in client.workload.reads.clone() {
            client.read(&object);
        }
        client.history.flush().expect("a file");
    }
}

struct Client {
    workload: Workload,
    module: Pkcs11,
    session: Option<Session>,
    rng: StdRng,
    history: BufWriter<File>,
    /// The number of keys that this client has created.
    keys: usize,
}

/// Returns the time in nanoseconds. It's the same for all processes.
pub(super) fn now() -> i64 {
    let time = clock_gettime(ClockId::Monotonic);
    time.tv_sec * 1_000_000_000 + time.tv_nsec
}

impl Client {
    fn act(&mut self) {
        match self.rng.random_range(0..20) {
            0..5 => self.create_key(),
            5..12 => self.use_key(),
            12..14 => self.delete_key(),
            14 => self.share_key(),
            15..18 => self.change_user(),
            18 => self.change_setting(),
            _ => self.look_at_users(),
        }
    }

    /// Calls a function, and records the action that it returns; `None` if the call tells nothing.
    fn record(&mut self, object: &str, call: impl FnOnce(&mut Self) -> Option<Action>) {
        let began = now();
        if let Some(action) = call(self) {
            self.note(object, action, began);
        }
    }

    /// Records a call that has just ended.
    fn note(&mut self, object: &str, action: Action, began: i64) {
        let (client, object) = (self.workload.client, object.to_owned());
        let call = HistoryEntry { client, object, action, began, ended: now() };
        serde_json::to_writer(&mut self.history, &call).expect("a file");
        self.history.write_all(b"\n").expect("a file");
    }

    /// Calls a function with a session in which the crypto user is logged in.
    fn with_session<T>(&mut self, call: impl FnOnce(&Session) -> Result<T, Error>) -> Result<T, Error> {
        if self.session.is_none() {
            let slot = self.module.get_slots_with_token()?[0];
            let session = self.module.open_rw_session(slot)?;
            match session.login(UserType::User, Some(&AuthPin::new(CRYPTO_USER.into()))) {
                Ok(()) | Err(Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => self.session = Some(session),
                Err(error) => return Err(error),
            }
        }
        let result = self.session.as_ref().map(call).expect("a session");
        if matches!(&result, Err(Error::Pkcs11(error, _)) if !is_about_object(error)) {
            self.session = None;
        }
        result
    }

    /// Chooses a key, mostly a recent one, of any client.
    fn some_key(&mut self) -> String {
        let (client, back) = (self.rng.random_range(1..=3), self.rng.random_range(1..6));
        format!("key {client}-{}", self.keys.saturating_sub(back))
    }

    fn create_key(&mut self) {
        let label = format!("key {}-{}", self.workload.client, self.keys);
        self.keys += 1;
        self.record(&label.clone(), |client| {
            let template = [
                Attribute::Token(true),
                Attribute::ValueLen(32.into()),
                Attribute::Label(label.into_bytes()),
                Attribute::Id(b"0".to_vec()),
                Attribute::Encrypt(true),
            ];
            let create = Action::Create("0".to_owned());
            match client.with_session(|session| session.generate_key(&Mechanism::AesKeyGen, &template)) {
                Ok(_) => Some(create),
                Err(_) => Some(Action::Unclear(Box::new(create))),
            }
        });
    }

    /// Finds a key, and encrypts with it and reads its id, or changes that.
    fn use_key(&mut self) {
        let (label, change) = (self.some_key(), self.rng.random_bool(0.4));
        self.use_one(&label, change);
    }

    fn use_one(&mut self, label: &str, change: bool) {
        let id = self.rng.random_range(1..1000).to_string();
        let mut found = None;
        self.record(label, |client| match client.with_session(|session| find(session, label)) {
            Ok(None) => Some(Action::Read(None)),
            Ok(Some(key)) => {
                found = Some(key);
                None
            }
            Err(_) => None,
        });
        let Some(key) = found else { return };
        self.record(label, |client| {
            if change {
                let changed = client.with_session(|session| {
                    session.update_attributes(key, &[Attribute::Id(id.clone().into_bytes())])
                });
                return Some(outcome(changed.map(drop), Action::Change(id)));
            }
            let read = client.with_session(|session| {
                session.encrypt(&Mechanism::AesEcb, key, &[1; 16])?;
                session.get_attributes(key, &[AttributeType::Id])
            });
            match read {
                Ok(attributes) => match attributes.as_slice() {
                    [Attribute::Id(id)] => Some(Action::Read(Some(String::from_utf8_lossy(id).into_owned()))),
                    other => panic!("{other:?} isn't an id"),
                },
                Err(Error::Pkcs11(error, _)) if is_about_object(&error) => Some(Action::Read(None)),
                Err(_) => None,
            }
        });
    }

    fn delete_key(&mut self) {
        let label = self.some_key();
        let Ok(Some(key)) = self.with_session(|session| find(session, &label)) else { return };
        self.record(&label, |client| {
            Some(outcome(client.with_session(|session| session.destroy_object(key)), Action::Delete))
        });
    }

    /// Shares a key with a user, or ends that.
    fn share_key(&mut self) {
        let (label, shares) = (self.some_key(), self.rng.random_bool(0.6));
        self.record(&format!("sharing of {label}"), |client| {
            let (verb, filter) = (if shares { "share" } else { "unshare" }, format!("attr.label={label}"));
            let arguments = ["key", verb, "--filter", &filter, "--username", SHARER, "--role", "crypto-user"];
            let action = Action::Set(shares.then(|| SHARER.to_owned()));
            match client.strongroom(CRYPTO_USER, &arguments) {
                Ok(_) => Some(action),
                Err(_) => Some(Action::Unclear(Box::new(action))),
            }
        });
    }

    fn read_sharing(&mut self, label: &str) {
        self.record(&format!("sharing of {label}"), |client| {
            let filter = format!("attr.label={label}");
            let keys =
                client.strongroom(CRYPTO_USER, &["key", "list", "--verbose", "--filter", &filter]).ok()?;
            let key = keys["matched_keys"].as_array()?.first()?;
            let is_shared = key["key-info"]["shared-users"].as_array().is_some_and(|users| !users.is_empty());
            Some(Action::Read(is_shared.then(|| SHARER.to_owned())))
        });
    }

    /// Reads an object by the name that it has in the history.
    fn read(&mut self, object: &str) {
        match object.split_once(" of ") {
            Some((_, label)) => self.read_sharing(label),
            None if object.starts_with("key ") => self.use_one(object, false),
            None if object == SETTING => self.read_setting(),
            None => self.look_at_users(),
        }
    }

    fn change_user(&mut self) {
        let name = format!("user{}", self.rng.random_range(0..USERS));
        let creates = self.rng.random_bool(0.6);
        self.record(&format!("user {name}"), |client| {
            let mut arguments = vec!["user", "delete", "--username", &name, "--role", "crypto-user"];
            if creates {
                arguments[1] = "create";
                arguments.extend(["--password", "secret-password"]);
            }
            let action = if creates { Action::Create(String::new()) } else { Action::Delete };
            match client.strongroom(OFFICER, &arguments) {
                Ok(_) => Some(action),
                Err(problem) if problem.contains("already exists") => {
                    Some(Action::Refused { is_there: true })
                }
                Err(problem) if problem.contains("there is no") => Some(Action::Refused { is_there: false }),
                Err(_) => Some(Action::Unclear(Box::new(action))),
            }
        });
    }

    fn look_at_users(&mut self) {
        let began = now();
        let Ok(users) = self.strongroom(OFFICER, &["user", "list"]) else { return };
        for number in 0..USERS {
            let name = format!("user{number}");
            let is_there =
                users["users"].as_array().into_iter().flatten().any(|user| user["username"] == name.as_str());
            self.note(&format!("user {name}"), Action::Read(is_there.then(String::new)), began);
        }
    }

    fn change_setting(&mut self) {
        if self.rng.random_bool(0.5) {
            return self.read_setting();
        }
        let seconds = self.rng.random_range(300..600).to_string();
        self.record(SETTING, |client| {
            let set = ["quorum", "token-sign", "set-timeout", "--generated", &seconds];
            let action = Action::Set(Some(seconds.clone()));
            match client.strongroom(OFFICER, &set) {
                Ok(_) => Some(action),
                Err(_) => Some(Action::Unclear(Box::new(action))),
            }
        });
    }

    fn read_setting(&mut self) {
        self.record(SETTING, |client| {
            let timeouts = client.strongroom(OFFICER, &["quorum", "token-sign", "list-timeouts"]).ok()?;
            // The command asks all nodes, and says so if they differ because of another change.
            Some(Action::Read(Some(timeouts["generated"].as_u64()?.to_string())))
        });
    }

    /// Runs a command, and returns its data or its error.
    fn strongroom(&self, pin: &str, arguments: &[&str]) -> Result<Value, String> {
        let role = if pin == OFFICER { "admin" } else { "crypto-user" };
        let mut command = Command::new(strongroom());
        command.args(arguments).env("STRONGROOM_PIN", pin).env("STRONGROOM_ROLE", role);
        let ended = run_any(&mut command);
        let answer: Value = serde_json::from_str(&ended.stdout()).map_err(|_| ended.report())?;
        if answer["error_code"] == 0 { Ok(answer["data"].clone()) } else { Err(answer["data"].to_string()) }
    }
}

fn find(session: &Session, label: &str) -> Result<Option<ObjectHandle>, Error> {
    let found = session.find_objects(&[Attribute::Label(label.as_bytes().to_vec())])?;
    Ok(found.first().copied())
}

/// Returns what the answer to a change says.
fn outcome(answer: Result<(), Error>, action: Action) -> Action {
    match answer {
        Ok(()) => action,
        Err(Error::Pkcs11(error, _)) if is_about_object(&error) => Action::Refused { is_there: false },
        Err(_) => Action::Unclear(Box::new(action)),
    }
}

/// Returns whether an error says that the object isn't there.
fn is_about_object(error: &RvError) -> bool {
    matches!(error, RvError::ObjectHandleInvalid | RvError::KeyHandleInvalid)
}

/// Reads what a client has recorded.
pub(super) fn read(history: &Path) -> Vec<HistoryEntry> {
    let text = std::fs::read_to_string(history).expect("the history of a client");
    text.lines().map(|line| serde_json::from_str(line).expect("a call")).collect()
}
