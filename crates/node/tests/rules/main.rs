//! Checks that the node follows each cell of the table of rules: each attribute, class, operation, role and profile.

#[path = "../common/mod.rs"]
mod common;
mod kit;

use strongroom_model::{
    AttributeType as A, Attributes, CloudHsmOptions, Handle, HsmType, Mode, ObjectClass, Profile,
    ProfileSettings, Quirk, Quirks, ReturnCode, Shape, Value, ck,
};
use strongroom_node::rules::{
    Fallback, Mutability, Origin, Supply, cell, conflicts, copy_mutability, exists, is_readable, mutability,
};
use strongroom_wire::{AttributeResult, Request};

use common::Client;
use kit::{Kit, Way, ways};

/// The profiles, and the variants of `cloudhsm`. The last variant supports all classes.
fn regimes() -> Vec<ProfileSettings> {
    let cloudhsm =
        |hsm, mode, quirks| ProfileSettings::new(Profile::CloudHsm, CloudHsmOptions { hsm, mode, quirks });
    let stores = Quirks::default().with(Quirk::CertificateStorage, true);
    let lax = Quirks::default().with(Quirk::VendorTemplates, false);
    vec![
        ProfileSettings::of(Profile::Standard),
        ProfileSettings::of(Profile::Strict),
        ProfileSettings::of(Profile::CloudHsm),
        cloudhsm(HsmType::Hsm1, Mode::NonFips, stores),
        cloudhsm(HsmType::Hsm2m, Mode::Fips, lax),
    ]
}

/// Values to try: all of a boolean, one of anything else.
fn values(attribute: A) -> Vec<Value> {
    match attribute.shape().expect("a known attribute") {
        Shape::Bool => vec![Value::Bool(false), Value::Bool(true)],
        Shape::Ulong => vec![Value::Ulong(0)],
        Shape::Bytes => vec![Value::from(&b"x"[..])],
        Shape::Date => vec![Value::from(&b"20260101"[..])],
        Shape::Mechanisms => vec![Value::Mechanisms(vec![ck::CKM_AES_GCM])],
        Shape::Template => vec![Value::Template(Attributes::new().with(A::LABEL, &b"x"[..]))],
    }
}

/// Attributes whose value makes or describes the object. Other tests check wrong values of these.
fn describes(attribute: A) -> bool {
    use A as T;
    attribute.is_key_material()
        || [
            T::CLASS,
            T::KEY_TYPE,
            T::CERTIFICATE_TYPE,
            T::SUBJECT,
            T::OWNER,
            T::AC_ISSUER,
            T::ATTR_TYPES,
            T::EC_PARAMS,
            T::EC_POINT,
            T::VALUE_LEN,
            T::VALUE_BITS,
            T::CHECK_VALUE,
            T::PUBLIC_KEY_INFO,
            T::PRIME,
            T::BASE,
            T::SUBPRIME,
            T::MODULUS,
            T::PUBLIC_EXPONENT,
            T::ISSUER,
            T::SERIAL_NUMBER,
            T::URL,
        ]
        .contains(&attribute)
}

/// The code for an attribute that an object doesn't have.
fn foreign(profile_settings: ProfileSettings) -> ReturnCode {
    if profile_settings.has_vendor_codes() {
        ReturnCode::ATTRIBUTE_TYPE_INVALID
    } else {
        ReturnCode::TEMPLATE_INCONSISTENT
    }
}

