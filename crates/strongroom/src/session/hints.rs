//! The commands that help after a cluster has refused a request. They work as printed.

use std::collections::BTreeSet;
use std::env;
use std::path::{Path, PathBuf};

use strongroom_crypto::ApproverKey;
use strongroom_model::{Error, Handle, ReturnCode, Role, Service, UserName};
use strongroom_wire::{Extras, Ownership, Request, UserInfo};

use super::Session;
use crate::args::Access;
use crate::config::secrets::{Secrets, is_approval_key_replaced};
use crate::error::{CliError, Hint};
use crate::output::suggestions;
use crate::system::files::quoted;
use crate::tokens::QuorumToken;

/// The parts of the user's command that an advised command repeats.
#[derive(Debug, Default)]
pub(super) struct Invocation {
    access: Access,
    needs_officer: bool,
    is_interactive: bool,
    tokens: Vec<QuorumToken>,
}

/// What a quorum token is for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QuorumRequirement {
    service: Service,
    key: Option<Handle>,
    /// How many users must approve.
    approvals: u8,
}

impl Invocation {
    pub(super) fn new(access: &Access, usual: Role, is_interactive: bool) -> Self {
        Self {
            access: access.clone(),
            needs_officer: usual == Role::Admin,
            is_interactive,
            tokens: Vec::new(),
        }
    }

    /// Returns a command line for the same cluster.
    fn command(&self, words: &str) -> String {
        let line = suggestions::command(words);
        if self.is_interactive { line.trim_start_matches("strongroom ").to_owned() } else { line }
    }

    /// Returns a command line for the same cluster and the same login.
    fn command_with_login(&self, words: &str) -> String {
        let mut line = self.command(words);
        if let Some(user) = &self.access.login_username {
            line += &format!(" --login-username {user}");
        }
        if let Some(role) = self.access.login_role {
            line += &format!(" --login-role {role}");
        }
        line
    }
}

impl Session {
    /// Adds a remedy to a node's refusal, if there is one.
    pub(super) fn with_hint(&self, error: Error, request: &Request) -> CliError {
        let lacks_approval = Service::ALL.iter().any(|service| error.message == service.refusal());
        // The refusal is more useful than a failure to explain it.
        let remedy = if lacks_approval {
            let tokens = self.protecting(request).unwrap_or_default();
            self.how_to_get_approval(&tokens).ok().filter(|remedy| !remedy.commands.is_empty())
        } else if error.message.starts_with(Service::TOO_FEW_APPROVALS) {
            self.how_to_complete_approval()
        } else if error.message == Service::INVALID_PAIR {
            self.how_to_correct_signatures()
        } else if error.code == ReturnCode::USER_NOT_LOGGED_IN {
            self.how_to_be_officer()
        } else {
            None
        };

        CliError::from(error).with_hint(remedy)
    }

    /// Returns what passes the tokens with a request, and keeps their files for the remedy of a refusal.
    pub(crate) fn approval_extras(&self, tokens: Vec<QuorumToken>) -> Result<Extras, CliError> {
        let approvals: Vec<_> = tokens.iter().map(|token| token.approval.clone()).collect();
        self.0.invocation.borrow_mut().tokens = tokens;

        if approvals.iter().any(|approval| approval.signatures.is_empty()) {
            let error = CliError::verbatim("No token signatures provided");
            return Err(error.with_hint(self.how_to_complete_approval()));
        }
        Ok(Extras { approvals, ..Extras::default() })
    }

    /// Fails as a node would if changes to users need an approval. That saves the user typing a password
    /// twice.
    pub(crate) fn check_users_need_no_approval(&self) -> Result<(), CliError> {
        let users = self.quorum_requirement(Service::User, None)?;
        if self.require_login()?.role != Role::Admin || users.approvals <= 1 {
            return Ok(());
        }

        let remedy = self.how_to_get_approval(&[("--approval", users)])?;
        Err(CliError::verbatim(Service::User.refusal()).with_hint(remedy))
    }

