//! `strongroom quorum`, which manages quorum tokens, quorum values and approval keys.
//!
//! A *quorum token* is a file that approvers sign to allow one operation of one user. A *service* is a group
//! of operations, and its *quorum value* is the number of approvals that those operations need.
//!
//! The subcommands of `quorum token-sign` follow cloudhsm-cli, and print the same JSON. `request`, `approve`
//! and `register` are Strongroom's own subcommands, which don't need interactive mode.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};
use strongroom_model::{Handle, ObjectClass, Role, Service};
use strongroom_text::format::{human_duration, pluralize};
use strongroom_wire::{ChallengeKind, Extras, QuorumSettings, QuorumTokenInfo, Request, Response};

use super::key::find_half;
use super::second_factor::request_challenges;
use super::{sign_token, user};
use crate::args::{Access, ApprovalOption, ClusterSelector, Purpose, QuorumCommand, Scope, TokenSignCommand};
use crate::attributes::Filter;
use crate::error::{CliError, ErrorCode, Hint};
use crate::output::Column::{Fixed, Label, Optional};
use crate::output::{Output, Row, Text, paragraph, plain_text};
use crate::session::node_views::{self, INCONSISTENT, NodeViews, coverage};
use crate::session::{Session, SessionManager};
use crate::system::files::quoted;
use crate::tokens::{ChallengeFormat, write_challenges, write_token};

/// The maximum difference between the remaining lifetimes that two nodes report for the same token, in
/// seconds. It allows for differences between the nodes' clocks.
const MAX_CLOCK_SKEW_SECS: u32 = 2;

/// A quorum token, as `quorum token-sign list` shows it.
struct ListedToken {
    info: QuorumTokenInfo,
    is_on_all_nodes: bool,
}

/// Runs a subcommand of `quorum`.
pub(crate) fn run(sessions: &SessionManager, command: &QuorumCommand) -> Result<Output, CliError> {
    match command {
        QuorumCommand::Request { access, token, service, filter } => {
            request_token(sessions, access, *service, token, filter)
        }
        QuorumCommand::Approve(arguments) => sign_token::approve(arguments),
        QuorumCommand::Register { access, private_key } => {
            user::register::with_private_key(sessions, access, private_key)
        }
        QuorumCommand::TokenSign(command) => run_token_sign(sessions, command),
    }
}

fn run_token_sign(sessions: &SessionManager, command: &TokenSignCommand) -> Result<Output, CliError> {
    match command {
        TokenSignCommand::Generate { access, service, token, filter } => {
            generate_token(sessions, access, *service, token, filter)
        }
        TokenSignCommand::Sign(arguments) => sign_token::run(arguments),
        TokenSignCommand::List { access } => list_tokens(sessions, access),
        TokenSignCommand::Delete { access, scope } => delete_tokens(sessions, access, scope),
        TokenSignCommand::ListQuorumValues { selector } => list_values(sessions, selector),
        TokenSignCommand::ListTimeouts { selector } => list_timeouts(sessions, selector),
        TokenSignCommand::SetQuorumValue { access, service, value, approval } => {
            set_value(sessions, access, *service, *value, approval)
        }
        TokenSignCommand::SetTimeout { access, generated, approved } => {
            let session = sessions.login(access, Role::Admin)?;
            let request = Request::SetQuorumTimeouts { generated: *generated, approved: *approved };
            session.execute(&Extras::default(), &request)?;

            let text = paragraph("Set the timeouts of quorum tokens.");
            Ok(text.with_json("Set token timeout successful".into()))
        }
    }
}

/// Writes a quorum token that stays valid after this command has logged out, and prints the commands with
/// which approvers sign it.
fn request_token(
    sessions: &SessionManager,
    access: &Access,
    service: Service,
    path: &Path,
    filter: &[String],
) -> Result<Output, CliError> {
    check_does_not_exist(path)?;
    let session = sessions.login(access, service.approvers())?;
    let key = find_protected_key(&session, service, filter)?;
    let requirement = session.quorum_requirement(service, key)?;
    let approvers_so_far = BTreeSet::new();
    let commands = session.approval_commands(path, requirement, &approvers_so_far)?;

    let token = session.call(&Request::DetachedQuorumToken { service, key })?.into_bytes()?;
    write_token(path, &token, key.map(|key| (service, key)))?;

    let message = format!(
        "Wrote a request from {} to {}. Have it approved, on any machine, and pass it with --approval:",
        session.require_login()?.user,
        path.display()
    );
    Ok(Text::new().hint(&Hint { message, commands }).with_json(json!({"path": path.to_string_lossy()})))
}

