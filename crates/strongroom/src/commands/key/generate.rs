//! `strongroom key generate-symmetric` and `key generate-asymmetric-pair`, which generate keys in the
//! cluster.

use serde_json::json;
use strongroom_model::{
    AttributeType as A, Attributes, KeyType, Mechanism, MechanismType, ObjectClass, ObjectInfo, Role,
    without_leading_zeros,
};
use strongroom_wire::Request;

use super::describe::{Creation, append_new_key};
use super::template::{self, KeyOrigin, Template};
use super::{duplicates, id, report_new_key, usages};
use crate::args::{Pair, PairCommand, Symmetric, SymmetricCommand};
use crate::attributes;
use crate::error::CliError;
use crate::output::{Output, Text};
use crate::session::{Session, SessionManager, node_views};

/// Generates a secret key.
pub(super) fn run_symmetric(
    sessions: &SessionManager,
    command: &SymmetricCommand,
) -> Result<Output, CliError> {
    let (arguments, key_type, mechanism) = match command {
        SymmetricCommand::Aes(arguments) => (arguments, KeyType::Aes, MechanismType::AES_KEY_GEN),
        SymmetricCommand::GenericSecret(arguments) => {
            (arguments, KeyType::GenericSecret, MechanismType::GENERIC_SECRET_KEY_GEN)
        }
    };
    let Symmetric { new_key, key_length_bytes, acl } = arguments;

    let template =
        Template::from_args(sessions, new_key, ObjectClass::SecretKey, key_type, KeyOrigin::Generate)?;
    let session = sessions.login(&new_key.access, Role::CryptoUser)?;
    let mut template = template.for_session(&session)?.with(A::VALUE_LEN, u64::from(*key_length_bytes));
    id::add_to_generated(&session, &mut [&mut template])?;

    let extras = template::acl_extras_from_args(&session, acl)?;
    let request = Request::GenerateKey { mechanism: Mechanism::plain(mechanism), template };
    let key = session.call_with_extras(None, &extras, &request)?.into_object()?;
    report_new_key(Creation::Generated, &session, &key, &new_key.attributes)
}

/// Generates a key pair.
pub(super) fn run_pair(sessions: &SessionManager, command: &PairCommand) -> Result<Output, CliError> {
    match command {
        PairCommand::Rsa { pair, modulus_size_bits, public_exponent } => {
            let exponent = public_exponent.to_be_bytes();
            let parameters = Attributes::new()
                .with(A::MODULUS_BITS, u64::from(*modulus_size_bits))
                .with(A::PUBLIC_EXPONENT, without_leading_zeros(&exponent));
            generate_pair(sessions, pair, KeyType::Rsa, MechanismType::RSA_PKCS_KEY_PAIR_GEN, parameters)
        }
        PairCommand::Ec { pair, curve } => {
            let parameters = Attributes::new().with(A::EC_PARAMS, attributes::curve(curve)?);
            let key_type = attributes::curve_type(curve);
            let mechanism = match key_type {
                KeyType::EcEdwards => MechanismType::EC_EDWARDS_KEY_PAIR_GEN,
                KeyType::EcMontgomery => MechanismType::EC_MONTGOMERY_KEY_PAIR_GEN,
                _ => MechanismType::EC_KEY_PAIR_GEN,
            };
            generate_pair(sessions, pair, key_type, mechanism, parameters)
        }
        PairCommand::MlDsa { pair, mldsa_algorithm } => {
            let parameters = Attributes::new().with(A::PARAMETER_SET, mldsa_algorithm.number());
            generate_pair(sessions, pair, KeyType::MlDsa, MechanismType::ML_DSA_KEY_PAIR_GEN, parameters)
        }
    }
}

/// Generates a pair of any type. `parameters` has the attributes that select the key size or the curve, which
/// PKCS#11 expects in the public key's template.
fn generate_pair(
    sessions: &SessionManager,
    pair: &Pair,
    key_type: KeyType,
    mechanism: MechanismType,
    parameters: Attributes,
) -> Result<Output, CliError> {
    let new_template = |label: &str, attributes: &[String], class| {
        Template::new(sessions, label, pair.session, attributes, class, key_type, KeyOrigin::Generate)
    };
    let public = new_template(&pair.public_label, &pair.public_attributes, ObjectClass::PublicKey)?;
    let private = new_template(&pair.private_label, &pair.private_attributes, ObjectClass::PrivateKey)?;
    let session = sessions.login(&pair.access, Role::CryptoUser)?;

    let mut public = public.for_session(&session)?;
    let mut private = private.for_session(&session)?;
    id::add_to_generated(&session, &mut [&mut public, &mut private])?;
    let has_id = private.contains(A::ID);
    for (attribute, value) in parameters {
        public.set(attribute, value);
    }

    let extras = template::acl_extras(
        &session,
        &pair.share_crypto_users,
        pair.manage_private_key_quorum_value.0,
        pair.use_private_key_quorum_value.0,
    )?;
    let request = Request::GeneratePair { mechanism: Mechanism::plain(mechanism), public, private };
    let (public_key, private_key) = session.call_with_extras(None, &extras, &request)?.into_pair()?;
    report_new_pair(&session, pair, &public_key, &private_key, has_id)
}

/// Returns the output for a generated pair, and warns about likely mistakes in the keys' attributes.
fn report_new_pair(
    session: &Session,
    arguments: &Pair,
    public_key: &ObjectInfo,
    private_key: &ObjectInfo,
    has_id: bool,
) -> Result<Output, CliError> {
    duplicates::warn_of_collisions(session, public_key, None);

    let public_view = node_views::describe_key(session, public_key)?;
    let private_view = node_views::describe_key(session, private_key)?;
    let mut text = append_new_key(Text::new(), Creation::Generated, &public_view);
    text = append_new_key(text, Creation::Generated, &private_view);
    if !has_id {
        text = text.warning(
            "The pair has no ID, as on CloudHSM. Many PKCS#11 clients need the same id=0x... on both keys.",
        );
    }

    let warnings = [
        usages::missing_usage_warning(public_key, "--public-attributes", &arguments.public_attributes),
        usages::missing_usage_warning(private_key, "--private-attributes", &arguments.private_attributes),
    ];
    let data = json!({"public_key": public_view, "private_key": private_view});
    usages::finish_with_warnings(session, text, data, warnings)
}
