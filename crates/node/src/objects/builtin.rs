//! Built-in objects, which describe the token (PKCS#11 3.2 sections 4.3, 4.13 to 4.15).
//!
//! The token has a profile object for each OASIS profile that it meets, a mechanism object for each
//! mechanism, and a clock. It has no validation objects, because Strongroom has no certification such as FIPS
//! 140.
//!
//! A search finds built-in objects only if its template names their class, so that applications for older
//! versions of PKCS#11 don't see them. AWS CloudHSM has no built-in objects.

use strongroom_model::ck::{
    CKH_CLOCK, CKP_AUTHENTICATION_TOKEN, CKP_BASELINE_PROVIDER, CKP_EXTENDED_PROVIDER,
    CKP_PUBLIC_CERTIFICATES_TOKEN,
};
use strongroom_model::{
    AttributeType as A, Attributes, DateTime, Handle, ObjectClass, Profile, ProfileSettings,
};

use crate::rules::all_allowed;

/// The IDs and names of the OASIS profiles that the token meets (PKCS #11 Profiles 3.1, section 2). They are
/// unrelated to Strongroom's own [`Profile`]s.
const OASIS_PROFILES: [(u64, &str); 4] = [
    (CKP_BASELINE_PROVIDER, "Baseline Provider"),
    (CKP_EXTENDED_PROVIDER, "Extended Provider"),
    (CKP_AUTHENTICATION_TOKEN, "Authentication Token"),
    (CKP_PUBLIC_CERTIFICATES_TOKEN, "Public Certificates Token"),
];

/// The bit position of an object's class within its handle. The lower bits number the objects of that class.
const CLASS_SHIFT: u32 = 40;

/// Returns all built-in objects, sorted by handle. `now` is in seconds since 1970.
pub(crate) fn objects(profile_settings: ProfileSettings, now: u64) -> Vec<(Handle, Attributes)> {
    if profile_settings.profile == Profile::CloudHsm {
        return Vec::new();
    }

    let clock =
        Attributes::new().with(A::HW_FEATURE_TYPE, CKH_CLOCK).with(A::VALUE, clock_value(now).as_bytes());
    let mut objects = vec![built_in_object(ObjectClass::HwFeature, CKH_CLOCK, "Clock", clock)];

    for allowed in all_allowed(profile_settings) {
        let mechanism = allowed.spec.kind.0;
        let attributes = Attributes::new().with(A::MECHANISM_TYPE, mechanism);
        objects.push(built_in_object(ObjectClass::Mechanism, mechanism, allowed.spec.name, attributes));
    }
    for (id, name) in OASIS_PROFILES {
        let attributes = Attributes::new().with(A::PROFILE_ID, id);
        objects.push(built_in_object(ObjectClass::Profile, id, name, attributes));
    }

    objects.sort_unstable_by_key(|(handle, _)| *handle);
    objects
}

/// Returns the handle of a built-in object, and adds the attributes that all built-in objects have. `number`
/// must be unique within the class.
fn built_in_object(
    class: ObjectClass,
    number: u64,
    label: &str,
    attributes: Attributes,
) -> (Handle, Attributes) {
    let handle = Handle(Handle::FIRST_BUILT_IN | (class.to_ck() << CLASS_SHIFT) | number);
    let attributes = attributes
        .with(A::CLASS, class.to_ck())
        .with(A::TOKEN, true)
        .with(A::PRIVATE, false)
        .with(A::MODIFIABLE, false)
        .with(A::COPYABLE, false)
        .with(A::DESTROYABLE, false)
        .with(A::LABEL, label.as_bytes())
        .with(A::UNIQUE_ID, format!("{:032x}", handle.0).as_bytes());
    (handle, attributes)
}

/// Formats a time as `YYYYMMDDhhmmss00` in UTC, which PKCS#11 prescribes for the value of a clock object.
fn clock_value(seconds: u64) -> String {
    let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix(seconds);
    format!("{year:04}{month:02}{day:02}{hour:02}{minute:02}{second:02}00")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_is_right() {
        assert_eq!(clock_value(0), "1970010100000000");
        assert_eq!(clock_value(951_782_399), "2000022823595900");
        assert_eq!(clock_value(951_782_400), "2000022900000000");
        assert_eq!(clock_value(1_735_689_599), "2024123123595900");
        assert_eq!(clock_value(u64::MAX), "9999123123595900");
    }

    #[test]
    fn handles_are_one_of_a_kind_and_below_those_of_sessions() {
        let all = objects(ProfileSettings::of(Profile::Standard), 0);
        assert!(all.is_sorted_by(|one, other| one.0 < other.0));
        assert!(
            all.iter().all(|(handle, _)| (Handle::FIRST_BUILT_IN..Handle::MAX_TOKEN).contains(&handle.0))
        );
        assert!(objects(ProfileSettings::of(Profile::CloudHsm), 0).is_empty());
    }
}