/// Writes a quorum token, or the challenges for registering an approval key. The command needs interactive
/// mode, because its token expires with the current login.
fn generate_token(
    sessions: &SessionManager,
    access: &Access,
    purpose: Purpose,
    path: &Path,
    filter: &[String],
) -> Result<Output, CliError> {
    check_does_not_exist(path)?;
    if !sessions.is_interactive() {
        return Err(not_interactive_error(purpose, path));
    }

    let (next_step, approver_option) = match purpose {
        Purpose::Registration => {
            let session = sessions.login(access, Role::Admin)?;
            let login = session.require_login()?;
            let challenges =
                request_challenges(&session, ChallengeKind::Registration, login.role, &login.user)?;
            write_challenges(path, &challenges, ChallengeFormat::Registration)?;
            ("Sign it with the key that you want to register", "")
        }
        Purpose::Service(service) => {
            let session = sessions.login(access, service.approvers())?;
            let key = find_protected_key(&session, service, filter)?;
            let token = session.call(&Request::QuorumToken { service, key })?.into_bytes()?;
            write_token(path, &token, key.map(|key| (service, key)))?;
            ("Each approver signs it", " --approver NAME")
        }
    };

    let text = paragraph(format!(
        "Wrote the token to {}. {next_step}, here or with `strongroom` on any machine:",
        path.display()
    ));
    let command =
        format!("  quorum token-sign sign --token {} --private-key FILE{approver_option}", quoted(path));
    Ok(text.copyable(command).with_json(json!({"path": path.to_string_lossy()})))
}

fn check_does_not_exist(path: &Path) -> Result<(), CliError> {
    if path.exists() {
        let message = format!("{} already exists: delete it, or choose another name", path.display());
        return Err(CliError::new(ErrorCode::FileExists, message));
    }
    Ok(())
}

/// Returns the error for `quorum token-sign generate` outside interactive mode. Its hint names the equivalent
/// subcommand that works as a single command.
fn not_interactive_error(purpose: Purpose, path: &Path) -> CliError {
    let message = format!(
        "a quorum token is valid only during the login that generated it, so a single command can't use \
         one: run `strongroom interactive`, then `login` and `quorum token-sign generate --token {}`",
        path.display()
    );

    let alternative = if purpose == Purpose::Registration { "register" } else { "request" };
    let hint = Hint::new(format!("`strongroom quorum {alternative}` works without interactive mode."));
    CliError::new(ErrorCode::Interactive, message).with_hint(hint)
}

/// Finds the key that a token will be valid for. A service that applies to a single key requires `filter`.
/// Any other service forbids `filter`, and the result is then `None`.
fn find_protected_key(
    session: &Session,
    service: Service,
    filter: &[String],
) -> Result<Option<Handle>, CliError> {
    if !service.is_for_a_key() {
        if filter.is_empty() {
            return Ok(None);
        }
        let message = format!("a token for {service} doesn't apply to a key: omit --filter");
        return Err(CliError::new(ErrorCode::Usage, message));
    }

    if filter.is_empty() {
        let message = format!("a token for {service} applies to one key: select the key with --filter");
        return Err(CliError::new(ErrorCode::Usage, message));
    }

    let error_suffix = "so no token was generated";
    let key = find_half(session, &Filter::parse(filter)?, ObjectClass::PrivateKey, error_suffix)?;
    Ok(Some(key.handle))
}

/// Deletes the quorum tokens of all users, or only those of the logged-in user.
fn delete_tokens(sessions: &SessionManager, access: &Access, scope: &Scope) -> Result<Output, CliError> {
    let all = *scope == Scope::All;
    let session = sessions.login(access, Role::Admin)?;
    session.execute(&Extras::default(), &Request::DeleteQuorumTokens { all })?;

    let whose = if all { "all" } else { "your" };
    let text = paragraph(format!("Deleted {whose} quorum tokens {}.", session.describe_login()));
    Ok(text.with_json("Deletion of quorum token(s) successful".into()))
}

fn list_tokens(sessions: &SessionManager, access: &Access) -> Result<Output, CliError> {
    let session = sessions.login(access, Role::Admin)?;
    let views =
        node_views::query_all_nodes(&session, &Request::ListQuorumTokens, Response::into_quorum_tokens)?;
    let tokens = tokens_with_coverage(&views);

    let columns = [
        Label("username"),
        Fixed("service"),
        Fixed("approvals"),
        Fixed("time left"),
        Optional("key-reference"),
    ];
    let rows = tokens.iter().map(ListedToken::to_row);
    let text = Text::new().table_or(&columns, rows, "There are no quorum tokens.");

    let data: Vec<Value> = tokens.iter().map(ListedToken::to_json).collect();
    Ok(text.with_json(json!({"tokens": data})))
}

