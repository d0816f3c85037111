//! The states of a key, and the operations that each state allows (AWS KMS Developer Guide, "Key states of
//! AWS KMS keys": <https://docs.aws.amazon.com/kms/latest/developerguide/key-state.html>).
//!
//! The rules follow AWS's actual behavior in one case where the guide differs: `GetPublicKey` works on a
//! disabled key.

use strongroom_aws::{Exception, Timestamp, choices, is_period_running};

use crate::errors;
use crate::records::{ConnectionState, KeyRecord, SharedProperties, TransientState};

choices! {
    /// The state of a key, as `DescribeKey` reports it.
    KeyState {
        /// The key is a replica that is still being created.
        Creating = "Creating",
        /// The key can be used.
        Enabled = "Enabled",
        /// The key can't be used until `EnableKey` is called.
        Disabled = "Disabled",
        /// The key will be deleted at the end of its waiting period.
        PendingDeletion = "PendingDeletion",
        /// The key's imported material is missing or has expired.
        PendingImport = "PendingImport",
        /// The key is a primary key whose waiting period starts when its last replica has been deleted.
        PendingReplicaDeletion = "PendingReplicaDeletion",
        /// The key's custom key store isn't connected.
        Unavailable = "Unavailable",
        /// The key is changing from primary key to replica, or from replica to primary key.
        Updating = "Updating",
    }
}

/// A group of operations that are allowed in the same key states.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StateRule {
    /// Operations that work in every state.
    Any,
    /// Operations that use the key material, such as `Encrypt` and `Sign`.
    Cryptographic,
    /// `CreateGrant`.
    Grant,
    /// `GetPublicKey`.
    PublicKey,
    /// `EnableKey` and `DisableKey`.
    SetEnabled,
    /// `ScheduleKeyDeletion`.
    Deletion,
    /// Operations that change the key's tags, description or aliases.
    Edit,
    /// `ReplicateKey` and `UpdatePrimaryRegion`.
    MultiRegion,
    /// `EnableKeyRotation`, `DisableKeyRotation` and `RotateKeyOnDemand`.
    Rotation,
    /// `GetParametersForImport`.
    ImportParameters,
    /// `ImportKeyMaterial`.
    Import,
    /// `DeleteImportedKeyMaterial`.
    ImportDeletion,
}

impl StateRule {
    fn manages_imported_material(self) -> bool {
        matches!(self, Self::ImportParameters | Self::Import | Self::ImportDeletion)
    }
}

impl KeyState {
    /// Derives the state of a key from its records.
    ///
    /// `store_state` is the state of the key's custom key store, if it has one. `transition_seconds` is how
    /// long the states `Creating` and `Updating` last.
    pub(crate) fn derive(
        record: &KeyRecord,
        properties: &SharedProperties,
        store_state: Option<ConnectionState>,
        transition_seconds: i64,
        now: Timestamp,
    ) -> Self {
        if let Some(deletion) = &record.deletion {
            return match deletion.date {
                Some(_) => Self::PendingDeletion,
                None => Self::PendingReplicaDeletion,
            };
        }

        // The record keeps a transient state after it has ended. The duration is needed besides `end` to
        // detect an `end` that is too far away, because it was computed while the clock was wrongly ahead.
        if let Some((transient, end)) = record.transient_state
            && is_period_running(transition_seconds, end, now)
        {
            return match transient {
                TransientState::Creating => Self::Creating,
                TransientState::Updating => Self::Updating,
            };
        }

        if !properties.has_all_material(now) {
            Self::PendingImport
        } else if store_state.is_some_and(|state| state != ConnectionState::Connected) {
            Self::Unavailable
        } else if record.is_enabled {
            Self::Enabled
        } else {
            Self::Disabled
        }
    }

    pub(crate) fn allows(self, rule: StateRule) -> bool {
        use StateRule as R;

        if rule == R::Any {
            return true;
        }
        match self {
            Self::Enabled => true,
            Self::Disabled => {
                matches!(rule, R::PublicKey | R::SetEnabled | R::Deletion | R::Edit)
                    || rule.manages_imported_material()
            }
            Self::PendingDeletion | Self::PendingReplicaDeletion => rule == R::ImportDeletion,
            Self::PendingImport => {
                matches!(rule, R::Deletion | R::Edit | R::Rotation) || rule.manages_imported_material()
            }
            Self::Unavailable => !matches!(rule, R::Cryptographic | R::PublicKey),
            Self::Creating => matches!(rule, R::Deletion | R::Edit),
            Self::Updating => !matches!(
                rule,
                R::SetEnabled | R::Deletion | R::MultiRegion | R::ImportParameters | R::ImportDeletion
            ),
        }
    }

    /// Fails if this state doesn't allow the operations of `rule`. `arn` identifies the key in the message.
    pub(crate) fn check(self, rule: StateRule, arn: &str) -> Result<(), Exception> {
        if self.allows(rule) {
            return Ok(());
        }

        let description = match self {
            Self::Disabled => return Err(errors::disabled(format!("{arn} is disabled."))),
            Self::PendingDeletion | Self::PendingReplicaDeletion => "pending deletion",
            Self::PendingImport => "pending import",
            Self::Unavailable => "unavailable",
            Self::Creating => "creating",
            Self::Updating => "updating",
            Self::Enabled => "enabled",
        };
        Err(errors::invalid_state(format!("{arn} is {description}.")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rows about imported key material in AWS's table of key states. The table has no entry for
    /// `Unavailable`, because a key with imported material is never in that state.
    #[test]
    fn states_allow_imports_as_on_aws() {
        use KeyState as S;
        let states = [
            S::Enabled,
            S::Disabled,
            S::PendingDeletion,
            S::PendingReplicaDeletion,
            S::PendingImport,
            S::Creating,
            S::Updating,
        ];
        for (rule, allowed) in [
            (StateRule::ImportParameters, [true, true, false, false, true, false, false]),
            (StateRule::Import, [true, true, false, false, true, false, true]),
            (StateRule::ImportDeletion, [true, true, true, true, true, false, false]),
        ] {
            assert_eq!(states.map(|state| state.check(rule, "arn").is_ok()), allowed, "{rule:?}");
        }
    }
}
