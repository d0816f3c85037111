//! Templates of new keys, with the defaults of cloudhsm-cli (AWS CloudHSM User Guide, "Key attributes for CloudHSM CLI":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/cloudhsm_cli-key-attributes.html>).

use strongroom_model::{AttributeType as A, Attributes, KeyTerms, KeyType, ObjectClass, Quirk, UserName};
use strongroom_wire::Extras;

use crate::args::{KeyAclArgs, NewKeyArgs};
use crate::attributes;
use crate::error::{CliError, ErrorCode};
use crate::session::{Session, SessionManager};

/// How a key is created. AWS CloudHSM accepts other attributes for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyOrigin {
    Generate,
    Unwrap,
    Create,
}

/// The attributes of a new key, checked as far as that is possible before the login.
#[derive(Debug)]
pub(super) struct Template {
    attributes: Attributes,
    /// Whether the user gave `token` as an attribute.
    has_explicit_token: bool,
}

impl Template {
    /// Returns the attributes, unless a quirk of the session's cluster refuses them.
    pub(super) fn for_session(self, session: &Session) -> Result<Attributes, CliError> {
        if self.has_explicit_token && session.has_cli_quirk(Quirk::NoTokenAttribute)? {
            let remedy = Quirk::NoTokenAttribute.remedy();
            return Err(CliError::verbatim(format!(
                "Token key attribute cannot be supplied via optional attributes; {remedy}"
            )));
        }
        Ok(self.attributes)
    }
}

/// Returns the template of a key for the options `--label`, `--session` and `--attributes`.
pub(super) fn of(
    sessions: &SessionManager,
    new_key: &NewKeyArgs,
    class: ObjectClass,
    key_type: KeyType,
    origin: KeyOrigin,
) -> Result<Template, CliError> {
    of_parts(sessions, &new_key.label, new_key.session, &new_key.attributes, class, key_type, origin)
}

/// Does the same as [`of`] for separate options.
pub(super) fn of_parts(
    sessions: &SessionManager,
    label: &str,
    session: bool,
    given: &[String],
    class: ObjectClass,
    key_type: KeyType,
    origin: KeyOrigin,
) -> Result<Template, CliError> {
    if session && !sessions.is_interactive() {
        return Err(CliError::new(
            ErrorCode::Interactive,
            "a session key is deleted when this command ends: create it in `strongroom interactive`",
        ));
    }
    let given = attributes::template(given)?;
    for (decided, by) in DECIDED {
        let agrees = decided == A::TOKEN && given.bool(A::TOKEN) == Some(!session);
        if given.contains(decided) && !agrees {
            return Err(CliError::new(
                ErrorCode::Usage,
                format!("{} can't be set as an attribute: {by}", attributes::name(decided)),
            ));
        }
    }

    let has_explicit_token = given.contains(A::TOKEN);
    let mut template = defaults(class, key_type, origin);
    template.set(A::TOKEN, !session);
    template.set(A::LABEL, label.as_bytes());
    for (attribute, value) in given {
        template.set(attribute, value);
    }
    Ok(Template { attributes: template, has_explicit_token })
}

/// Attributes that options set.
const DECIDED: [(A, &str); 4] = [
    (A::TOKEN, "use --session"),
    (A::LABEL, "use the option for the label"),
    (A::CLASS, "the command sets it"),
    (A::KEY_TYPE, "the command sets it"),
];

/// Returns the users and quorum values of a new key.
pub(super) fn terms(session: &Session, terms: &KeyAclArgs) -> Result<Extras, CliError> {
    terms_of_parts(
        session,
        &terms.share_crypto_users,
        [terms.manage_key_quorum_value.0, terms.use_key_quorum_value.0],
    )
}

