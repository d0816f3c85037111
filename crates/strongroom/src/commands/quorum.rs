//! `strongroom quorum ...`.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};
use strongroom_explore::report::{count, duration};
use strongroom_model::{Handle, ObjectClass, Role, Service};
use strongroom_wire::{ChallengeKind, Extras, QuorumSettings, QuorumTokenInfo, Request, Response};

use super::key::find_half;
use super::second_factor::challenges;
use crate::args::{Access, ClusterSelector, Purpose, QuorumCommand, Scope, TokenSignCommand};
use crate::attributes::Filter;
use crate::error::{CliError, ErrorCode, Hint};
use crate::output::Column::{Fixed, Label, Optional};
use crate::output::{Output, Row, Text, paragraph, plain_text};
use crate::session::node_views::{self, INCONSISTENT, NodeViews, coverage};
use crate::session::{Session, SessionManager};
use crate::system::files::quoted;
use crate::tokens::{ChallengeFormat, write_challenges, write_token};

/// Manages quorum tokens, quorum values and approval keys.
pub(crate) fn run(sessions: &SessionManager, command: &QuorumCommand) -> Result<Output, CliError> {
    match command {
        QuorumCommand::Request { access, token, service, filter } => {
            request(sessions, access, *service, token, filter)
        }
        QuorumCommand::Approve(arguments) => super::sign_token::approve(arguments),
        QuorumCommand::Register { access, private_key } => {
            super::user::register::with_private_key(sessions, access, private_key)
        }
        QuorumCommand::TokenSign(command) => token_sign(sessions, command),
    }
}

/// Runs a command of cloudhsm-cli, with its output.
fn token_sign(sessions: &SessionManager, command: &TokenSignCommand) -> Result<Output, CliError> {
    match command {
        TokenSignCommand::Generate { access, service, token, filter } => {
            generate(sessions, access, *service, token, filter)
        }
        TokenSignCommand::Sign(arguments) => super::sign_token::run(arguments),
        TokenSignCommand::List { access } => list(sessions, access),
        TokenSignCommand::Delete { access, scope } => {
            let session = sessions.login(access, Role::Admin)?;
            let all = *scope == Scope::All;
            session.execute(&Extras::default(), &Request::DeleteQuorumTokens { all })?;
            let text = paragraph(format!(
                "Deleted {} quorum tokens {}.",
                if all { "all" } else { "your" },
                session.describe_login()
            ));
            Ok(text.with_json("Deletion of quorum token(s) successful".into()))
        }
        TokenSignCommand::ListQuorumValues { selector } => list_values(sessions, selector),
        TokenSignCommand::ListTimeouts { selector } => list_timeouts(sessions, selector),
        TokenSignCommand::SetQuorumValue { access, service, value, approval } => {
            let (session, extras) = sessions.login_with_approval(access, Role::Admin, approval)?;
            session.execute(&extras, &Request::SetQuorumValue { service: *service, value: *value })?;
            let text = paragraph(format!(
                "The service {service} needs {} now.",
                count(usize::from(*value), "approval")
            ));
            Ok(text.with_json("Set quorum value successful".into()))
        }
        TokenSignCommand::SetTimeout { access, generated, approved } => {
            let session = sessions.login(access, Role::Admin)?;
            let request = Request::SetQuorumTimeouts { generated: *generated, approved: *approved };
            session.execute(&Extras::default(), &request)?;
            Ok(paragraph("Set the timeouts of quorum tokens.")
                .with_json("Set token timeout successful".into()))
        }
    }
}

/// Writes a token that outlasts this command.
fn request(
    sessions: &SessionManager,
    access: &Access,
    service: Service,
    token: &Path,
    filter: &[String],
) -> Result<Output, CliError> {
    check_is_new(token)?;
    let session = sessions.login(access, service.approvers())?;
    let key = protected_key(&session, service, filter)?;
    let commands =
        session.approval_commands(token, session.quorum_requirement(service, key)?, &BTreeSet::new())?;

    let data = session.call(&Request::DetachedQuorumToken { service, key })?.into_bytes()?;
    write_token(token, &data, key.map(|key| (service, key)))?;

    let sentence = format!(
        "Wrote a request of {} to {}. Have it approved, on any machine, and pass it with --approval:",
        session.require_login()?.user,
        token.display()
    );
    Ok(Text::new().hint(&Hint { message: sentence, commands }).with_json(json!({"path": token})))
}

