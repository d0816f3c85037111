//! Builds hints for rejected requests, mostly the commands that obtain a missing quorum approval.
//!
//! An operation that a quorum protects takes three steps. The user requests a quorum token, which is a file.
//! Enough approvers sign that file with their registered keys. Then the user repeats the command with the
//! file.
//!
//! The suggested commands must work exactly as they are printed.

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
use crate::tokens::{QuorumToken, no_signatures_error};

/// The parts of the running command that a suggested command has to repeat.
#[derive(Debug, Default)]
pub(super) struct Invocation {
    access: Access,
    /// Whether the command is meant for officers, who have the role `admin`.
    needs_officer: bool,
    is_interactive: bool,
    /// The quorum tokens that the command passes to the cluster.
    tokens: Vec<QuorumToken>,
}

/// The quorum that protects an operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QuorumRequirement {
    service: Service,
    /// The protected key, for the services `key-usage` and `key-management`.
    key: Option<Handle>,
    /// The number of users who must approve.
    approvals: u8,
}

impl Invocation {
    pub(super) fn new(access: &Access, default_role: Role, is_interactive: bool) -> Self {
        Self {
            access: access.clone(),
            needs_officer: default_role == Role::Admin,
            is_interactive,
            tokens: Vec::new(),
        }
    }

    /// Returns a command line with `arguments` that uses the same cluster as the running command.
    fn command(&self, arguments: &str) -> String {
        let line = suggestions::command(arguments);
        if self.is_interactive { line.trim_start_matches("strongroom ").to_owned() } else { line }
    }