/// The possible return codes for a template with one more attribute.
fn expected(
    profile_settings: ProfileSettings,
    way: &Way,
    attribute: A,
    value: &Value,
    template: &Attributes,
) -> Vec<ReturnCode> {
    let is_ignored =
        matches!((way.class, attribute, value), (ObjectClass::PublicKey, A::EXTRACTABLE, Value::Bool(true)));
    if is_ignored && profile_settings.has(Quirk::ExtraAttributes) {
        return vec![ReturnCode::OK];
    }

    let Some(cell) = cell(profile_settings, attribute, way.class, way.key, way.origin) else {
        return vec![foreign(profile_settings)];
    };
    match cell.supply {
        Supply::Unsupported => return vec![foreign(profile_settings)],
        Supply::Never => return vec![ReturnCode::ATTRIBUTE_READ_ONLY],
        Supply::Default => {
            let default = matches!(
                (cell.fallback, value),
                (Fallback::True, Value::Bool(true)) | (Fallback::False, Value::Bool(false))
            );
            return vec![if default { ReturnCode::OK } else { ReturnCode::ATTRIBUTE_VALUE_INVALID }];
        }
        Supply::Same | Supply::Must | Supply::May => {}
    }
    // Wrong lengths have their own codes.
    if cell.supply == Supply::Same || describes(attribute) {
        let mut codes = vec![
            ReturnCode::OK,
            ReturnCode::ATTRIBUTE_VALUE_INVALID,
            ReturnCode::TEMPLATE_INCONSISTENT,
            ReturnCode::DOMAIN_PARAMS_INVALID,
            ReturnCode::CURVE_NOT_SUPPORTED,
            ReturnCode::KEY_SIZE_RANGE,
            ReturnCode::WRAPPED_KEY_INVALID,
            ReturnCode::WRAPPED_KEY_LEN_RANGE,
        ];
        // The template is then one for a data object or an RSA key.
        if profile_settings.has_vendor_codes() && matches!(attribute, A::CLASS | A::KEY_TYPE) {
            codes.extend([ReturnCode::TEMPLATE_INCOMPLETE, ReturnCode::ATTRIBUTE_TYPE_INVALID]);
        }
        return codes;
    }
    if attribute == A::TRUSTED && *value == Value::Bool(true) {
        return vec![ReturnCode::ATTRIBUTE_READ_ONLY];
    }
    let says = |name, wanted| template.bool(name) == Some(wanted);
    let strict = profile_settings.profile == Profile::Strict;
    let conflicts = conflicts().any(|(one, other)| says(one, true) && says(other, true))
        || (says(A::WRAP, true) && says(A::SENSITIVE, false))
        || (way.origin == Origin::Unwrap && says(A::SENSITIVE, false));
    let unauthenticated = says(A::ALWAYS_AUTHENTICATE, true) && says(A::PRIVATE, false);
    vec![if (strict && conflicts) || unauthenticated {
        ReturnCode::TEMPLATE_INCONSISTENT
    } else {
        ReturnCode::OK
    }]
}

/// Checks the return code and the resulting value for each attribute in each template of a crypto user.
#[test]
fn templates_hold_what_the_table_says() {
    let (mut cells, mut wrong) = (0, Vec::new());
    for profile_settings in regimes() {
        let mut kit = Kit::new(profile_settings);
        for way in ways() {
            if kit.request(&way, way.base.clone()).is_none() {
                continue;
            }
            let made = kit.make(&way, way.base.clone());
            if !exists(profile_settings, way.class, way.key) {
                let code = match way.class {
                    ObjectClass::Data => ReturnCode::TEMPLATE_INCOMPLETE,
                    ObjectClass::Certificate => ReturnCode::FUNCTION_FAILED,
                    _ => ReturnCode::ATTRIBUTE_VALUE_INVALID,
                };
                assert_eq!(made, Err(code), "{profile_settings:?} {:?}", way.base);
                continue;
            }
            let plain = made.unwrap_or_else(|code| {
                panic!("{profile_settings:?} {:?} {:?}: {code}", way.origin, way.base)
            });
            for &attribute in A::ALL {
                check_default(&mut kit, profile_settings, &way, plain, attribute);
                for value in values(attribute) {
                    cells += 1;
                    let mut template = way.base.clone();
                    template.set(attribute, value.clone());
                    let wanted = expected(profile_settings, &way, attribute, &value, &template);
                    let made = kit.make(&way, template);
                    let found = made.err().unwrap_or(ReturnCode::OK);
                    let place = format!(
                        "{:?} {:?} of a {:?} {:?}: {attribute} {value:?}",
                        profile_settings.profile, way.origin, way.class, way.key
                    );
                    if !wanted.contains(&found) {
                        wrong.push(format!("{place}: {found}, not {wanted:?}"));
                    }
                    if let Ok(object) = made {
                        if let Some(answer) =
                            wrong_answer(&mut kit, profile_settings, &way, object, attribute, &value)
                        {
                            wrong.push(format!("{place}: it says {answer:?}"));
                        }
                        let _ = kit.app.ask(Request::Destroy { handle: object });
                    }
                }
            }
            check_required(&mut kit, profile_settings, &way, &mut wrong);
        }
    }
    assert!(wrong.is_empty(), "{} of {cells} cells:\n{}", wrong.len(), wrong.join("\n"));
    assert!(cells > 5_000, "{cells}");
}