fn check_is_new(token: &Path) -> Result<(), CliError> {
    if token.exists() {
        return Err(CliError::new(
            ErrorCode::FileExists,
            format!("{} already exists: delete it, or choose another name", token.display()),
        ));
    }
    Ok(())
}

fn generate(
    sessions: &SessionManager,
    access: &Access,
    purpose: Purpose,
    token: &Path,
    filter: &[String],
) -> Result<Output, CliError> {
    check_is_new(token)?;
    if !sessions.is_interactive() {
        let other = if purpose == Purpose::Registration { "register" } else { "request" };
        let sentence = format!("`strongroom quorum {other}` needs no interactive mode.");
        let error = CliError::new(
            ErrorCode::Interactive,
            format!(
                "a quorum token ends with the login that generated it, so a single command can't use \
                 one: run `strongroom interactive`, then `login` and `quorum token-sign generate --token \
                 {}`",
                token.display()
            ),
        );
        return Err(error.with_hint(Hint::new(sentence)));
    }

    match purpose {
        Purpose::Registration => {
            let session = sessions.login(access, Role::Admin)?;
            let logged_in = session.require_login()?;
            let drawn = challenges(&session, ChallengeKind::Registration, logged_in.role, &logged_in.user)?;
            write_challenges(token, &drawn, ChallengeFormat::Registration)?;
        }
        Purpose::Service(service) => {
            let session = sessions.login(access, service.approvers())?;
            let key = protected_key(&session, service, filter)?;
            let data = session.call(&Request::QuorumToken { service, key })?.into_bytes()?;
            write_token(token, &data, key.map(|key| (service, key)))?;
        }
    }
    let (next, option) = match purpose {
        Purpose::Registration => ("Sign it with the key that you want to register", ""),
        Purpose::Service(_) => ("Each approver signs it", " --approver NAME"),
    };
    let text = paragraph(format!(
        "Wrote the token to {}. {next}, here or with `strongroom` on any machine:",
        token.display()
    ))
    .copyable(format!("  quorum token-sign sign --token {} --private-key FILE{option}", quoted(token)));
    Ok(text.with_json(json!({"path": token})))
}

/// Returns the key that a token is for, if the service protects keys.
fn protected_key(session: &Session, service: Service, filter: &[String]) -> Result<Option<Handle>, CliError> {
    let usage = |message| Err(CliError::new(ErrorCode::Usage, message));
    match (service.is_for_a_key(), filter.is_empty()) {
        (true, false) => {
            let filter = Filter::parse(filter)?;
            Ok(Some(find_half(session, &filter, ObjectClass::PrivateKey, "so there is no token")?.handle))
        }
        (false, true) => Ok(None),
        (true, true) => usage(format!("a token for {service} approves one key: name the key with --filter")),
        (false, false) => usage(format!("a token for {service} isn't for a key: leave --filter out")),
    }
}

fn list(sessions: &SessionManager, access: &Access) -> Result<Output, CliError> {
    let session = sessions.login(access, Role::Admin)?;
    let answers =
        node_views::query_all_nodes(&session, &Request::ListQuorumTokens, Response::into_quorum_tokens)?;
    let tokens = merged(&answers);
    let row = |(token, coverage): &(QuorumTokenInfo, &str)| {
        let approvals = format!("{} of {}", token.approvals, token.required);
        let key = token.key.map(|key| key.reference()).unwrap_or_default();
        Row::new(&[&token.user, &token.service, &approvals, &duration(token.seconds_left as f64), &key])
            .highlighted(*coverage == INCONSISTENT)
            .with_note(
                (*coverage == INCONSISTENT).then(|| "a node lacks this token or doesn't answer".to_owned()),
            )
    };
    let columns = [
        Label("username"),
        Fixed("service"),
        Fixed("approvals"),
        Fixed("time left"),
        Optional("key-reference"),
    ];
    let text = Text::new().table_or(&columns, tokens.iter().map(row), "There are no quorum tokens.");
    let described: Vec<Value> = tokens.iter().map(|(token, coverage)| described(token, coverage)).collect();
    Ok(text.with_json(json!({"tokens": described})))
}