    /// Returns a command line with `arguments` that uses the same cluster and login as the running command.
    fn command_with_login(&self, arguments: &str) -> String {
        let mut line = self.command(arguments);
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
    /// Converts a node's rejection of `request`, and adds a hint if one is known.
    ///
    /// Errors while building the hint are ignored, because the rejection itself is more useful to the user.
    pub(super) fn rejection_error(&self, error: Error, request: &Request) -> CliError {
        // Quorum errors are recognized by their messages, which are cloudhsm-cli's fixed texts.
        let is_approval_missing = Service::ALL.iter().any(|service| error.message == service.refusal());
        let hint = if is_approval_missing {
            let requirements = self.required_tokens(request).unwrap_or_default();
            self.request_approval_hint(&requirements).ok().filter(|hint| !hint.commands.is_empty())
        } else if error.message.starts_with(Service::TOO_FEW_APPROVALS) {
            self.missing_approvals_hint()
        } else if error.message == Service::INVALID_PAIR {
            self.invalid_signature_hint()
        } else if error.code == ReturnCode::USER_NOT_LOGGED_IN {
            self.officer_login_hint()
        } else {
            None
        };

        CliError::from(error).with_hint(hint)
    }

    /// Returns the [`Extras`] that attach quorum tokens to a request, or an error if a token is unsigned. The
    /// session also keeps the tokens, so that a hint can name their files if the request is rejected.
    pub(crate) fn approval_extras(&self, tokens: Vec<QuorumToken>) -> Result<Extras, CliError> {
        let approvals: Vec<_> = tokens.iter().map(|token| token.approval.clone()).collect();
        self.state.invocation.borrow_mut().tokens = tokens;

        if approvals.iter().any(|approval| approval.signatures.is_empty()) {
            return Err(no_signatures_error().with_hint(self.missing_approvals_hint()));
        }
        Ok(Extras { approvals, ..Extras::default() })
    }

    /// Fails with the error that a node would return if changes to users need a quorum. Checking early keeps
    /// the user from typing a new password twice for a request that would be rejected.
    pub(crate) fn check_users_need_no_approval(&self) -> Result<(), CliError> {
        let requirement = self.quorum_requirement(Service::User, None)?;
        // The `user` service's quorum applies only to officers, and only if its value is at least 2.
        if self.require_login()?.role != Role::Admin || requirement.approvals <= 1 {
            return Ok(());
        }

        let hint = self.request_approval_hint(&[("--approval", requirement)])?;
        Err(CliError::verbatim(Service::User.refusal()).with_hint(hint))
    }

    /// Queries how many approvals a service needs. `key` is required for the services that protect a key.
    pub(crate) fn quorum_requirement(
        &self,
        service: Service,
        key: Option<Handle>,
    ) -> Result<QuorumRequirement, CliError> {
        let approvals = match key {
            Some(key) if service == Service::KeyUsage => self.ownership(key)?.acl.use_quorum,
            Some(key) => self.ownership(key)?.acl.manage_quorum,
            None => self.try_call(&Request::QuorumSettings)?.into_quorum_settings()?.of(service).unwrap_or(1),
        };
        Ok(QuorumRequirement { service, key, approvals })
    }

    /// Returns the commands that add the missing approvals to the token in `token_file`. `signers` are the
    /// users who have already approved it.
    pub(crate) fn approval_commands(
        &self,
        token_file: &Path,
        requirement: QuorumRequirement,
        signers: &BTreeSet<&UserName>,
    ) -> Result<Vec<String>, CliError> {
        let mut approvers = self.possible_approvers(requirement)?;
        approvers.retain(|user| !signers.contains(&user.name));
        approvers.truncate(usize::from(requirement.approvals).saturating_sub(signers.len()));

        let secrets = Secrets::load_if_readable(self.home())?;
        let invocation = self.state.invocation.borrow();

        let mut commands = Vec::new();
        for UserInfo { name, quorum: has_registered_key, .. } in approvers {
            let key_file = format!("{name}.pem");
            let key_option = format!("--private-key {key_file}");
            if !has_registered_key {
                if !Path::new(&key_file).exists() {
                    commands.push(format!("openssl genrsa -out {key_file} {}", ApproverKey::BITS));
                }
                let login =
                    format!("--login-username {name} --login-role {}", requirement.service.approvers());
                commands.push(invocation.command(&format!("quorum register {key_option} {login}")));
            }

            let can_use_saved_key = has_registered_key
                && secrets
                    .approval_key(self.cluster(), &name)
                    .is_some_and(|key| !is_approval_key_replaced(self.home(), self.cluster(), &name, key));
            let mut approve = format!("quorum approve {} --approver {name}", quoted(token_file));
            if !can_use_saved_key {
                approve += &format!(" {key_option}");
            }
            commands.push(invocation.command(&approve));
        }
        Ok(commands)
    }

    /// Returns the hint for a request that was sent without the quorum tokens that it needs. Each requirement
    /// is paired with the command-line option that passes its token, such as `--approval`.
    fn request_approval_hint(&self, requirements: &[(&str, QuorumRequirement)]) -> Result<Hint, CliError> {
        let mut commands = Vec::new();
        let mut options = Vec::new();
        for (&(option, requirement), file) in requirements.iter().zip(unused_token_files()) {
            let mut request = format!("quorum request {} --service {}", quoted(&file), requirement.service);
            if let Some(key) = requirement.key {
                request += &format!(" --filter key-reference={}", key.reference());
            }

            commands.push(self.state.invocation.borrow().command_with_login(&request));
            commands.extend(self.approval_commands(&file, requirement, &BTreeSet::new())?);
            options.push(format!("{option} {}", quoted(&file)));
        }

        let message = format!(
            "Request approval as {}, have the request approved, and repeat this command with `{}`:",
            self.require_login()?.user,
            options.join(" ")
        );
        Ok(Hint { message, commands: deduplicated(commands) })
    }

    /// Returns the hint for quorum tokens that have too few approvals.
    fn missing_approvals_hint(&self) -> Option<Hint> {
        let mut commands = Vec::new();
        for token in &self.state.invocation.borrow().tokens {
            let (service, key) = token.subject()?;
            let requirement = self.quorum_requirement(service, key).ok()?;
            commands.extend(self.approval_commands(&token.path, requirement, &token.signers()).ok()?);
        }
        if commands.is_empty() {
            return None;
        }

        let message = "Add the missing approvals, and repeat this command:".to_owned();
        Some(Hint { message, commands: deduplicated(commands) })
    }

    /// Returns the hint for a quorum token with an invalid signature.
    fn invalid_signature_hint(&self) -> Option<Hint> {
        // A cluster that imitates cloudhsm-cli returns the same error for other causes too, so the hint could
        // be wrong there.
        if self.imitates_cloudhsm_cli().ok()? {
            return None;
        }

        let invocation = self.state.invocation.borrow();
        Some(Hint::new(format!(
            "A signer isn't allowed to approve this operation, or didn't use the key that is registered in \
             this cluster. Request approval again. An approver who has lost the key can register a new one \
             with `{}`.",
            invocation.command("quorum register --private-key FILE --login-username NAME")
        )))
    }

    /// Returns the hint for a crypto user who has run a command for officers. This is common inside
    /// `strongroom run`, whose environment logs every command in as a crypto user.
    fn officer_login_hint(&self) -> Option<Hint> {
        if !self.state.invocation.borrow().needs_officer || self.logged_in_user()?.role != Role::CryptoUser {
            return None;
        }

        let saved_officer = Secrets::load_if_readable(self.home()).ok()?.first(self.cluster(), Role::Admin);
        let mut message = match saved_officer {
            Some(_) => "Add `--login-role admin`".to_owned(),
            None => "Add `--login-role admin --login-username NAME`".to_owned(),
        };
        if env::var_os("STRONGROOM_OFFICER_PIN").is_some() {
            message += ", or set `STRONGROOM_ROLE=admin STRONGROOM_PIN=$STRONGROOM_OFFICER_PIN`";
        }
        Some(Hint::new(message + "."))
    }

    /// Returns the quorum tokens that a request needs, each with the command-line option that passes it.
    fn required_tokens(&self, request: &Request) -> Result<Vec<(&'static str, QuorumRequirement)>, CliError> {
        let requirement = match request {
            Request::Wrap { wrapping, key, .. } => {
                let mut requirements = vec![
                    ("--payload-approval", self.wrap_requirement(*key)?),
                    ("--wrapping-approval", self.wrap_requirement(*wrapping)?),
                ];
                // A key whose quorum value is below 2 needs no approval, so its option is left out.
                requirements.retain(|(_, requirement)| requirement.approvals > 1);
                return Ok(requirements);
            }
            Request::Unwrap { unwrapping, .. } => self.wrap_requirement(*unwrapping)?,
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
        Ok(vec![("--approval", requirement)])
    }

    /// Queries the quorum for wrapping a key, or for wrapping or unwrapping with it.
    fn wrap_requirement(&self, key: Handle) -> Result<QuorumRequirement, CliError> {
        let (service, approvals) = self.ownership(key)?.acl.wrap_quorum();
        Ok(QuorumRequirement { service, key: Some(key), approvals })
    }

    /// Returns the users who may approve, starting with those who have registered an approval key.
    fn possible_approvers(&self, requirement: QuorumRequirement) -> Result<Vec<UserInfo>, CliError> {
        let mut users = self.try_call(&Request::ListUsers)?.into_users()?;
        users.retain(|user| user.role == requirement.service.approvers());

        if let Some(key) = requirement.key {
            let Ownership { owner, acl } = self.ownership(key)?;
            users.retain(|user| owner.as_ref() == Some(&user.name) || acl.share_with.contains(&user.name));
        }

        // `quorum` is whether the user has registered a key. `false` sorts first, hence the negation.
        users.sort_by_key(|user| !user.quorum);
        Ok(users)
    }
}

/// Removes repeated commands. Otherwise, a user who approves two tokens would be told twice to create and
/// register a key.
fn deduplicated(mut commands: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    commands.retain(|command| seen.insert(command.clone()));
    commands
}

/// Yields the names `request.json`, `request-2.json` and so on, skipping files that exist in the working
/// directory.
fn unused_token_files() -> impl Iterator<Item = PathBuf> {
    let numbered = (2_u32..).map(|number| PathBuf::from(format!("request-{number}.json")));
    [PathBuf::from("request.json")].into_iter().chain(numbered).filter(|file| !file.exists())
}