    /// Returns the commands with which enough users approve a request, besides those who have signed it.
    pub(crate) fn approval_commands(
        &self,
        file: &Path,
        protected: QuorumRequirement,
        signers: &BTreeSet<&UserName>,
    ) -> Result<Vec<String>, CliError> {
        let mut approvers = self.approvers(protected)?;
        approvers.retain(|user| !signers.contains(&user.name));
        approvers.truncate(usize::from(protected.approvals).saturating_sub(signers.len()));

        let secrets = Secrets::load_if_readable(self.home())?;
        let invocation = self.0.invocation.borrow();

        let mut commands = Vec::new();
        for UserInfo { name, quorum: has_key, .. } in approvers {
            let key_file = format!("{name}.pem");
            let own_key = format!("--private-key {key_file}");
            if !has_key {
                if !Path::new(&key_file).exists() {
                    commands.push(format!("openssl genrsa -out {key_file} {}", ApproverKey::BITS));
                }
                let login = format!("--login-username {name} --login-role {}", protected.service.approvers());
                commands.push(invocation.command(&format!("quorum register {own_key} {login}")));
            }

            let approve = format!("quorum approve {} --approver {name}", quoted(file));
            let saved = secrets.approval_key(self.cluster(), &name);
            let is_saved = has_key
                && saved
                    .is_some_and(|key| !is_approval_key_replaced(self.home(), self.cluster(), &name, key));
            commands.push(invocation.command(&if is_saved {
                approve
            } else {
                format!("{approve} {own_key}")
            }));
        }
        Ok(commands)
    }

    fn how_to_get_approval(&self, tokens: &[(&str, QuorumRequirement)]) -> Result<Hint, CliError> {
        let mut commands = Vec::new();
        let mut options = Vec::new();
        for (&(option, protected), file) in tokens.iter().zip(unused_files()) {
            let mut request = format!("quorum request {} --service {}", quoted(&file), protected.service);
            if let Some(key) = protected.key {
                request += &format!(" --filter key-reference={}", key.reference());
            }
            commands.push(self.0.invocation.borrow().command_with_login(&request));
            commands.extend(self.approval_commands(&file, protected, &BTreeSet::new())?);
            options.push(format!("{option} {}", quoted(&file)));
        }

        let sentence = format!(
            "Request it as {}, have it approved, and repeat this command with `{}`:",
            self.require_login()?.user,
            options.join(" ")
        );
        Ok(Hint { message: sentence, commands: without_repetitions(commands) })
    }

    /// Returns the commands that add the approvals which the command's tokens lack.
    fn how_to_complete_approval(&self) -> Option<Hint> {
        let mut commands = Vec::new();
        for token in &self.0.invocation.borrow().tokens {
            let (service, key) = token.subject()?;
            let protected = self.quorum_requirement(service, key).ok()?;
            commands.extend(self.approval_commands(&token.path, protected, &token.signers()).ok()?);
        }

        let sentence = "Add the missing approvals, and repeat this command:".to_owned();
        (!commands.is_empty()).then(|| Hint { message: sentence, commands: without_repetitions(commands) })
    }

    /// Explains a wrong signature. Where commands imitate cloudhsm-cli, that refusal has other causes, too.
    fn how_to_correct_signatures(&self) -> Option<Hint> {
        if self.imitates_cloudhsm_cli().ok()? {
            return None;
        }

        let invocation = self.0.invocation.borrow();
        let sentence = format!(
            "A signer can't approve this, or has used another key than the one that is registered in this cluster. \
             Request it again. An approver who has lost the key registers a new one with `{}`.",
            invocation.command("quorum register --private-key FILE --login-username NAME")
        );
        Some(Hint { message: sentence, commands: Vec::new() })
    }

