//! Makes a slot imitate another device. `crates/twin` decides; this folder tells it what a call contains.
//!
//! `calls` checks functions and mechanisms before a function's body, and `requests` adapts what the body
//! sends and receives.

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
use strongroom_twin::{Answer, Answers, Operation, Provenance, Question, Refusal, Subject, Twin, Word};
use strongroom_wire::token_gate::RUN_VARIABLE;
use strongroom_wire::{MechanismEntry, Request};

pub(crate) use self::calls::DeferredRejections;
pub(super) use self::requests::send_internal;
use super::{Body, Device, Plain, Target, call_details, unlisted};
use crate::abi::{Call, narrow_limit};
use crate::log::{self, Level};
use crate::module::Module;
use crate::session::Session;
use crate::slot::Slot;
use crate::slot::info::padded;
use crate::{state, token_directory};

/// The twin of a slot.
pub(crate) struct TwinDevice {
    twin: Arc<Twin>,
    /// The file's name, for messages.
    name: Arc<str>,
    /// True if refusals are only noted.
    only_reports: bool,
    /// The objects that this process has created lately.
    created: Mutex<HashMap<Handle, Provenance>>,
    /// Held during `C_OpenSession`, so that two threads can't both take the last place.
    opening: Mutex<()>,
}

impl Device for TwinDevice {
    fn describe_slot(&self, _module: &Module, _slot: &Slot, info: &mut CK_SLOT_INFO) {
        info.flags = self.with_flag(info.flags, Word::Hardware, CKF_HW_SLOT);

        // A slot whose token is absent needs the flag in any case, so a twin never clears it.
        if self.fact(Word::Removable) == Some(&Answer::Bool(true)) {
            info.flags |= CKF_REMOVABLE_DEVICE;
        }
    }

    /// Replaces what a token says about its kind. Its label, its serial number and the state of its PINs
    /// stay.
    fn describe_token(&self, _module: &Module, _slot: &Slot, info: &mut CK_TOKEN_INFO) {
        if let Some(Answer::Text(text)) = self.fact(Word::Manufacturer) {
            info.manufacturerID = padded(text);
        }
        if let Some(Answer::Text(text)) = self.fact(Word::Model) {
            info.model = padded(text);
        }
        if let Some(&Answer::Version(major, minor)) = self.fact(Word::Firmware) {
            info.firmwareVersion = CK_VERSION { major, minor };
        }
        if let Some(&Answer::Number(most)) = self.fact(Word::MaxSessions) {
            info.ulMaxSessionCount = narrow_limit(most);
        }
        if let Some(&Answer::Number(most)) = self.fact(Word::MaxRwSessions) {
            info.ulMaxRwSessionCount = narrow_limit(most);
        }
        info.flags = self.with_flag(info.flags, Word::Rng, CKF_RNG);
        info.flags = self.with_flag(info.flags, Word::DualOperations, CKF_DUAL_CRYPTO_OPERATIONS);
        info.flags = self.with_flag(info.flags, Word::PinPad, CKF_PROTECTED_AUTHENTICATION_PATH);
    }

    fn mechanisms(&self, node_mechanisms: &[MechanismEntry]) -> Vec<MechanismEntry> {
        node_mechanisms.iter().filter_map(|entry| self.listed(*entry)).collect()
    }

    fn mechanism(&self, node_mechanisms: &[MechanismEntry], kind: MechanismType) -> Result<MechanismEntry> {
        self.enforce(self.twin.refusal(Subject::Mechanisms, Question::Mechanism(kind)))?;
        self.listed(Plain.mechanism(node_mechanisms, kind)?).ok_or_else(|| unlisted(kind))
    }

    fn run(&self, call: &Call<'_>, target: Target<'_>, body: Body<'_>) -> Result<()> {
        calls::CheckedCall { device: self, call, target }.run(&mut || Plain.run(call, target, body))
    }

    fn send(&self, session: &Session, request: &Request, options: SendOptions<'_>) -> Result<NodeResponse> {
        self.send_adapted(session, request, options)
    }

    fn has_pin_pad(&self) -> bool {
        self.fact(Word::PinPad) == Some(&Answer::Bool(true))
    }

    fn generates_iv(&self, operation: Operation) -> bool {
        let subject = Subject::Use(operation, MechanismType::AES_GCM);
        self.twin.answers().get(subject, Word::GeneratesIv) == Some(&Answer::Bool(true))
    }
}

