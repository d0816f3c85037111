//! `strongroom key generate-symmetric` and `key generate-asymmetric-pair`.

use serde_json::json;
use strongroom_model::{
    AttributeType as A, Attributes, KeyType, Mechanism, MechanismType, ObjectClass, Role,
    without_leading_zeros,
};
use strongroom_wire::Request;

use super::template::{self, KeyOrigin};
use super::{describe, duplicates, id, usages};
use crate::args::{Pair, PairCommand, Symmetric, SymmetricCommand};
use crate::attributes;
use crate::error::CliError;
use crate::output::{Output, Text};
use crate::session::{SessionManager, node_views};

/// Generates a secret key.
pub(super) fn symmetric(sessions: &SessionManager, command: &SymmetricCommand) -> Result<Output, CliError> {
    let (Symmetric { new_key, key_length_bytes, acl }, key_type, mechanism) = match command {
        SymmetricCommand::Aes(arguments) => (arguments, KeyType::Aes, MechanismType::AES_KEY_GEN),
        SymmetricCommand::GenericSecret(arguments) => {
            (arguments, KeyType::GenericSecret, MechanismType::GENERIC_SECRET_KEY_GEN)
        }
    };
    let template = template::of(sessions, new_key, ObjectClass::SecretKey, key_type, KeyOrigin::Generate)?;
    let session = sessions.login(&new_key.access, Role::CryptoUser)?;

    let mut template = template.for_session(&session)?.with(A::VALUE_LEN, u64::from(*key_length_bytes));
    id::for_generated(&session, &mut [&mut template])?;

    let request = Request::GenerateKey { mechanism: Mechanism::plain(mechanism), template };
    let key = session.call_with_extras(None, &template::terms(&session, acl)?, &request)?.into_object()?;
    super::made("Generated", &session, &key, &new_key.attributes)
}

/// Generates a key pair.
pub(super) fn pair(sessions: &SessionManager, command: &PairCommand) -> Result<Output, CliError> {
    match command {
        PairCommand::Rsa { pair, modulus_size_bits, public_exponent } => {
            let exponent = public_exponent.to_be_bytes();
            let material = Attributes::new()
                .with(A::MODULUS_BITS, u64::from(*modulus_size_bits))
                .with(A::PUBLIC_EXPONENT, without_leading_zeros(&exponent));
            make_pair(sessions, pair, KeyType::Rsa, MechanismType::RSA_PKCS_KEY_PAIR_GEN, material)
        }
        PairCommand::Ec { pair, curve } => {
            let material = Attributes::new().with(A::EC_PARAMS, attributes::curve(curve)?);
            let key_type = attributes::curve_type(curve);
            let mechanism = match key_type {
                KeyType::EcEdwards => MechanismType::EC_EDWARDS_KEY_PAIR_GEN,
                KeyType::EcMontgomery => MechanismType::EC_MONTGOMERY_KEY_PAIR_GEN,
                _ => MechanismType::EC_KEY_PAIR_GEN,
            };
            make_pair(sessions, pair, key_type, mechanism, material)
        }
        PairCommand::MlDsa { pair, mldsa_algorithm } => {
            let material = Attributes::new().with(A::PARAMETER_SET, mldsa_algorithm.number());
            make_pair(sessions, pair, KeyType::MlDsa, MechanismType::ML_DSA_KEY_PAIR_GEN, material)
        }
    }
}

fn make_pair(
    sessions: &SessionManager,
    pair: &Pair,
    key_type: KeyType,
    mechanism: MechanismType,
    material: Attributes,
) -> Result<Output, CliError> {
    let half = |label: &str, given: &[String], class| {
        template::of_parts(sessions, label, pair.session, given, class, key_type, KeyOrigin::Generate)
    };
    let public = half(&pair.public_label, &pair.public_attributes, ObjectClass::PublicKey)?;
    let private = half(&pair.private_label, &pair.private_attributes, ObjectClass::PrivateKey)?;
    let session = sessions.login(&pair.access, Role::CryptoUser)?;

    let mut public = public.for_session(&session)?;
    let mut private = private.for_session(&session)?;
    id::for_generated(&session, &mut [&mut public, &mut private])?;
    let has_id = private.contains(A::ID);
    for (attribute, value) in material {
        public.set(attribute, value);
    }

    let quorums = [pair.manage_private_key_quorum_value.0, pair.use_private_key_quorum_value.0];
    let extras = template::terms_of_parts(&session, &pair.share_crypto_users, quorums)?;
    let request = Request::GeneratePair { mechanism: Mechanism::plain(mechanism), public, private };
    let (public, private) = session.call_with_extras(None, &extras, &request)?.into_pair()?;
    duplicates::warn_of_collisions(&session, &public, None);
    let warnings = [
        usages::missing(&public, "--public-attributes", &pair.public_attributes),
        usages::missing(&private, "--private-attributes", &pair.private_attributes),
    ];
    let public = node_views::describe_key(&session, &public)?;
    let private = node_views::describe_key(&session, &private)?;

    let mut text =
        describe::new_key(describe::new_key(Text::new(), "Generated", &public), "Generated", &private);
    if !has_id {
        text = text.warning(
            "The pair has no ID, as on CloudHSM. Many PKCS#11 clients need the same id=0x... on both keys.",
        );
    }
    usages::add_warnings(&session, text, json!({"public_key": public, "private_key": private}), warnings)
}