/// Takes the longest of the nodes' token lists, and determines for each of its tokens whether all nodes have
/// it. An unreachable node counts as a node without the token.
fn tokens_with_coverage(views: &NodeViews<Vec<QuorumTokenInfo>>) -> Vec<ListedToken> {
    let Some(longest_list) = views.values().flatten().max_by_key(|tokens| tokens.len()) else {
        return Vec::new();
    };

    let mut merged = Vec::new();
    for token in longest_list {
        let is_on_all_nodes =
            views.values().all(|view| view.iter().flatten().any(|candidate| is_same_token(token, candidate)));
        merged.push(ListedToken { info: token.clone(), is_on_all_nodes });
    }
    merged
}

/// Returns whether two nodes' entries describe the same token. Tokens have no ID, so they are compared by
/// their user, their purpose and their approximate remaining lifetime.
fn is_same_token(a: &QuorumTokenInfo, b: &QuorumTokenInfo) -> bool {
    (&a.user, a.role, a.service, a.key) == (&b.user, b.role, b.service, b.key)
        && a.seconds_left.abs_diff(b.seconds_left) <= MAX_CLOCK_SKEW_SECS
}

impl ListedToken {
    fn to_row(&self) -> Row {
        let token = &self.info;
        let approvals = format!("{} of {}", token.approvals, token.required);
        let time_left = human_duration(token.seconds_left as f64);
        let key = token.key.map(|key| key.reference()).unwrap_or_default();
        let row = Row::new(&[&token.user, &token.service, &approvals, &time_left, &key]);

        if self.is_on_all_nodes {
            return row;
        }
        row.highlighted(true).with_note(Some("a node is missing this token or doesn't respond".to_owned()))
    }

    fn to_json(&self) -> Value {
        let token = &self.info;
        let mut data = json!({
            "username": token.user.as_str(),
            "service": token.service.to_string(),
            "approvals-required": {"value": token.required},
            "number-of-approvals": {"value": token.approvals},
            "token-timeout-seconds": {"value": token.seconds_left},
            "cluster-coverage": coverage(self.is_on_all_nodes),
        });

        if let Some(key) = token.key {
            data["key-reference"] = key.reference().into();
        }
        data
    }
}

/// Sets the number of approvals that the operations of `service` need.
fn set_value(
    sessions: &SessionManager,
    access: &Access,
    service: Service,
    value: u8,
    approval: &ApprovalOption,
) -> Result<Output, CliError> {
    let (session, extras) = sessions.login_with_approval(access, Role::Admin, approval)?;
    session.execute(&extras, &Request::SetQuorumValue { service, value })?;

    let text =
        paragraph(format!("The service {service} needs {} now.", pluralize(usize::from(value), "approval")));
    Ok(text.with_json("Set quorum value successful".into()))
}

fn list_values(sessions: &SessionManager, selector: &ClusterSelector) -> Result<Output, CliError> {
    let settings = query_settings(sessions, selector)?;
    let mut values = json!({
        "user": common_value(&settings, |settings| settings.user.into()),
        "quorum": common_value(&settings, |settings| settings.quorum.into()),
    });

    // Like cloudhsm-cli, show the `cluster` service only if it needs a quorum. A value of 1 means it doesn't.
    let cluster = common_value(&settings, |settings| settings.cluster.into());
    if cluster != 1 {
        values["cluster"] = cluster;
    }
    Ok(settings_output(values, "service", "approvals"))
}

fn list_timeouts(sessions: &SessionManager, selector: &ClusterSelector) -> Result<Output, CliError> {
    let settings = query_settings(sessions, selector)?;
    let values = json!({
        "generated": common_value(&settings, |settings| settings.generated),
        "approved": common_value(&settings, |settings| settings.approved),
    });
    Ok(settings_output(values, "timeout", "seconds"))
}

/// Returns the quorum settings of each node that responds. The result is never empty.
fn query_settings(
    sessions: &SessionManager,
    selector: &ClusterSelector,
) -> Result<Vec<QuorumSettings>, CliError> {
    let session = sessions.connect(selector)?;
    let views =
        node_views::query_all_nodes(&session, &Request::QuorumSettings, Response::into_quorum_settings)?;

    let settings: Vec<QuorumSettings> = views.into_values().flatten().collect();
    if settings.is_empty() {
        return Err(session.unreachable_error());
    }
    Ok(settings)
}

/// Returns the value of one setting if all nodes agree on it, and otherwise the string `inconsistent`.
fn common_value(settings: &[QuorumSettings], field: fn(&QuorumSettings) -> u32) -> Value {
    let first = field(&settings[0]);
    if settings.iter().all(|settings| field(settings) == first) { json!(first) } else { json!(INCONSISTENT) }
}

/// Returns the output for a JSON object of settings. The text form is a table with a row for each member.
fn settings_output(values: Value, name_heading: &'static str, value_heading: &'static str) -> Output {
    let members = values.as_object().into_iter().flatten();
    let rows =
        members.map(|(name, value)| Row::new(&[name, &plain_text(value)]).highlighted(value == INCONSISTENT));
    Text::new().table(&[Fixed(name_heading), Fixed(value_heading)], rows).with_json(values)
}
