//! The protection that a derived key inherits from its base keys. The rule depends on the mechanism (PKCS#11
//! 3.2 chapter 6; docs/reference/attacks.md, A13 and A14).

use strongroom_model::{Algorithm, AttributeType as A, Attributes, Error, Result, ReturnCode};

/// The attributes that protect a key, each with its protective value.
const PROTECTIONS: [(A, bool); 3] =
    [(A::SENSITIVE, true), (A::EXTRACTABLE, false), (A::WRAP_WITH_TRUSTED, true)];

/// The attributes of [`PROTECTIONS`], without their values.
const ALL_PROTECTIONS: &[A] = &[A::SENSITIVE, A::EXTRACTABLE, A::WRAP_WITH_TRUSTED];

/// How a derived key gets the attributes in [`PROTECTIONS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AttributeInheritance {
    /// The attributes come from the template and the profile's defaults, because the base key can't be
    /// computed from the derived key.
    Independent,
    /// The attributes come from the template, and default to the base key's values (NIST SP 800-108).
    DefaultFromBase,
    /// The derived key is at least as protected as each base key, because it reveals something about the base
    /// keys.
    ///
    /// A template that weakens one of the listed attributes is rejected. For the other attributes, the
    /// protective value silently overrides the template.
    AtLeastBase(&'static [A]),
    /// The attributes must equal those of the base key. This applies to the keys of a TLS connection.
    SameAsBase,
}

/// Whether a key has been protected for its whole life.
pub(crate) struct ProtectionHistory {
    /// The value of `CKA_ALWAYS_SENSITIVE`.
    pub(crate) always_sensitive: bool,
    /// The value of `CKA_NEVER_EXTRACTABLE`.
    pub(crate) never_extractable: bool,
}

impl AttributeInheritance {
    /// Returns the rule for a derivation algorithm.
    pub(crate) fn for_algorithm(algorithm: Algorithm) -> Self {
        match algorithm {
            // PKCS#11 3.2 section 6.43 has the rules for the mechanisms that copy bytes of the base key.
            Algorithm::ExtractBits => Self::AtLeastBase(&[A::SENSITIVE]),
            _ if copies_base_key_bytes(algorithm) => Self::AtLeastBase(&[]),
            Algorithm::TlsKdf | Algorithm::Ike1Extended => Self::AtLeastBase(ALL_PROTECTIONS),
            Algorithm::KbkdfCounter | Algorithm::KbkdfFeedback | Algorithm::KbkdfDoublePipeline => {
                Self::DefaultFromBase
            }
            Algorithm::Ssl3KeyAndMac
            | Algorithm::TlsKeyAndMac
            | Algorithm::Tls12KeyAndMac
            | Algorithm::Tls12KeySafe => Self::SameAsBase,
            _ => Self::Independent,
        }
    }

    /// Adds the inherited attributes to a template. `bases` starts with the base key, followed by the keys
    /// that the mechanism's parameters name.
    ///
    /// # Errors
    ///
    /// `CKR_TEMPLATE_INCONSISTENT` if the template contradicts an inherited value, and the rule rejects such
    /// templates.
    pub(crate) fn apply(self, bases: &[&Attributes], template: &mut Attributes) -> Result<()> {
        for (attribute, protective) in PROTECTIONS {
            let base_value = bases.first().and_then(|base| base.bool(attribute));
            let any_base_is_protected = bases.iter().any(|base| base.bool(attribute) == Some(protective));

            let (inherited, rejects_conflict) = match self {
                Self::DefaultFromBase if !template.contains(attribute) => (base_value, false),
                Self::AtLeastBase(enforced) if any_base_is_protected => {
                    (Some(protective), enforced.contains(&attribute))
                }
                Self::SameAsBase => (base_value, true),
                Self::Independent | Self::DefaultFromBase | Self::AtLeastBase(_) => continue,
            };
            let Some(inherited) = inherited else { continue };

            if rejects_conflict && template.bool(attribute).is_some_and(|requested| requested != inherited) {
                return Err(Error::new(
                    ReturnCode::TEMPLATE_INCONSISTENT,
                    format!("{attribute} must be {inherited}, as in the base key"),
                ));
            }
            template.set(attribute, inherited);
        }
        Ok(())
    }

    /// Returns the history of the key with the attributes `derived`. The key inherits a flag from its base
    /// keys only if it has the corresponding protection itself.
    pub(crate) fn history(self, bases: &[&Attributes], derived: &Attributes) -> ProtectionHistory {
        let is_sensitive = derived.bool(A::SENSITIVE) == Some(true);
        let is_extractable = derived.bool(A::EXTRACTABLE) == Some(true);
        ProtectionHistory {
            always_sensitive: is_sensitive && self.inherits_flag(bases, A::ALWAYS_SENSITIVE),
            never_extractable: !is_extractable && self.inherits_flag(bases, A::NEVER_EXTRACTABLE),
        }
    }

    /// Returns whether enough base keys have a flag to pass it on. One base key is enough for the KDFs of
    /// NIST SP 800-108. For the other mechanisms, all base keys must have the flag.
    fn inherits_flag(self, bases: &[&Attributes], flag: A) -> bool {
        if self == Self::DefaultFromBase {
            bases.iter().any(|base| base.bool(flag) == Some(true))
        } else {
            bases.iter().all(|base| base.bool(flag) == Some(true))
        }
    }
}

