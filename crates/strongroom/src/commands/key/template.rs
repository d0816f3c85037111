//! Builds the template and the access control list (ACL) of a new key from command-line options.
//!
//! The default attributes are cloudhsm-cli's. See the AWS CloudHSM User Guide, "Key attributes for CloudHSM
//! CLI": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/cloudhsm_cli-key-attributes.html>

use strongroom_model::{AttributeType as A, Attributes, KeyAcl, KeyType, ObjectClass, Quirk, UserName};
use strongroom_wire::Extras;

use crate::args::{KeyAclArgs, NewKeyArgs};
use crate::attributes;
use crate::error::{CliError, ErrorCode};
use crate::session::{Session, SessionManager};

/// The attributes that `--attributes` must not set, each with the explanation for the error message.
const RESERVED_ATTRIBUTES: [(A, &str); 4] = [
    (A::TOKEN, "use --session"),
    (A::LABEL, "use the label option"),
    (A::CLASS, "the command sets it"),
    (A::KEY_TYPE, "the command sets it"),
];

/// The kind of request that creates a key. AWS CloudHSM accepts different attributes for each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyOrigin {
    Generate,
    Unwrap,
    Create,
}

/// The attributes of a new key, after the checks that are possible before logging in. The remaining check is
/// in [`Template::for_session`].
#[derive(Debug)]
pub(super) struct Template {
    attributes: Attributes,
    /// Whether `--attributes` includes `token`.
    has_explicit_token: bool,
}

impl Template {
    /// Builds a template from the options `--label`, `--session` and `--attributes`.
    pub(super) fn from_args(
        sessions: &SessionManager,
        args: &NewKeyArgs,
        class: ObjectClass,
        key_type: KeyType,
        origin: KeyOrigin,
    ) -> Result<Self, CliError> {
        Self::new(sessions, &args.label, args.session, &args.attributes, class, key_type, origin)
    }

    /// Builds a template from the defaults and from `attribute_options`, whose items are `NAME=VALUE`.
    pub(super) fn new(
        sessions: &SessionManager,
        label: &str,
        is_session_key: bool,
        attribute_options: &[String],
        class: ObjectClass,
        key_type: KeyType,
        origin: KeyOrigin,
    ) -> Result<Self, CliError> {
        if is_session_key && !sessions.is_interactive() {
            let message =
                "a session key is deleted when this command ends: create it in `strongroom interactive`";
            return Err(CliError::new(ErrorCode::Interactive, message));
        }

        let explicit = attributes::template(attribute_options)?;
        check_not_reserved(&explicit, is_session_key)?;
        let has_explicit_token = explicit.contains(A::TOKEN);

        let mut attributes = default_attributes(class, key_type, origin);
        attributes.set(A::TOKEN, !is_session_key);
        attributes.set(A::LABEL, label.as_bytes());
        for (attribute, value) in explicit {
            attributes.set(attribute, value);
        }
        Ok(Self { attributes, has_explicit_token })
    }

    /// Completes the checks, and returns the attributes. Fails if `--attributes` includes `token`, and the
    /// cluster imitates cloudhsm-cli in rejecting that.
    pub(super) fn for_session(self, session: &Session) -> Result<Attributes, CliError> {
        if self.has_explicit_token && session.has_cli_quirk(Quirk::NoTokenAttribute)? {
            let hint = Quirk::NoTokenAttribute.hint();
            return Err(CliError::verbatim(format!(
                "Token key attribute cannot be supplied via optional attributes; {hint}"
            )));
        }
        Ok(self.attributes)
    }
}

/// Returns the request extras like [`acl_extras`], from the options that most commands have.
pub(super) fn acl_extras_from_args(session: &Session, args: &KeyAclArgs) -> Result<Extras, CliError> {
    acl_extras(session, &args.share_crypto_users, args.manage_key_quorum_value.0, args.use_key_quorum_value.0)
}

/// Returns the request extras with the ACL of a new key: the users to share it with, and the quorum values
/// for managing and for using it.
pub(super) fn acl_extras(
    session: &Session,
    share_with: &[UserName],
    manage_quorum: Option<u8>,
    use_quorum: Option<u8>,
) -> Result<Extras, CliError> {
    let has_quorum_option = manage_quorum.is_some() || use_quorum.is_some();
    let manage_quorum = manage_quorum.unwrap_or(0);
    let use_quorum = use_quorum.unwrap_or(0);

    // cloudhsm-cli rejects quorum options unless one of the values is at least 2. The check is made here,
    // because a node can't distinguish an explicit zero from a missing option.
    if has_quorum_option && manage_quorum.max(use_quorum) <= 1 && session.imitates_cloudhsm_cli()? {
        return Err(CliError::verbatim(KeyAcl::QUORUM_TOO_LOW));
    }

    let acl = KeyAcl { share_with: share_with.to_vec(), manage_quorum, use_quorum };
    Ok(Extras { acl, ..Extras::default() })
}