/// Reads an attribute that an object's template has set to `value`, and returns the result if it's wrong.
fn wrong_answer(
    kit: &mut Kit,
    profile_settings: ProfileSettings,
    way: &Way,
    object: Handle,
    attribute: A,
    value: &Value,
) -> Option<AttributeResult> {
    let told = is_readable(profile_settings, attribute, way.class, way.key);
    let answer = kit.app.attribute(object, attribute);
    let empty = attribute == A::CHECK_VALUE || attribute.is_key_material();
    let right = match told {
        true => empty || answer == AttributeResult::Value(value.clone()),
        false => answer == AttributeResult::Invalid,
    };
    if right { None } else { Some(answer) }
}

/// Removes each attribute from a valid template, and adds a line to `wrong` if a required one isn't reported.
fn check_required(kit: &mut Kit, profile_settings: ProfileSettings, way: &Way, wrong: &mut Vec<String>) {
    for (attribute, _) in way.base.iter() {
        let mut template = way.base.clone();
        template.remove(attribute);
        let must = cell(profile_settings, attribute, way.class, way.key, way.origin)
            .is_some_and(|cell| cell.supply == Supply::Must);
        let code = kit.make(way, template).err().unwrap_or(ReturnCode::OK);
        let place = format!("{profile_settings:?} {:?} {:?} without {attribute}", way.origin, way.class);
        // The mechanism implies the type of the derived key unless the table requires it in the template.
        if must && code != ReturnCode::TEMPLATE_INCOMPLETE {
            wrong.push(format!("{place}: {code}"));
        }
    }
}

fn check_default(kit: &mut Kit, profile_settings: ProfileSettings, way: &Way, object: Handle, attribute: A) {
    let answer = kit.app.attribute(object, attribute);
    let place = format!(
        "{profile_settings:?} {:?} {:?} {:?}: {attribute} is {answer:?}",
        way.origin, way.class, way.key
    );
    if !is_readable(profile_settings, attribute, way.class, way.key) {
        assert_eq!(answer, AttributeResult::Invalid, "{place}");
        return;
    }
    if (way.class, attribute) == (ObjectClass::PrivateKey, A::EC_POINT) {
        assert!(profile_settings.has(Quirk::ExtraAttributes), "{place}");
        assert!(matches!(answer, AttributeResult::Value(Value::Bytes(_))), "{place}");
        return;
    }
    let Some(cell) = cell(profile_settings, attribute, way.class, way.key, way.origin) else {
        // CloudHSM's public keys have flags that the standard gives only to others.
        assert!(profile_settings.has(Quirk::VendorTemplates), "{place}");
        assert_eq!(answer, AttributeResult::Value(Value::Bool(false)), "{place}");
        return;
    };
    let wanted = match cell.fallback {
        Fallback::True => Value::Bool(true),
        Fallback::False => Value::Bool(false),
        Fallback::Zero => Value::Ulong(0),
        Fallback::Absent | Fallback::IfSupported | Fallback::Empty => return,
    };
    assert!(way.base.contains(attribute) || answer == AttributeResult::Value(wanted), "{place}");
}

/// Each attribute of existing objects, changed and copied by their owner, and changed by an officer.
#[test]
fn attributes_change_as_the_table_says() {
    for profile_settings in regimes() {
        let mut kit = Kit::new(profile_settings);
        let mut officer = kit.world.officer(2);
        for way in
            ways().iter().filter(|way| way.origin == Origin::Create || way.class == ObjectClass::PublicKey)
        {
            if !exists(profile_settings, way.class, way.key) {
                continue;
            }
            for &attribute in A::ALL {
                for value in values(attribute) {
                    check_change(&mut kit, &mut officer, profile_settings, way, attribute, &value);
                }
            }
        }
    }
}

