//! Makes a slot a *twin*, which imitates another device. `strongroom probe` tries many cases (*questions*) on
//! the real device, and records the results (*answers*) in a twin file.
//!
//! `crates/twin` decides from those answers whether the device would reject a call, and this module describes
//! each call to it. `calls` checks the function and the mechanism before a function's body runs. `requests`
//! adapts the requests that the body sends to a node, and their responses.

mod calls;
mod requests;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use cryptoki_sys::{
    CK_FLAGS, CK_SLOT_INFO, CK_TOKEN_INFO, CK_VERSION, CKF_DUAL_CRYPTO_OPERATIONS, CKF_HW_SLOT,
    CKF_PROTECTED_AUTHENTICATION_PATH, CKF_REMOVABLE_DEVICE, CKF_RNG,
};
use strongroom_client::{ClusterConfig, NodeResponse, SendOptions, process_log};
use strongroom_model::{Error, Handle, MechanismType, Result, ReturnCode};
use strongroom_twin::{Answer, Answers, Keyword, Operation, Provenance, Question, Rejection, Subject, Twin};
use strongroom_wire::token_gate::RUN_VARIABLE;
use strongroom_wire::{MechanismEntry, Request};

pub(crate) use self::calls::DeferredRejections;
pub(super) use self::requests::send_internal;
use super::{Body, Device, Plain, Target, call_details, unlisted_mechanism};
use crate::abi::{Call, narrow_limit};
use crate::log::{self, Level};
use crate::module::Module;
use crate::session::Session;
use crate::slot::Slot;
use crate::slot::info::padded;
use crate::{configuration, state, token_directory};

/// The device of a slot that imitates a probed HSM.
pub(crate) struct TwinDevice {
    twin: Arc<Twin>,
    /// The name of the twin file, for messages.
    file_name: Arc<str>,
    /// Whether rejections are only logged and recorded instead of enforced (`STRONGROOM_TWIN=report`).
    is_report_mode: bool,
    /// How this process has created its most recent objects, which determines their attributes' defaults.
    provenances: Mutex<HashMap<Handle, Provenance>>,
    /// Held during `C_OpenSession`, so that two threads can't together exceed the device's session limit.
    open_session_lock: Mutex<()>,
}

impl Device for TwinDevice {
    fn describe_slot(&self, _module: &Module, _slot: &Slot, info: &mut CK_SLOT_INFO) {
        info.flags = self.with_flag(info.flags, Keyword::Hardware, CKF_HW_SLOT);

        // PKCS#11 requires `CKF_REMOVABLE_DEVICE` on a slot whose token is absent. So the flag is only added
        // here, and never cleared.
        if self.token_answer(Keyword::Removable) == Some(&Answer::Bool(true)) {
            info.flags |= CKF_REMOVABLE_DEVICE;
        }
    }

    /// Replaces the token's manufacturer, model, limits and capabilities with the device's. The label, the
    /// serial number and the PIN flags remain those of the cluster.
    fn describe_token(&self, _module: &Module, _slot: &Slot, info: &mut CK_TOKEN_INFO) {
        if let Some(Answer::Text(text)) = self.token_answer(Keyword::Manufacturer) {
            info.manufacturerID = padded(text);
        }
        if let Some(Answer::Text(text)) = self.token_answer(Keyword::Model) {
            info.model = padded(text);
        }
        if let Some(&Answer::Version(major, minor)) = self.token_answer(Keyword::Firmware) {
            info.firmwareVersion = CK_VERSION { major, minor };
        }

        if let Some(&Answer::Number(max)) = self.token_answer(Keyword::MaxSessions) {
            info.ulMaxSessionCount = narrow_limit(max);
        }
        if let Some(&Answer::Number(max)) = self.token_answer(Keyword::MaxRwSessions) {
            info.ulMaxRwSessionCount = narrow_limit(max);
        }

        info.flags = self.with_flag(info.flags, Keyword::Rng, CKF_RNG);
        info.flags = self.with_flag(info.flags, Keyword::DualOperations, CKF_DUAL_CRYPTO_OPERATIONS);
        info.flags = self.with_flag(info.flags, Keyword::PinPad, CKF_PROTECTED_AUTHENTICATION_PATH);
    }

