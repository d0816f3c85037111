//! Built-in objects, which describe the token (PKCS#11 3.2 sections 4.3, 4.13 to 4.15).
//!
//! There's a profile object for each OASIS profile that the token meets, a mechanism object for each mechanism, and a clock. There
//! are no validation objects, because Strongroom has no validation. Only searches that name their class find them, so that
//! applications for older versions of PKCS#11 don't see them. AWS CloudHSM has none.

use strongroom_model::ck::{
    CKH_CLOCK, CKP_AUTHENTICATION_TOKEN, CKP_BASELINE_PROVIDER, CKP_EXTENDED_PROVIDER,
    CKP_PUBLIC_CERTIFICATES_TOKEN,
};
use strongroom_model::{
    AttributeType as A, Attributes, DateTime, Handle, ObjectClass, Profile, ProfileSettings,
};

use crate::rules::all_allowed;

/// The OASIS profiles that a token meets under `standard` and `strict` (PKCS #11 Profiles 3.1, section 2).
const PROFILES: [(u64, &str); 4] = [
    (CKP_BASELINE_PROVIDER, "Baseline Provider"),
    (CKP_EXTENDED_PROVIDER, "Extended Provider"),
    (CKP_AUTHENTICATION_TOKEN, "Authentication Token"),
    (CKP_PUBLIC_CERTIFICATES_TOKEN, "Public Certificates Token"),
];

/// Returns all built-in objects by ascending handle. `now` is in seconds since 1970.
pub(crate) fn objects(profile_settings: ProfileSettings, now: u64) -> Vec<(Handle, Attributes)> {
    if profile_settings.profile == Profile::CloudHsm {
        return Vec::new();
    }
    let clock = (
        CKH_CLOCK,
        "Clock",
        Attributes::new().with(A::HW_FEATURE_TYPE, CKH_CLOCK).with(A::VALUE, date(now).as_bytes()),
    );
    let mut all = vec![built(ObjectClass::HwFeature, clock)];
    all.extend(all_allowed(profile_settings).map(|allowed| {
        let kind = allowed.spec.kind.0;
        let attributes = Attributes::new().with(A::MECHANISM_TYPE, kind);
        built(ObjectClass::Mechanism, (kind, allowed.spec.name, attributes))
    }));
    all.extend(PROFILES.map(|(id, name)| {
        let attributes = Attributes::new().with(A::PROFILE_ID, id);
        built(ObjectClass::Profile, (id, name, attributes))
    }));
    all.sort_unstable_by_key(|(handle, _)| *handle);
    all
}

fn built(class: ObjectClass, (number, name, attributes): (u64, &str, Attributes)) -> (Handle, Attributes) {
    let handle = Handle(Handle::FIRST_BUILT_IN | class.to_ck() << 40 | number);
    let attributes = attributes
        .with(A::CLASS, class.to_ck())
        .with(A::TOKEN, true)
        .with(A::PRIVATE, false)
        .with(A::MODIFIABLE, false)
        .with(A::COPYABLE, false)
        .with(A::DESTROYABLE, false)
        .with(A::LABEL, name.as_bytes())
        .with(A::UNIQUE_ID, format!("{:032x}", handle.0).as_bytes());
    (handle, attributes)
}

/// Formats a time as `YYYYMMDDhhmmss00`, in UTC: the form that the standard gives the value of a clock object.
fn date(seconds: u64) -> String {
    let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix(seconds);
    format!("{year:04}{month:02}{day:02}{hour:02}{minute:02}{second:02}00")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_is_right() {
        assert_eq!(date(0), "1970010100000000");
        assert_eq!(date(951_782_399), "2000022823595900");
        assert_eq!(date(951_782_400), "2000022900000000");
        assert_eq!(date(1_735_689_599), "2024123123595900");
        assert_eq!(date(u64::MAX), "9999123123595900");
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