    /// Returns the tokens that a request needs, each with the option that passes it.
    fn protecting(&self, request: &Request) -> Result<Vec<(&'static str, QuorumRequirement)>, CliError> {
        let protected = match request {
            Request::Wrap { wrapping, key, .. } => {
                let both = [
                    ("--payload-approval", self.for_wrapping(*key)?),
                    ("--wrapping-approval", self.for_wrapping(*wrapping)?),
                ];
                return Ok(both.into_iter().filter(|(_, protected)| protected.approvals > 1).collect());
            }
            Request::Unwrap { unwrapping, .. } => self.for_wrapping(*unwrapping)?,
            Request::Sign { operation, .. } => {
                self.quorum_requirement(Service::KeyUsage, Some(operation.key))?
            }
            Request::Share { handle, .. } | Request::SetAttributes { handle, .. } => {
                self.quorum_requirement(Service::KeyManagement, Some(*handle))?
            }
            Request::SetQuorumValue { .. } => self.quorum_requirement(Service::Quorum, None)?,
            Request::RegisterTrustAnchor { .. }
            | Request::DeregisterTrustAnchor { .. }
            | Request::SetMtlsEnforcement { .. } => self.quorum_requirement(Service::Cluster, None)?,
            Request::CreateUser(_)
            | Request::DeleteUser { .. }
            | Request::ChangePassword(_)
            | Request::ChangePasswordAndDeregister(_)
            | Request::ChangeMfa { .. }
            | Request::InsertMaskedUser { .. } => self.quorum_requirement(Service::User, None)?,
            _ => return Ok(Vec::new()),
        };
        Ok(vec![("--approval", protected)])
    }

    /// Returns how many approvals a service needs.
    pub(crate) fn quorum_requirement(
        &self,
        service: Service,
        key: Option<Handle>,
    ) -> Result<QuorumRequirement, CliError> {
        let approvals = match key {
            Some(key) if service == Service::KeyUsage => self.ownership(key)?.terms.use_quorum,
            Some(key) => self.ownership(key)?.terms.manage_quorum,
            None => self.try_call(&Request::QuorumSettings)?.into_quorum_settings()?.of(service).unwrap_or(1),
        };
        Ok(QuorumRequirement { service, key, approvals })
    }

    fn for_wrapping(&self, key: Handle) -> Result<QuorumRequirement, CliError> {
        let (service, approvals) = self.ownership(key)?.terms.wrap_quorum();
        Ok(QuorumRequirement { service, key: Some(key), approvals })
    }

    /// Returns the users who may approve. Those with an approval key come first.
    fn approvers(&self, protected: QuorumRequirement) -> Result<Vec<UserInfo>, CliError> {
        let mut users = self.try_call(&Request::ListUsers)?.into_users()?;
        users.retain(|user| user.role == protected.service.approvers());

        if let Some(key) = protected.key {
            let Ownership { owner, terms } = self.ownership(key)?;
            users.retain(|user| owner.as_ref() == Some(&user.name) || terms.share_with.contains(&user.name));
        }

        users.sort_by_key(|user| !user.quorum);
        Ok(users)
    }

    /// Returns the owner of a key, and the users with whom it's shared.
    pub(crate) fn ownership(&self, handle: Handle) -> Result<Ownership, CliError> {
        Ok(self.try_call_for_object(handle, &Request::Ownership { handle })?.into_ownership()?)
    }

    /// Helps a crypto user who has run a command for officers, as each command under `run` is.
    fn how_to_be_officer(&self) -> Option<Hint> {
        if !self.0.invocation.borrow().needs_officer || self.logged_in_user()?.role != Role::CryptoUser {
            return None;
        }

        let mut sentence =
            match Secrets::load_if_readable(self.home()).ok()?.first(self.cluster(), Role::Admin) {
                Some(_) => "Add `--login-role admin`".to_owned(),
                None => "Add `--login-role admin --login-username NAME`".to_owned(),
            };
        if env::var_os("STRONGROOM_OFFICER_PIN").is_some() {
            sentence += ", or set `STRONGROOM_ROLE=admin STRONGROOM_PIN=$STRONGROOM_OFFICER_PIN`";
        }
        Some(Hint::new(sentence + "."))
    }
}

/// Keeps the first of equal commands. A user who approves two tokens must create and register only one key.
fn without_repetitions(mut commands: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    commands.retain(|command| seen.insert(command.clone()));
    commands
}

/// Returns names for requests that no file in the working directory has.
fn unused_files() -> impl Iterator<Item = PathBuf> {
    let numbered = (2_u32..).map(|number| PathBuf::from(format!("request-{number}.json")));
    [PathBuf::from("request.json")].into_iter().chain(numbered).filter(|file| !file.exists())
}