/// Merges the tokens of all nodes. Tokens have no name, so two of a user for the same service count as one if their ages differ
/// by at most two seconds, as clocks do.
fn merged(answers: &NodeViews<Vec<QuorumTokenInfo>>) -> Vec<(QuorumTokenInfo, &'static str)> {
    let Some(longest) = answers.values().flatten().max_by_key(|tokens| tokens.len()) else {
        return Vec::new();
    };
    let same = |one: &QuorumTokenInfo, other: &QuorumTokenInfo| {
        (&one.user, one.role, one.service, one.key) == (&other.user, other.role, other.service, other.key)
            && one.seconds_left.abs_diff(other.seconds_left) <= 2
    };
    let everywhere = |token: &QuorumTokenInfo| {
        answers
            .values()
            .all(|view| view.as_ref().is_some_and(|tokens| tokens.iter().any(|other| same(token, other))))
    };
    longest.iter().map(|token| (token.clone(), coverage(everywhere(token)))).collect()
}

fn described(token: &QuorumTokenInfo, coverage: &str) -> Value {
    let mut described = json!({
        "username": token.user.as_str(),
        "service": token.service.to_string(),
        "approvals-required": {"value": token.required},
        "number-of-approvals": {"value": token.approvals},
        "token-timeout-seconds": {"value": token.seconds_left},
        "cluster-coverage": coverage,
    });
    if let Some(key) = token.key {
        described["key-reference"] = key.reference().into();
    }
    described
}

/// Returns the settings of all nodes that answer.
fn settings(sessions: &SessionManager, selector: &ClusterSelector) -> Result<Vec<QuorumSettings>, CliError> {
    let session = sessions.connect(selector)?;
    let answers =
        node_views::query_all_nodes(&session, &Request::QuorumSettings, Response::into_quorum_settings)?;
    let settings: Vec<QuorumSettings> = answers.into_values().flatten().collect();
    if settings.is_empty() {
        return Err(session.unreachable_error());
    }
    Ok(settings)
}

/// Returns a value that all nodes should have, or `inconsistent`.
fn agreed(settings: &[QuorumSettings], of: fn(&QuorumSettings) -> u32) -> Value {
    let first = of(&settings[0]);
    if settings.iter().all(|one| of(one) == first) { json!(first) } else { json!(INCONSISTENT) }
}

fn list_values(sessions: &SessionManager, selector: &ClusterSelector) -> Result<Output, CliError> {
    let settings = settings(sessions, selector)?;
    let mut values = json!({
        "user": agreed(&settings, |settings| settings.user.into()),
        "quorum": agreed(&settings, |settings| settings.quorum.into()),
    });
    let cluster = agreed(&settings, |settings| settings.cluster.into());
    // cloudhsm-cli shows the service `cluster` only if it needs a quorum.
    if cluster != 1 {
        values["cluster"] = cluster;
    }
    Ok(shown(values, "service", "approvals"))
}

fn list_timeouts(sessions: &SessionManager, selector: &ClusterSelector) -> Result<Output, CliError> {
    let settings = settings(sessions, selector)?;
    let values = json!({
        "generated": agreed(&settings, |settings| settings.generated),
        "approved": agreed(&settings, |settings| settings.approved),
    });
    Ok(shown(values, "timeout", "seconds"))
}

/// Returns settings with their table, whose columns have these headings.
fn shown(values: Value, name: &'static str, value: &'static str) -> Output {
    let row = |(name, value): (&String, &Value)| {
        Row::new(&[name, &plain_text(value)]).highlighted(value == INCONSISTENT)
    };
    let rows = values.as_object().into_iter().flatten().map(row);
    Text::new().table(&[Fixed(name), Fixed(value)], rows).with_json(values)
}