/// Fails if `explicit` has any of [`RESERVED_ATTRIBUTES`]. `token` is allowed if it agrees with `--session`.
fn check_not_reserved(explicit: &Attributes, is_session_key: bool) -> Result<(), CliError> {
    for (attribute, explanation) in RESERVED_ATTRIBUTES {
        let is_redundant = attribute == A::TOKEN && explicit.bool(A::TOKEN) == Some(!is_session_key);
        if explicit.contains(attribute) && !is_redundant {
            let message =
                format!("{} can't be set as an attribute: {explanation}", attributes::name(attribute));
            return Err(CliError::new(ErrorCode::Usage, message));
        }
    }
    Ok(())
}

/// Returns cloudhsm-cli's default attributes. If the table in AWS's guide doesn't list an attribute for this
/// kind of key and origin, the attribute is omitted, and the node chooses its value.
fn default_attributes(class: ObjectClass, key_type: KeyType, origin: KeyOrigin) -> Attributes {
    let has_encryption_usages = key_type == KeyType::Rsa || origin == KeyOrigin::Generate;
    let disabled: &[A] = match class {
        ObjectClass::SecretKey if key_type == KeyType::Aes => {
            &[A::ENCRYPT, A::DECRYPT, A::WRAP, A::UNWRAP, A::DERIVE]
        }
        ObjectClass::SecretKey => &[A::DERIVE],
        ObjectClass::PrivateKey if key_type == KeyType::MlDsa => &[A::SIGN],
        ObjectClass::PrivateKey if has_encryption_usages => &[A::SIGN, A::DERIVE, A::DECRYPT, A::UNWRAP],
        ObjectClass::PrivateKey => &[A::SIGN, A::DERIVE],
        ObjectClass::PublicKey if key_type == KeyType::MlDsa => &[A::VERIFY],
        _ if has_encryption_usages => &[A::VERIFY, A::DERIVE, A::ENCRYPT, A::WRAP],
        _ => &[A::VERIFY, A::DERIVE],
    };
    let enabled: &[A] = match class {
        ObjectClass::SecretKey => &[A::SIGN, A::VERIFY, A::SENSITIVE, A::EXTRACTABLE],
        ObjectClass::PrivateKey => &[A::EXTRACTABLE],
        _ => &[],
    };

    let mut defaults = Attributes::new();
    for attribute in disabled {
        defaults.set(*attribute, false);
    }
    for attribute in enabled {
        defaults.set(*attribute, true);
    }
    defaults
}

#[cfg(test)]
mod tests {
    use super::*;

    fn aes_attributes(given: &[&str]) -> Result<Attributes, String> {
        let given: Vec<String> = given.iter().map(ToString::to_string).collect();
        let sessions = SessionManager::single_command();
        Template::new(
            &sessions,
            "l",
            false,
            &given,
            ObjectClass::SecretKey,
            KeyType::Aes,
            KeyOrigin::Generate,
        )
        .map(|template| template.attributes)
        .map_err(|error| error.to_string())
    }

    #[test]
    fn explicit_attributes_override_defaults() {
        let template =
            aes_attributes(&["encrypt=true", "extractable=false", "id=0x01", "token=true"]).unwrap();
        let flag = |attribute| template.bool(attribute);
        assert_eq!((flag(A::ENCRYPT), flag(A::EXTRACTABLE)), (Some(true), Some(false)));
        assert_eq!((flag(A::DECRYPT), flag(A::SIGN), flag(A::TOKEN)), (Some(false), Some(true), Some(true)));
        assert_eq!(template.bytes(A::ID), Some(&[1][..]));
    }

    #[test]
    fn contradictory_attributes_are_refused() {
        for (given, expected) in [
            (&["token=false"][..], "--session"),
            (&["label=x"][..], "label"),
            (&["encrypt=maybe"][..], "maybe"),
            (&["encrypt"][..], "NAME=VALUE"),
            (&["colour=red"][..], "colour"),
            (&["sign=true", "sign=false"][..], "twice"),
        ] {
            assert!(aes_attributes(given).unwrap_err().contains(expected), "{given:?}");
        }
        let sessions = SessionManager::single_command();
        let session = Template::new(
            &sessions,
            "l",
            true,
            &[],
            ObjectClass::SecretKey,
            KeyType::Aes,
            KeyOrigin::Generate,
        );
        assert!(session.unwrap_err().to_string().contains("strongroom interactive"));
    }
}