/// Sets one attribute of a new object in a copy, as an officer, and as the object's owner.
fn check_change(
    kit: &mut Kit,
    officer: &mut Client,
    profile_settings: ProfileSettings,
    way: &Way,
    attribute: A,
    value: &Value,
) {
    let template = Attributes::new().with(attribute, value.clone());
    let place = format!("{profile_settings:?}\n{:?} {:?}: {attribute} {value:?}", way.class, way.key);
    let on_copy = copy_mutability(profile_settings, attribute, way.class, way.key);
    let on_set = mutability(profile_settings, attribute, way.class, way.key);

    let object = kit.make(way, way.base.clone()).expect("an object");
    let before = kit.app.attribute(object, attribute);
    let same = before == AttributeResult::Value(value.clone());
    // These attributes exist but aren't shown.
    let hidden = before == AttributeResult::Invalid && on_copy.is_some();

    let copied = kit.app.code(Request::Copy { handle: object, template: template.clone() });
    if way.class == ObjectClass::Certificate && profile_settings.has(Quirk::VendorTemplates) {
        assert_eq!(copied, ReturnCode::ACTION_PROHIBITED, "copy, {place}");
    } else {
        let place = format!("copy, {place}");
        check_move(profile_settings, on_copy, attribute, value, same, hidden, false, copied, &place);
    }

    if way.class != ObjectClass::Data {
        let token = way.base.clone().with(A::TOKEN, true);
        let shared = kit.make(way, token).expect("a token object");
        let same = kit.app.attribute(shared, attribute) == AttributeResult::Value(value.clone());
        let moved = officer.code(Request::SetAttributes { handle: shared, template: template.clone() });
        let place = format!("officer, {place}");
        check_move(profile_settings, on_set, attribute, value, same, hidden, true, moved, &place);
        kit.app.ask(Request::Destroy { handle: shared }).ok();
    }

    let moved = kit.app.code(Request::SetAttributes { handle: object, template });
    check_move(profile_settings, on_set, attribute, value, same, hidden, false, moved, &place);
    kit.app.ask(Request::Destroy { handle: object }).ok();
}

#[allow(clippy::too_many_arguments, reason = "all that a change depends on")]
fn check_move(
    profile_settings: ProfileSettings,
    mutability: Option<Mutability>,
    attribute: A,
    value: &Value,
    same: bool,
    hidden: bool,
    officer: bool,
    found: ReturnCode,
    place: &str,
) {
    let strict = profile_settings.profile == Profile::Strict;
    let wanted = match mutability {
        None => vec![foreign(profile_settings)],
        Some(_) if same => vec![ReturnCode::OK],
        Some(Mutability::Officer) if officer => vec![ReturnCode::OK],
        // `attributes.rs` has the exact codes.
        Some(Mutability::Fixed) if matches!(attribute, A::CHECK_VALUE | A::PUBLIC_KEY_INFO) => {
            vec![ReturnCode::ATTRIBUTE_READ_ONLY, ReturnCode::ATTRIBUTE_VALUE_INVALID]
        }
        Some(Mutability::Fixed | Mutability::Officer) => vec![ReturnCode::ATTRIBUTE_READ_ONLY],
        Some(_) if officer => vec![ReturnCode::ATTRIBUTE_READ_ONLY],
        Some(Mutability::Up) if *value == Value::Bool(false) => vec![ReturnCode::ATTRIBUTE_READ_ONLY],
        // Usages that conflict with the object's other usages.
        Some(Mutability::Down) if *value == Value::Bool(true) && strict => {
            vec![ReturnCode::ATTRIBUTE_READ_ONLY, ReturnCode::ATTRIBUTE_VALUE_INVALID]
        }
        Some(Mutability::Down) if *value == Value::Bool(true) => vec![ReturnCode::ATTRIBUTE_READ_ONLY],
        Some(Mutability::Free | Mutability::Up | Mutability::Down) => vec![ReturnCode::OK],
    };
    let stays = hidden && found == ReturnCode::OK;
    assert!(wanted.contains(&found) || stays, "{place}: {found}, not {wanted:?}");
}

/// Without a login, only public objects can be created, and none under `cloudhsm`. Officers create only public ones, under
/// `standard`.
#[test]
fn roles_make_what_the_table_says() {
    for profile_settings in regimes() {
        let mut kit = Kit::new(profile_settings);
        let cloudhsm = profile_settings.profile == Profile::CloudHsm;
        for way in ways().iter().filter(|way| way.origin == Origin::Create) {
            for private in [false, true] {
                let template = way.base.clone().with(A::PRIVATE, private);
                let mut nobody = kit.world.client(7);
                let code = nobody.code(Request::Create { template: template.clone() });
                let allowed = !cloudhsm && !private;
                let wanted = if allowed { ReturnCode::OK } else { ReturnCode::USER_NOT_LOGGED_IN };
                assert_eq!(code, wanted, "{profile_settings:?} nobody {template:?}");
                let mut officer = kit.world.officer(8);
                let allowed = profile_settings.profile == Profile::Standard && !private;
                let code = officer.code(Request::Create { template: template.clone() });
                let wanted = if allowed { ReturnCode::OK } else { ReturnCode::USER_NOT_LOGGED_IN };
                assert_eq!(code, wanted, "{profile_settings:?} officer {template:?}");
            }
        }
        assert!(kit.app.ask(Request::Random { len: 1 }).is_ok());
    }
}