    fn mechanism_list(&self, node_mechanisms: &[MechanismEntry]) -> Vec<MechanismEntry> {
        node_mechanisms.iter().filter_map(|entry| self.listed_entry(*entry)).collect()
    }

    fn mechanism_info(
        &self,
        node_mechanisms: &[MechanismEntry],
        kind: MechanismType,
    ) -> Result<MechanismEntry> {
        self.enforce(self.twin.rejection(Subject::Mechanisms, Question::Mechanism(kind)))?;
        self.listed_entry(Plain.mechanism_info(node_mechanisms, kind)?)
            .ok_or_else(|| unlisted_mechanism(kind))
    }

    fn run(&self, call: &Call<'_>, target: Target<'_>, body: Body<'_>) -> Result<()> {
        calls::CheckedCall { device: self, call, target }.run(&mut || Plain.run(call, target, body))
    }

    fn send(&self, session: &Session, request: &Request, options: SendOptions<'_>) -> Result<NodeResponse> {
        self.send_adapted(session, request, options)
    }

    fn has_pin_pad(&self) -> bool {
        self.token_answer(Keyword::PinPad) == Some(&Answer::Bool(true))
    }

    fn generates_iv(&self, operation: Operation) -> bool {
        let subject = Subject::Use(operation, MechanismType::AES_GCM);
        self.twin.answers().get(subject, Keyword::GeneratesIv) == Some(&Answer::Bool(true))
    }
}

impl TwinDevice {
    /// Loads the twin that a cluster's configuration specifies, if any.
    ///
    /// # Errors
    ///
    /// `CKR_GENERAL_ERROR` if the twin file or `STRONGROOM_TWIN` is invalid. There is no fallback, because
    /// tests that silently ran with the `standard` profile would prove nothing.
    pub(crate) fn load(config: &ClusterConfig) -> Result<Option<Self>> {
        let Some(path) = &config.twin else { return Ok(None) };
        let is_report_mode = match process_log::variable("STRONGROOM_TWIN") {
            None => false,
            Some(mode) if mode == "report" => true,
            Some(_) => return Err(print_load_error("STRONGROOM_TWIN must be `report`, or empty".to_owned())),
        };

        let twin = Answers::read(path).and_then(|answers| Twin::new(answers, config.weak_defaults));
        let twin = twin.map_err(|error| {
            print_load_error(format!(
                "{} can't be used: {error}. `strongroom up --profile FILE` replaces the twin file",
                path.display()
            ))
        })?;

        if log::enabled(Level::Warn) {
            for (line, message) in twin.ineffective_rules() {
                log::write(Level::Warn, format_args!("{}, line {line}: {message}", path.display()));
            }
        }

        Ok(Some(Self {
            twin: Arc::new(twin),
            file_name: path.file_name().unwrap_or_default().to_string_lossy().into(),
            is_report_mode,
            provenances: Mutex::default(),
            open_session_lock: Mutex::default(),
        }))
    }

    /// Copies the device for a forked child, with new locks.
    pub(crate) fn for_forked_child(&self) -> Self {
        let provenances =
            self.provenances.try_lock().map(|provenances| provenances.clone()).unwrap_or_default();
        Self {
            twin: self.twin.clone(),
            file_name: self.file_name.clone(),
            is_report_mode: self.is_report_mode,
            provenances: Mutex::new(provenances),
            open_session_lock: Mutex::default(),
        }
    }

    /// Returns a mechanism with the device's key sizes and flags, or `None` if the device doesn't list it.
    fn listed_entry(&self, entry: MechanismEntry) -> Option<MechanismEntry> {
        let question = Question::Mechanism(MechanismType(entry.kind));
        match self.twin.answers().effective(Subject::Mechanisms, question) {
            Some(Answer::Mechanism(info)) => Some(MechanismEntry {
                min_key: info.min_key,
                max_key: info.max_key,
                flags: info.flags,
                ..entry
            }),
            Some(Answer::Rejected(_)) => None,
            _ => Some(entry),
        }
    }