impl TwinDevice {
    /// Loads the file that a cluster's configuration names, if any.
    ///
    /// # Errors
    ///
    /// `GENERAL_ERROR`. Tests that silently ran under `standard` would prove nothing.
    pub(crate) fn load(config: &ClusterConfig) -> Result<Option<Self>> {
        let Some(path) = &config.twin else { return Ok(None) };
        let failure = |message: String| {
            process_log::tell_user(format_args!("{message}"));
            Error::new(ReturnCode::GENERAL_ERROR, message)
        };
        let mode = process_log::variable("STRONGROOM_TWIN");
        if mode.as_ref().is_some_and(|mode| mode != "report") {
            return Err(failure("STRONGROOM_TWIN must be `report`, or empty".to_owned()));
        }
        let twin = Answers::read(path).and_then(|answers| Twin::new(answers, config.weak_defaults)).map_err(
            |error| {
                failure(format!(
                    "{} can't be used: {error}. `strongroom up --profile FILE` replaces a twin's file",
                    path.display()
                ))
            },
        )?;
        if log::enabled(Level::Warn) {
            for (line, message) in twin.ineffective_rules() {
                log::write(Level::Warn, format_args!("{}, line {line}: {message}", path.display()));
            }
        }

        let name = path.file_name().unwrap_or_default().to_string_lossy().into();
        Ok(Some(Self {
            twin: Arc::new(twin),
            name,
            only_reports: mode.is_some(),
            created: Mutex::default(),
            opening: Mutex::default(),
        }))
    }

    /// Returns the twin for a forked child.
    pub(crate) fn for_forked_child(&self) -> Self {
        let created = self.created.try_lock().map(|created| created.clone()).unwrap_or_default();
        Self {
            twin: self.twin.clone(),
            name: self.name.clone(),
            only_reports: self.only_reports,
            created: Mutex::new(created),
            opening: Mutex::default(),
        }
    }

    /// Returns a mechanism as the device lists it, if it does.
    fn listed(&self, entry: MechanismEntry) -> Option<MechanismEntry> {
        match self
            .twin
            .answers()
            .effective(Subject::Mechanisms, Question::Mechanism(MechanismType(entry.kind)))
        {
            Some(Answer::Mechanism(info)) => Some(MechanismEntry {
                min_key: info.min_key,
                max_key: info.max_key,
                flags: info.flags,
                ..entry
            }),
            Some(Answer::Refused(_)) => None,
            _ => Some(entry),
        }
    }

    /// Sets or clears a flag, as the device has it.
    fn with_flag(&self, flags: CK_FLAGS, word: Word, flag: CK_FLAGS) -> CK_FLAGS {
        match self.fact(word) {
            Some(Answer::Bool(true)) => flags | flag,
            Some(Answer::Bool(false)) => flags & !flag,
            _ => flags,
        }
    }

    fn has_version_2(&self) -> bool {
        matches!(self.fact(Word::Cryptoki), Some(Answer::Version(2, _)))
    }

    fn fact(&self, word: Word) -> Option<&Answer> {
        self.twin.answers().effective(Subject::Token, word.into())
    }

    /// Fails with the first refusal, or only notes all of them.
    fn enforce(&self, refusals: impl IntoIterator<Item = Refusal>) -> Result<()> {
        for refusal in refusals {
            let message = self.note(refusal);
            if !self.only_reports {
                return Err(Error::new(refusal.code, message));
            }
        }
        Ok(())
    }

    /// Gives an error the code that the device has for the same mistake.
    fn recode(&self, subject: Subject, error: Error) -> Error {
        let Some(refusal) = self.twin.recode(subject, error.code) else { return error };
        self.note(refusal);
        if self.only_reports { error } else { Error { code: refusal.code, ..error } }
    }

    /// Writes a refusal to the log and the recording, and returns its text.
    #[cold]
    fn note(&self, refusal: Refusal) -> String {
        let text = format!("{}:{}: {refusal}", self.name, refusal.line);
        let verb = if self.only_reports { "would refuse" } else { "refuses" };
        log::write(Level::Warn, format_args!("the twin {verb}: {text}"));
        call_details::record_twin_rejection(&text);
        text
    }
}

/// Returns the version of PKCS#11 that the module claims, if all its slots are twins that state one.
/// Applications choose their interface before `C_Initialize`, so this may have to read the files.
pub(crate) fn cryptoki_version() -> Option<(u8, u8)> {
    let version = |answers: &Answers| match answers.get(Subject::Token, Word::Cryptoki) {
        Some(&Answer::Version(major, minor)) => Some((major, minor)),
        _ => None,
    };
    let versions: Option<Vec<_>> = match state::module() {
        Ok(module) => module
            .slots()
            .iter()
            .filter(|slot| !slot.is_spare())
            .map(|slot| version(slot.device_choice.twin()?.twin.answers()))
            .collect(),
        Err(_) if token_directory::is_enabled() && process_log::variable(RUN_VARIABLE).is_none() => None,
        Err(_) => crate::configuration::preview()
            .ok()?
            .clusters
            .iter()
            .map(|cluster| version(&Answers::read_token_facts(cluster.twin.as_ref()?).ok()?))
            .collect(),
    };
    versions?.into_iter().max()
}
