//! The values that are offered for each option.

use clap::{Arg, ValueHint};
use strongroom_explore::FailureKind;
use strongroom_model::{Quirk, Role};

use super::cluster_values::{self, Wanted};
use super::{Candidate, Candidates, Place};
use crate::attributes;

/// Returns the values of an option that has always the same. The definition of the options leaves them out,
/// because their types have better messages about wrong values.
fn fixed(command: &str, option: &Arg) -> Vec<&'static str> {
    match (command, option.get_id().as_str()) {
        (_, "profile") => vec!["standard", "cloudhsm", "strict"],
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

/// Returns the values of an option. Those that don't begin with `begun` may be among them.
pub(super) fn of(place: &Place<'_>, option: &Arg, partial: &str) -> Candidates {
    let ask = |wanted| Candidates::Words(cluster_values::find(place.selector(), wanted));
    let users = |role: &str| ask(Wanted::Users(place.given(role).and_then(|role| role.parse().ok())));
    let kind = option.get_value_names().and_then(<[_]>::first).map_or("", |name| name.as_str());
    match (&place.path[..], option.get_id().as_str()) {
        // These name something new.
        (["run" | "explore" | "import", ..], "cluster") | (["user", "create"], "username") => plain([]),
        (_, "cluster" | "source_cluster_id" | "destination_cluster_id") => ask(Wanted::Clusters),
        (["probe", "compare"], _) => Candidates::Files,
        (_, "profile") if !fixed("", option).iter().any(|name| name.starts_with(partial)) => {
            Candidates::Files
        }
        (_, "node") => ask(Wanted::Nodes),
        (["backup", _], "id") => ask(Wanted::Backups),
        (["key", _], "username") | (_, "share_crypto_users") => ask(Wanted::Users(Some(Role::CryptoUser))),
        (_, "username") => users("role"),
        (_, "approver") => ask(Wanted::Users(None)),
        (_, "login_username") => users("login_role"),
        (_, "attributes" | "public_attributes" | "private_attributes") => {
            pair(partial, attribute_names(), |name, _| choices(name))
        }
        (["key", "set-attribute"], "value") => choices(place.given("name").unwrap_or_default()),
        (_, "quirks") => {
            pair(partial, Quirk::ALL.iter().map(|quirk| quirk.word()), |_, _| plain(["on", "off"]))
        }
        (_, "failures") => {
            let words = FailureKind::ALL.map(|kind| Candidate::new(kind.name(), Some(kind.meaning())));
            Candidates::Words(words.into()).after(&partial[..partial.rfind(',').map_or(0, |comma| comma + 1)])
        }
        _ if kind == "FILTER" => {
            let names = attribute_names().map(|name| format!("attr.{name}")).chain(["key-reference".into()]);
            pair(partial, names, |name, value| match name {
                "attr.label" => ask(Wanted::Labels(value.to_owned())),
                "key-reference" => ask(Wanted::References(value.to_owned())),
                _ => choices(name.trim_start_matches("attr.")),
            })
        }
        _ if matches!(kind, "DIR" | "FOLDER") => Candidates::Directories,
        _ if matches!(kind, "COMMAND" | "CMD") => Candidates::Programs,
        _ if kind == "FILES" || option.get_value_hint() == ValueHint::AnyPath => Candidates::Files,
        _ => {
            let defined = option.get_possible_values();
            let defined = defined.iter().filter(|value| !value.is_hide_set());
            let defined = defined.map(|value| Candidate::new(value.get_name(), value.get_help()));
            Candidates::Words(
                fixed(place.command.get_name(), option)
                    .into_iter()
                    .map(Candidate::plain)
                    .chain(defined)
                    .collect(),
            )
        }
    }
}

/// Completes `NAME=VALUE`. `values` gets the name and the beginning of the value.
fn pair(
    partial: &str,
    names: impl Iterator<Item = impl std::fmt::Display>,
    values: impl FnOnce(&str, &str) -> Candidates,
) -> Candidates {
    match partial.split_once('=') {
        Some((name, value)) => values(name, value).after(&format!("{name}=")),
        None => Candidates::Prefixes(names.map(|name| Candidate::plain(format!("{name}="))).collect()),
    }
}

fn attribute_names() -> impl Iterator<Item = &'static str> {
    attributes::known_types().into_iter().map(attributes::name)
}

fn choices(attribute: &str) -> Candidates {
    plain(attributes::choices(attribute))
}

fn plain(words: impl IntoIterator<Item = &'static str>) -> Candidates {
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
            for value in fixed(command.get_name(), option) {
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