/// Returns whether a derivation can reveal the base key piece by piece, or encrypts with the base key
/// (docs/reference/attacks.md, A13 and A14). The `strict` profile has no such mechanisms.
pub(crate) fn can_reveal_base_key(algorithm: Algorithm) -> bool {
    // The TLS mechanisms are listed because a caller can request keys of size zero, and then receives the key
    // bytes as initialization vectors.
    copies_base_key_bytes(algorithm)
        || matches!(
            algorithm,
            Algorithm::EncryptData
                | Algorithm::Ssl3KeyAndMac
                | Algorithm::TlsKeyAndMac
                | Algorithm::Tls12KeyAndMac
                | Algorithm::TlsPrf
        )
}

/// Returns whether the derived key contains bytes of the base keys. A user would still have those bytes after
/// a base key is unshared or destroyed, so only the owner of the base keys may use such a mechanism.
pub(crate) fn copies_base_key_bytes(algorithm: Algorithm) -> bool {
    matches!(
        algorithm,
        Algorithm::ConcatenateKey
            | Algorithm::ConcatenateData
            | Algorithm::ConcatenateToData
            | Algorithm::XorData
            | Algorithm::ExtractBits
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(sensitive: bool, extractable: bool) -> Attributes {
        Attributes::new()
            .with(A::SENSITIVE, sensitive)
            .with(A::EXTRACTABLE, extractable)
            .with(A::ALWAYS_SENSITIVE, sensitive)
            .with(A::NEVER_EXTRACTABLE, !extractable)
    }

    /// Returns the two flags of a derived key that is sensitive and not extractable.
    fn history(inheritance: AttributeInheritance, bases: &[&Attributes]) -> (bool, bool) {
        let history = inheritance.history(bases, &key(true, false));
        (history.always_sensitive, history.never_extractable)
    }

    #[test]
    fn a_key_that_reveals_its_base_keys_is_protected_like_them() {
        let (protected, open) = (key(true, false), key(false, true));
        // `refused` lists the attributes for which a template with weaker protection is rejected.
        for (algorithm, refused) in [
            (Algorithm::ConcatenateKey, &[][..]),
            (Algorithm::XorData, &[]),
            (Algorithm::ExtractBits, &[A::SENSITIVE]),
            (Algorithm::TlsKdf, &[A::SENSITIVE, A::EXTRACTABLE]),
        ] {
            let inheritance = AttributeInheritance::for_algorithm(algorithm);
            // One protected key among several is enough.
            for bases in [[&protected, &open], [&open, &protected]] {
                let mut template = Attributes::new();
                inheritance.apply(&bases, &mut template).unwrap();
                assert_eq!(template.bool(A::SENSITIVE), Some(true));
                assert_eq!(template.bool(A::EXTRACTABLE), Some(false));
                for (attribute, weaker) in [(A::SENSITIVE, false), (A::EXTRACTABLE, true)] {
                    let mut template = Attributes::new().with(attribute, weaker);
                    let applied = inheritance.apply(&bases, &mut template).map_err(|error| error.code);
                    if refused.contains(&attribute) {
                        assert_eq!(
                            applied,
                            Err(ReturnCode::TEMPLATE_INCONSISTENT),
                            "{algorithm:?} {attribute}"
                        );
                    } else {
                        assert_eq!(template.bool(attribute), Some(!weaker), "{algorithm:?} {attribute}");
                    }
                }
                assert_eq!(history(inheritance, &bases), (false, false));
            }
            assert_eq!(history(inheritance, &[&protected]), (true, true));
            let mut template = Attributes::new();
            inheritance.apply(&[&open], &mut template).unwrap();
            assert!(template.is_empty());
        }
    }

    #[test]
    fn keys_of_a_connection_are_protected_like_their_secret() {
        let mut template = Attributes::new();
        AttributeInheritance::SameAsBase.apply(&[&key(false, true)], &mut template).unwrap();
        assert_eq!((template.bool(A::SENSITIVE), template.bool(A::EXTRACTABLE)), (Some(false), Some(true)));
        let mut better = Attributes::new().with(A::SENSITIVE, true);
        assert!(AttributeInheritance::SameAsBase.apply(&[&key(false, true)], &mut better).is_err());
    }

    #[test]
    fn sp800_108_takes_defaults_from_the_base_key() {
        let inheritance = AttributeInheritance::for_algorithm(Algorithm::KbkdfCounter);
        let mut template = Attributes::new().with(A::SENSITIVE, false);
        inheritance.apply(&[&key(true, true)], &mut template).unwrap();
        assert_eq!((template.bool(A::SENSITIVE), template.bool(A::EXTRACTABLE)), (Some(false), Some(true)));
        assert_eq!(history(inheritance, &[&key(false, true), &key(true, false)]), (true, true));
    }

    /// docs/reference/attacks.md, A13 and A14.
    #[test]
    fn strict_has_no_derivation_that_reveals_the_base_key() {
        use strongroom_model::{MECHANISMS, Profile, ProfileSettings};

        let there = |profile, kind| crate::rules::allowed(ProfileSettings::of(profile), kind).is_some();
        let reducing: Vec<_> = MECHANISMS.iter().filter(|spec| can_reveal_base_key(spec.algorithm)).collect();
        assert!(reducing.len() >= 13, "{}", reducing.len());
        for spec in reducing {
            assert!(there(Profile::Standard, spec.kind), "{}", spec.name);
            assert!(!there(Profile::Strict, spec.kind), "{}", spec.name);
            assert!(!there(Profile::CloudHsm, spec.kind), "{}", spec.name);
        }
    }
}
