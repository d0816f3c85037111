//! The states of keys, and what each state allows (AWS KMS Developer Guide, "Key states of AWS KMS keys":
//! <https://docs.aws.amazon.com/kms/latest/developerguide/key-state.html>). Unlike that table, AWS gives the
//! public key of a disabled key.

use strongroom_aws::{Exception, Timestamp, choices, lasts};

use crate::errors;
use crate::records::{ConnectionState, Core, KeyRecord, PassingState};

choices! {
    /// The state of a key.
    KeyState {
        /// It's a replica that is being created.
        Creating = "Creating",
        /// It can be used.
        Enabled = "Enabled",
        /// It can't be used until it's enabled.
        Disabled = "Disabled",
        /// It will be deleted.
        PendingDeletion = "PendingDeletion",
        /// Its key material is missing.
        PendingImport = "PendingImport",
        /// It will be deleted when its replicas are.
        PendingReplicaDeletion = "PendingReplicaDeletion",
        /// Its custom key store isn't connected.
        Unavailable = "Unavailable",
        /// It becomes the primary key, or a replica.
        Updating = "Updating",
    }
}

/// What a call does, which a state may not allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StateRule {
    /// Every state allows it.
    Any,
    /// Uses the key material.
    Cryptographic,
    /// `CreateGrant`.
    Grant,
    /// `GetPublicKey`.
    PublicKey,
    /// `EnableKey` and `DisableKey`.
    Switch,
    /// `ScheduleKeyDeletion`.
    Deletion,
    /// Changes tags, the description, or an alias.
    Edit,
    /// `ReplicateKey` and `UpdatePrimaryRegion`.
    Regions,
    /// Changes the rotation.
    Rotation,
    /// `GetParametersForImport`.
    ImportParameters,
    /// `ImportKeyMaterial`.
    Import,
    /// `DeleteImportedKeyMaterial`.
    ImportDeletion,
}

impl StateRule {
    fn is_about_import(self) -> bool {
        matches!(self, Self::ImportParameters | Self::Import | Self::ImportDeletion)
    }
}

impl KeyState {
    /// Returns the state of a key. `store` is the state of its custom key store, and `delay` the seconds that
    /// passing states last.
    pub(crate) fn of(
        key: &KeyRecord,
        core: &Core,
        store: Option<ConnectionState>,
        delay: i64,
        now: Timestamp,
    ) -> Self {
        if let Some(deletion) = &key.deletion {
            return if deletion.date.is_some() {
                Self::PendingDeletion
            } else {
                Self::PendingReplicaDeletion
            };
        }
        match key.passing {
            Some((PassingState::Creating, end)) if lasts(delay, end, now) => return Self::Creating,
            Some((PassingState::Updating, end)) if lasts(delay, end, now) => return Self::Updating,
            _ => {}
        }
        if !core.is_complete(now) {
            Self::PendingImport
        } else if store.is_some_and(|state| state != ConnectionState::Connected) {
            Self::Unavailable
        } else if key.is_enabled {
            Self::Enabled
        } else {
            Self::Disabled
        }
    }

    /// Returns an error if the state doesn't allow a call.
    pub(crate) fn check(self, rule: StateRule, arn: &str) -> Result<(), Exception> {
        use StateRule as R;
        let is_allowed = match self {
            _ if rule == R::Any => true,
            Self::Enabled => true,
            Self::Disabled => {
                matches!(rule, R::PublicKey | R::Switch | R::Deletion | R::Edit) || rule.is_about_import()
            }
            Self::PendingDeletion | Self::PendingReplicaDeletion => rule == R::ImportDeletion,
            Self::PendingImport => {
                matches!(rule, R::Deletion | R::Edit | R::Rotation) || rule.is_about_import()
            }
            Self::Unavailable => !matches!(rule, R::Cryptographic | R::PublicKey),
            Self::Creating => matches!(rule, R::Deletion | R::Edit),
            Self::Updating => !matches!(
                rule,
                R::Switch | R::Deletion | R::Regions | R::ImportParameters | R::ImportDeletion
            ),
        };
        let what = match self {
            _ if is_allowed => return Ok(()),
            Self::Disabled => return Err(errors::disabled(format!("{arn} is disabled."))),
            Self::PendingDeletion | Self::PendingReplicaDeletion => "pending deletion",
            Self::PendingImport => "pending import",
            Self::Unavailable => "unavailable",
            Self::Creating => "creating",
            Self::Updating => "updating",
            Self::Enabled => "enabled",
        };
        Err(errors::invalid_state(format!("{arn} is {what}.")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The table's rows about imported key material. AWS's has no entry for `Unavailable`, which no such key
    /// can be.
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
