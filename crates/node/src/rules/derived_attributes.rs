//! The protection that a derived key takes from its base keys, for each mechanism (PKCS#11 3.2 chapter 6; docs/reference/attacks.md, A13 and
//! A14).

use strongroom_model::{Algorithm, AttributeType as A, Attributes, Error, Result, ReturnCode};

/// How a derived key gets the attributes in [`GUARDS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AttributeInheritance {
    /// From the template and the usual defaults, because nobody can compute the base key from the derived one.
    Independent,
    /// From the template, else from the base key (NIST SP 800-108).
    DefaultFromBase,
    /// With at least the protection of each base key, because the derived key reveals something about them. A template that asks for
    /// less of these attributes is refused; in others the protection wins over the template.
    AtLeastBase(&'static [A]),
    /// The same as the base key (keys of a TLS connection).
    SameAsBase,
}

/// All attributes in [`GUARDS`].
const ALL_GUARDS: &[A] = &[A::SENSITIVE, A::EXTRACTABLE, A::WRAP_WITH_TRUSTED];

/// The attributes that protect a key, with the value that protects it.
const GUARDS: [(A, bool); 3] = [(A::SENSITIVE, true), (A::EXTRACTABLE, false), (A::WRAP_WITH_TRUSTED, true)];

/// Returns whether a mechanism can reveal the base key piece by piece, or encrypts with it (docs/reference/attacks.md, A13 and A14). `strict`
/// has no such mechanisms.
pub(crate) fn can_reveal_base_key(algorithm: Algorithm) -> bool {
    // With key sizes of zero, those of TLS return bytes of keys as initialisation vectors.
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

/// Returns whether the derived key contains bytes of the base keys. A user would still have them after a base key is unshared or
/// destroyed.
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

impl AttributeInheritance {
    /// Returns the rule for a mechanism.
    pub(crate) fn for_algorithm(algorithm: Algorithm) -> Self {
        match algorithm {
            // PKCS#11 3.2 section 6.43.
            Algorithm::ExtractBits => Self::AtLeastBase(&[A::SENSITIVE]),
            _ if copies_base_key_bytes(algorithm) => Self::AtLeastBase(&[]),
            Algorithm::TlsKdf | Algorithm::Ike1Extended => Self::AtLeastBase(ALL_GUARDS),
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

    /// Adds the inherited attributes to a template. The first of `bases` is the base key.
    ///
    /// # Errors
    ///
    /// `CKR_TEMPLATE_INCONSISTENT` for a template with other values.
    pub(crate) fn apply(self, bases: &[&Attributes], template: &mut Attributes) -> Result<()> {
        for (attribute, best) in GUARDS {
            let of_base = bases.first().and_then(|base| base.bool(attribute));
            let any_best = bases.iter().any(|base| base.bool(attribute) == Some(best));
            let (inherited, refuses) = match self {
                Self::Independent => (None, false),
                Self::DefaultFromBase => (of_base.filter(|_| !template.contains(attribute)), false),
                Self::AtLeastBase(refused) => (any_best.then_some(best), refused.contains(&attribute)),
                Self::SameAsBase => (of_base, true),
            };
            let Some(inherited) = inherited else { continue };
            match template.bool(attribute) {
                Some(given) if refuses && given != inherited => {
                    return Err(Error::new(
                        ReturnCode::TEMPLATE_INCONSISTENT,
                        format!("{attribute} must be {inherited}, as in the base key"),
                    ));
                }
                _ => {
                    template.set(attribute, inherited);
                }
            }
        }
        Ok(())
    }

    /// Returns `CKA_ALWAYS_SENSITIVE` and `CKA_NEVER_EXTRACTABLE` of a derived key.
    pub(crate) fn history(self, bases: &[&Attributes], sensitive: bool, extractable: bool) -> (bool, bool) {
        let had = |history| {
            let mut bases = bases.iter().map(|base: &&Attributes| base.bool(history) == Some(true));
            if self == Self::DefaultFromBase { bases.any(|had| had) } else { bases.all(|had| had) }
        };
        (sensitive && had(A::ALWAYS_SENSITIVE), !extractable && had(A::NEVER_EXTRACTABLE))
    }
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

    #[test]
    fn a_key_that_reveals_its_base_keys_is_protected_like_them() {
        let (protected, open) = (key(true, false), key(false, true));
        // The attributes for which a template that asks for less is refused.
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
                assert_eq!(inheritance.history(&bases, true, false), (false, false));
            }
            assert_eq!(inheritance.history(&[&protected], true, false), (true, true));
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
        assert_eq!(inheritance.history(&[&key(false, true), &key(true, false)], true, false), (true, true));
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
