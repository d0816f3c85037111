//! Decides which values completion offers for each option and positional argument.

use std::fmt::Display;

use clap::{Arg, ValueHint};
use strongroom_explore::FailureKind;
use strongroom_model::{Quirk, Role};

use super::cluster_values::{self, Query};
use super::{Candidate, Candidates, ParseState};
use crate::attributes;

/// The names of the built-in profiles.
const PROFILES: [&str; 3] = ["standard", "cloudhsm", "strict"];

/// Returns the candidates for the value of an option. The result can include values that don't start with
/// `partial`.
pub(super) fn candidates(state: &ParseState<'_>, option: &Arg, partial: &str) -> Candidates {
    match (&state.path[..], option.get_id().as_str()) {
        // The user is naming a new cluster or user, so existing names don't help.
        (["run" | "explore" | "import", ..], "cluster") | (["user", "create"], "username") => plain_words([]),
        (_, "cluster" | "source_cluster_id" | "destination_cluster_id") => query(state, Query::Clusters),
        (["probe", "compare"], _) => Candidates::Files,
        // `--profile` also accepts the path of a twin file, which describes a device to imitate. Files are
        // offered once the typed text can't be the start of a built-in name.
        (_, "profile") if !PROFILES.iter().any(|name| name.starts_with(partial)) => Candidates::Files,
        (_, "node") => query(state, Query::Nodes),
        (["backup", _], "id") => query(state, Query::Backups),
        (["key", _], "username") | (_, "share_crypto_users") => {
            query(state, Query::Users(Some(Role::CryptoUser)))
        }
        (_, "username") => users_with_role(state, "role"),
        (_, "approver") => query(state, Query::Users(None)),
        (_, "login_username") => users_with_role(state, "login_role"),
        (_, "attributes" | "public_attributes" | "private_attributes") => {
            name_value_pair(partial, attribute_names(), |name, _| attribute_values(name))
        }
        (["key", "set-attribute"], "value") => {
            attribute_values(state.option_value("name").unwrap_or_default())
        }
        (_, "quirks") => name_value_pair(partial, Quirk::ALL.iter().map(|quirk| quirk.word()), |_, _| {
            plain_words(["on", "off"])
        }),
        (_, "failures") => failure_kinds(partial),
        _ => candidates_by_value_name(state, option, partial),
    }
}

/// Chooses the candidates by the placeholder in an option's help, such as `DIR` or `FILTER`.
fn candidates_by_value_name(state: &ParseState<'_>, option: &Arg, partial: &str) -> Candidates {
    let value_name = option.get_value_names().and_then(<[_]>::first).map_or("", |name| name.as_str());
    match value_name {
        "FILTER" => key_filters(state, partial),
        "DIR" => Candidates::Folders,
        "COMMAND" | "CMD" => Candidates::Programs,
        "FILES" => Candidates::Files,
        _ if option.get_value_hint() == ValueHint::AnyPath => Candidates::Files,
        _ => enumerated_values(state.command.get_name(), option),
    }
}

/// Returns an option's [`known_values`], followed by the possible values that clap's definition lists.
fn enumerated_values(command: &str, option: &Arg) -> Candidates {
    let mut candidates: Vec<_> = known_values(command, option).into_iter().map(Candidate::plain).collect();
    for value in option.get_possible_values() {
        if !value.is_hide_set() {
            candidates.push(Candidate::new(value.get_name(), value.get_help()));
        }
    }
    Candidates::Words(candidates)
}