/// Does the same as [`terms`] for separate options. `quorums` are the values for managing and for using the
/// key.
pub(super) fn terms_of_parts(
    session: &Session,
    users: &[UserName],
    quorums: [Option<u8>; 2],
) -> Result<Extras, CliError> {
    let [manage_quorum, use_quorum] = quorums.map(Option::unwrap_or_default);
    // A node can't tell a given zero from a missing option.
    if quorums != [None, None] && manage_quorum.max(use_quorum) <= 1 && session.imitates_cloudhsm_cli()? {
        return Err(CliError::verbatim(KeyTerms::QUORUM_TOO_LOW));
    }
    Ok(Extras {
        terms: KeyTerms { share_with: users.to_vec(), manage_quorum, use_quorum },
        ..Extras::default()
    })
}

fn defaults(class: ObjectClass, key_type: KeyType, origin: KeyOrigin) -> Attributes {
    let is_aes = key_type == KeyType::Aes;
    let is_rsa = key_type == KeyType::Rsa;
    let generated = origin == KeyOrigin::Generate;
    // The node decides about attributes that AWS CloudHSM's table doesn't have for this way.
    let (off, on): (Vec<A>, Vec<A>) = match class {
        ObjectClass::SecretKey => {
            let off = if is_aes {
                vec![A::ENCRYPT, A::DECRYPT, A::WRAP, A::UNWRAP, A::DERIVE]
            } else {
                vec![A::DERIVE]
            };
            (off, vec![A::SIGN, A::VERIFY, A::SENSITIVE, A::EXTRACTABLE])
        }
        ObjectClass::PrivateKey if key_type == KeyType::MlDsa => (vec![A::SIGN], vec![A::EXTRACTABLE]),
        ObjectClass::PublicKey if key_type == KeyType::MlDsa => (vec![A::VERIFY], Vec::new()),
        ObjectClass::PrivateKey => {
            let mut off = vec![A::SIGN, A::DERIVE];
            if is_rsa || generated {
                off.extend([A::DECRYPT, A::UNWRAP]);
            }
            (off, vec![A::EXTRACTABLE])
        }
        _ => {
            let mut off = vec![A::VERIFY, A::DERIVE];
            if is_rsa || generated {
                off.extend([A::ENCRYPT, A::WRAP]);
            }
            (off, Vec::new())
        }
    };
    let mut template = Attributes::new();
    for (attributes, value) in [(off, false), (on, true)] {
        for attribute in attributes {
            template.set(attribute, value);
        }
    }
    template
}

#[cfg(test)]
mod tests {
    use super::*;

    fn made(given: &[&str]) -> Result<Attributes, String> {
        let given: Vec<String> = given.iter().map(ToString::to_string).collect();
        let sessions = SessionManager::single_command();
        of_parts(&sessions, "l", false, &given, ObjectClass::SecretKey, KeyType::Aes, KeyOrigin::Generate)
            .map(|template| template.attributes)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn explicit_attributes_override_defaults() {
        let template = made(&["encrypt=true", "extractable=false", "id=0x01", "token=true"]).unwrap();
        let flag = |attribute| template.bool(attribute);
        assert_eq!((flag(A::ENCRYPT), flag(A::EXTRACTABLE)), (Some(true), Some(false)));
        assert_eq!((flag(A::DECRYPT), flag(A::SIGN), flag(A::TOKEN)), (Some(false), Some(true), Some(true)));
        assert_eq!(template.bytes(A::ID), Some(&[1][..]));
    }

    #[test]
    fn contradictory_attributes_are_refused() {
        for (given, said) in [
            (&["token=false"][..], "--session"),
            (&["label=x"][..], "label"),
            (&["encrypt=maybe"][..], "maybe"),
            (&["encrypt"][..], "NAME=VALUE"),
            (&["colour=red"][..], "colour"),
            (&["sign=true", "sign=false"][..], "twice"),
        ] {
            assert!(made(given).unwrap_err().contains(said), "{given:?}");
        }
        let sessions = SessionManager::single_command();
        let session =
            of_parts(&sessions, "l", true, &[], ObjectClass::SecretKey, KeyType::Aes, KeyOrigin::Generate);
        assert!(session.unwrap_err().to_string().contains("strongroom interactive"));
    }
}