    /// Sets or clears `flag` according to the device's answer for `keyword`. Without an answer, returns
    /// `flags` unchanged.
    fn with_flag(&self, flags: CK_FLAGS, keyword: Keyword, flag: CK_FLAGS) -> CK_FLAGS {
        match self.token_answer(keyword) {
            Some(Answer::Bool(true)) => flags | flag,
            Some(Answer::Bool(false)) => flags & !flag,
            _ => flags,
        }
    }

    fn has_version_2(&self) -> bool {
        matches!(self.token_answer(Keyword::Cryptoki), Some(Answer::Version(2, _)))
    }

    /// Returns the device's answer for a keyword in the `token` table of the twin file.
    fn token_answer(&self, keyword: Keyword) -> Option<&Answer> {
        self.twin.answers().effective(Subject::Token, keyword.into())
    }

    /// Fails with the first of the twin's rejections. In report mode, reports all of them and succeeds.
    fn enforce(&self, rejections: impl IntoIterator<Item = Rejection>) -> Result<()> {
        for rejection in rejections {
            let message = self.report(rejection);
            if !self.is_report_mode {
                return Err(Error::new(rejection.code, message));
            }
        }
        Ok(())
    }

    /// Replaces an error's code with the code that the device returns for the same mistake. In report mode,
    /// only reports the difference.
    fn translate_error(&self, subject: Subject, error: Error) -> Error {
        let Some(rejection) = self.twin.recode(subject, error.code) else { return error };
        self.report(rejection);
        if self.is_report_mode { error } else { Error { code: rejection.code, ..error } }
    }

    /// Writes a rejection to the log and to the recording, and returns its message.
    #[cold]
    fn report(&self, rejection: Rejection) -> String {
        let message = format!("{}:{}: {rejection}", self.file_name, rejection.line);
        let verb = if self.is_report_mode { "would reject" } else { "rejects" };

        log::write(Level::Warn, format_args!("the twin {verb}: {message}"));
        call_details::record_twin_rejection(&message);
        message
    }
}

/// Returns the newest PKCS#11 version among the slots' twins, as `(major, minor)`. Returns `None` unless
/// every slot has a twin that states a version.
pub(crate) fn cryptoki_version() -> Option<(u8, u8)> {
    let versions = match state::module() {
        Ok(module) => slot_versions(&module)?,
        Err(_) => configured_versions()?,
    };
    versions.into_iter().max()
}

/// Returns the `(major, minor)` version that each slot's twin states, or `None` if a slot has no such twin.
/// SoftHSM mode's spare slot has no token yet, so it's skipped.
fn slot_versions(module: &Module) -> Option<Vec<(u8, u8)>> {
    let slots = module.slots().iter().filter(|slot| !slot.is_spare());
    slots.map(|slot| stated_version(slot.device_choice.twin()?.twin.answers())).collect()
}

/// Reads the `(major, minor)` version of each cluster's twin from its file. Applications choose their
/// interface before `C_Initialize`, when the twins aren't loaded yet.
fn configured_versions() -> Option<Vec<(u8, u8)>> {
    // In SoftHSM mode, the slots come from the token directory. The configuration is then read only under
    // `strongroom run` or `explore`, which set `RUN_VARIABLE`.
    if token_directory::is_enabled() && process_log::variable(RUN_VARIABLE).is_none() {
        return None;
    }

    let config = configuration::preview().ok()?;
    let mut versions = Vec::new();
    for cluster in &config.clusters {
        let answers = Answers::read_token_table(cluster.twin.as_ref()?).ok()?;
        versions.push(stated_version(&answers)?);
    }
    Some(versions)
}

/// Returns the PKCS#11 version in a twin's answers, as `(major, minor)`.
fn stated_version(answers: &Answers) -> Option<(u8, u8)> {
    match answers.get(Subject::Token, Keyword::Cryptoki) {
        Some(&Answer::Version(major, minor)) => Some((major, minor)),
        _ => None,
    }
}

/// Prints why a twin can't be loaded, and returns that message as a `CKR_GENERAL_ERROR`.
fn print_load_error(message: String) -> Error {
    process_log::report_to_user(format_args!("{message}"));
    Error::new(ReturnCode::GENERAL_ERROR, message)
}