/// Returns the values to offer for an option of the subcommand `command`. These options have custom parsers
/// for the sake of better error messages, so clap's definition doesn't know their values.
fn known_values(command: &str, option: &Arg) -> Vec<&'static str> {
    match (command, option.get_id().as_str()) {
        (_, "profile") => PROFILES.into(),
        (_, "hsm_type" | "capacity") => vec!["hsm1.medium", "hsm2m.medium"],
        (_, "mode") => vec!["FIPS", "NON_FIPS"],
        ("share" | "unshare", "role") => vec!["crypto-user"],
        (_, "role" | "login_role") => vec!["admin", "crypto-user"],
        ("generate", "service") => {
            vec!["user", "quorum", "cluster", "key-usage", "key-management", "registration"]
        }
        ("request", "service") => vec!["user", "quorum", "cluster", "key-usage", "key-management"],
        (_, "service") => vec!["user", "quorum", "cluster"],
        (_, "level") => vec!["none", "cluster"],
        (_, "curve") => attributes::choices("curve"),
        (_, "modulus_size_bits") => vec!["2048", "3072", "4096"],
        (_, "public_exponent") => vec!["65537"],
        ("aes", "key_length_bytes") => vec!["16", "24", "32"],
        ("set-attribute", "name") => attribute_names().collect(),
        _ => Vec::new(),
    }
}

/// Completes `attr.NAME=VALUE` or `key-reference=VALUE`.
fn key_filters(state: &ParseState<'_>, partial: &str) -> Candidates {
    let names = attribute_names().map(|name| format!("attr.{name}")).chain(["key-reference".into()]);
    name_value_pair(partial, names, |name, partial_value| match name {
        "attr.label" => query(state, Query::Labels(partial_value.to_owned())),
        "key-reference" => query(state, Query::References(partial_value.to_owned())),
        _ => attribute_values(name.trim_start_matches("attr.")),
    })
}

/// Completes the last item in the comma-separated list of `explore --failures`.
fn failure_kinds(partial: &str) -> Candidates {
    let earlier_items = &partial[..partial.rfind(',').map_or(0, |comma| comma + 1)];
    let kinds = FailureKind::ALL.map(|kind| Candidate::new(kind.name(), Some(kind.meaning())));
    Candidates::Words(kinds.into()).prefixed_with(earlier_items)
}

/// Completes `NAME=VALUE`. Once the `=` has been typed, `values` is called with the name and the partial
/// value.
fn name_value_pair(
    partial: &str,
    names: impl Iterator<Item = impl Display>,
    values: impl FnOnce(&str, &str) -> Candidates,
) -> Candidates {
    match partial.split_once('=') {
        Some((name, partial_value)) => values(name, partial_value).prefixed_with(&format!("{name}=")),
        None => Candidates::Prefixes(names.map(|name| Candidate::plain(format!("{name}="))).collect()),
    }
}

/// Returns the users with the role that the command line specifies in the option `role_option_id`. If it
/// specifies no valid role, all users are returned.
fn users_with_role(state: &ParseState<'_>, role_option_id: &str) -> Candidates {
    let role = state.option_value(role_option_id).and_then(|role| role.parse().ok());
    query(state, Query::Users(role))
}

fn query(state: &ParseState<'_>, query: Query) -> Candidates {
    Candidates::Words(cluster_values::find(state.selector(), query))
}

fn attribute_names() -> impl Iterator<Item = &'static str> {
    attributes::known_types().into_iter().map(attributes::name)
}

fn attribute_values(name: &str) -> Candidates {
    plain_words(attributes::choices(name))
}

fn plain_words(words: impl IntoIterator<Item = &'static str>) -> Candidates {
    Candidates::Words(words.into_iter().map(Candidate::plain).collect())
}

#[cfg(test)]
mod tests {
    use clap::Command;

    use super::*;

    /// Returns the number of values that were checked.
    fn check(command: &Command) -> usize {
        let mut count = command.get_subcommands().map(check).sum();
        for option in command.get_arguments() {
            for value in known_values(command.get_name(), option) {
                let alone = Arg::new("alone").value_parser(option.get_value_parser().clone());
                let parsed = Command::new("").arg(alone).try_get_matches_from(["", value]);
                assert!(parsed.is_ok(), "{} {value}: {parsed:?}", option.get_id());
                count += 1;
            }
        }
        count
    }

    #[test]
    fn all_offered_values_are_valid() {
        assert!(check(&crate::args::command()) > 100);
    }
}
