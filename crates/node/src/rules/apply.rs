//! Applies the attribute rules to templates that create, change or copy an object.

use strongroom_model::{
    AttributeType as A, Attributes, Error, KeyType, ObjectClass, Profile, ProfileSettings, Quirk, Result,
    ReturnCode, Role, Value,
};

use super::cell::{
    Cell, cell, cells, copy_mutability, exists, has_private_point, is_default, mutability,
    quirk_forcing_default,
};
use super::table::{Fallback, Mutability, Supply};
use super::{certificates, cloudhsm_restrictions, softhsm, strict};
use crate::users::permissions::Permission;

/// The functions that create an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// `C_CreateObject`.
    Create,
    /// `C_GenerateKey` and `C_GenerateKeyPair`.
    Generate,
    /// `C_UnwrapKey`.
    Unwrap,
    /// `C_DeriveKey`.
    Derive,
}

impl Origin {
    /// All origins.
    pub const ALL: [Self; 4] = [Self::Create, Self::Generate, Self::Unwrap, Self::Derive];
}

/// The kind of object, the caller's role and the profile that the rules depend on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Subject {
    pub(crate) class: ObjectClass,
    pub(crate) key: Option<KeyType>,
    pub(crate) profile_settings: ProfileSettings,
    pub(crate) role: Option<Role>,
    /// Whether the rules in `softhsm.rs` apply.
    pub(crate) is_softhsm: bool,
}

impl Subject {
    /// Returns the kind of object for messages, such as "public key of type RSA".
    fn name(self) -> String {
        let class = words(&format!("{:?}", self.class), ' ').to_lowercase();
        match self.key {
            None if self.class == ObjectClass::Certificate || self.class.is_key() => class,
            None => format!("{class} object"),
            Some(KeyType::Hmac(_)) => format!("{class} for HMAC"),
            Some(KeyType::ChaCha20) => format!("{class} of type CHACHA20"),
            Some(key) => format!("{class} of type {}", words(&format!("{key:?}"), '_').to_uppercase()),
        }
    }

    /// Returns whether the caller has a permission.
    const fn may(self, permission: Permission) -> bool {
        permission.is_granted(self.role, self.profile_settings.profile)
    }
}

/// Checks the caller's template for a new object, and adds the defaults. Adds the key material and the computed attributes in
/// `material` unchanged. If the template contains one of them, it must have the same value or be empty.
///
/// # Errors
///
/// `CKR_TEMPLATE_INCOMPLETE`, `CKR_TEMPLATE_INCONSISTENT`, `CKR_ATTRIBUTE_READ_ONLY`, `CKR_ATTRIBUTE_VALUE_INVALID`.
pub(crate) fn build(
    subject: Subject,
    origin: Origin,
    template: &Attributes,
    material: &Attributes,
) -> Result<Attributes> {
    let Subject { profile_settings, class, key, .. } = subject;
    check_template(subject, origin, template)?;
    let unchecked = template.iter().any(|(attribute, value)| is_no_check_value(attribute, value));
    for (attribute, value) in template.iter() {
        let states = cell(profile_settings, attribute, class, key, origin)
            .is_some_and(|cell| cell.supply == Supply::Same);
        let differs = material.get(attribute).is_some_and(|actual| actual != value);
        let is_unchecked = subject.is_softhsm && attribute == A::PUBLIC_KEY_INFO;
        if states && differs && !is_empty(value) && !is_unchecked {
            return Err(invalid(attribute, "doesn't match the rest of the object: leave it out"));
        }
    }
    let unowned = is_unowned_session_object(subject, template);
    let cells = cells(profile_settings, class, key, origin);
    let mut attributes = Attributes::with_capacity(cells.len());
    for (attribute, cell) in cells {
        let stated = material.get(attribute).or_else(|| template.get(attribute));
        let default = || match attribute {
            A::PRIVATE if unowned => Some(Value::Bool(false)),
            _ if subject.is_softhsm => {
                softhsm::default_of(attribute).map(Value::Bool).or_else(|| default_value(cell))
            }
            _ => default_value(cell),
        };
        if let Some(value) = stated.cloned().or_else(default) {
            attributes.set(attribute, in_standard_form(subject, attribute, value));
        }
    }
    cloudhsm_restrictions::replace_check_value(profile_settings, &mut attributes);
    if has_private_point(profile_settings, class, key) {
        cloudhsm_restrictions::add_point(&mut attributes)?;
    }
    if unchecked {
        attributes.set(A::CHECK_VALUE, Value::from(Vec::new()));
    }
    if subject.is_softhsm {
        softhsm::adjust(subject, origin, template, &mut attributes);
    }
    // An empty list restricts nothing, like none.
    if attributes.get(A::ALLOWED_MECHANISMS) == Some(&Value::Mechanisms(Vec::new())) {
        attributes.remove(A::ALLOWED_MECHANISMS);
    }
    if class == ObjectClass::Certificate {
        certificates::prune(&mut attributes);
    }
    check_private(subject, &attributes)?;
    check_always_authenticate(&attributes)?;
    if profile_settings.is_strict() {
        strict::check(origin, &attributes)?;
    }
    Ok(attributes)
}

/// Returns whether an attribute is an empty check value, which means that none is stored (PKCS#11 3.2 section 4.11). The check
/// value of a short secret reveals much of it.
fn is_no_check_value(attribute: A, value: &Value) -> bool {
    attribute == A::CHECK_VALUE && is_empty(value)
}

fn is_empty(value: &Value) -> bool {
    *value == Value::from(Vec::new())
}

/// Returns an attribute's value in the form that the profile has. PKCS#11 3.2 section 6.3 has the points of Edwards and Montgomery
/// curves without an encoding. The other profiles have them in DER, like AWS CloudHSM.
fn in_standard_form(subject: Subject, attribute: A, value: Value) -> Value {
    let bare = subject.profile_settings.profile == Profile::Standard
        && !subject.is_softhsm
        && matches!(subject.key, Some(KeyType::EcEdwards | KeyType::EcMontgomery));
    match value {
        Value::Bytes(point) if bare && attribute == A::EC_POINT => {
            Value::from(strongroom_crypto::bare_point(&point))
        }
        value => value,
    }
}

/// Returns whether the template is for a session object of a client that isn't logged in. Under `standard` such an object is public
/// by default: OpenSSL's providers store each key that a program loads as a session object, before any login.
fn is_unowned_session_object(subject: Subject, template: &Attributes) -> bool {
    subject.profile_settings.profile == Profile::Standard
        && subject.role.is_none()
        && template.bool(A::TOKEN) != Some(true)
}

/// Checks what can be checked of a template without the key material.
///
/// # Errors
///
/// Those of [`build`].
pub(crate) fn check_template(subject: Subject, origin: Origin, template: &Attributes) -> Result<()> {
    let Subject { profile_settings, class, key, .. } = subject;
    for (attribute, value) in template.iter() {
        if cloudhsm_restrictions::is_ignored(profile_settings, class, attribute, value) {
            continue;
        }

        let cell = cell(profile_settings, attribute, class, key, origin)
            .ok_or_else(|| foreign(attribute, subject))?;
        match cell.supply {
            Supply::Must | Supply::May => check_value(subject, attribute, value)?,
            Supply::Same => check_shape(attribute, value)?,
            Supply::Default if is_default(cell, attribute, template) => {}
            Supply::Default => return Err(not_default(subject, origin, attribute, cell)),
            Supply::Never => return Err(read_only(attribute, "is set by the token: leave it out")),
            Supply::Unsupported => return Err(unsupported(attribute, subject)),
        }
    }
    cloudhsm_restrictions::check_label(profile_settings, template)?;
    let missing = cells(profile_settings, class, key, origin)
        .find(|(attribute, cell)| cell.supply == Supply::Must && !template.contains(*attribute));
    match (missing, class) {
        (Some((attribute, _)), _) => Err(Error::new(
            ReturnCode::TEMPLATE_INCOMPLETE,
            format!("{attribute} is missing from the template"),
        )),
        (None, ObjectClass::Certificate) if subject.is_softhsm && softhsm::is_certificate(template) => Ok(()),
        (None, ObjectClass::Certificate) => certificates::check(template),
        (None, ObjectClass::Trust) => certificates::check_trust(template),
        (None, _) => Ok(()),
    }
}

/// Checks that the profile has objects of this kind.
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID`.
pub(crate) fn check_supported(subject: Subject) -> Result<()> {
    let Subject { profile_settings, class, key, .. } = subject;
    if exists(profile_settings, class, key) {
        return cloudhsm_restrictions::check_import(profile_settings, key);
    }
    if class.is_built_in() {
        // PKCS#11 3.2 section 4.1.1.
        let message = format!("objects of class {class:?} are built in and can't be created");
        return Err(Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, message));
    }
    let (quirk, vendor_code) = match class {
        ObjectClass::Certificate => (Quirk::CertificateStorage, ReturnCode::FUNCTION_FAILED),
        ObjectClass::Data => (Quirk::VendorTemplates, ReturnCode::TEMPLATE_INCOMPLETE),
        _ => (Quirk::VendorTemplates, ReturnCode::ATTRIBUTE_VALUE_INVALID),
    };
    let why = if class == ObjectClass::Certificate {
        "certificates need an hsm2m.medium, and the client's option `--enable-certificate-storage`".to_owned()
    } else {
        format!("the profile {} has no {}", profile_settings.profile, subject.name())
    };
    Err(profile_settings.recode(quirk.refusal(ReturnCode::ATTRIBUTE_VALUE_INVALID, why), vendor_code))
}

/// Returns an object's attributes after a change.
///
/// # Errors
///
/// `CKR_ACTION_PROHIBITED` (not modifiable), `CKR_ATTRIBUTE_READ_ONLY`, `CKR_ATTRIBUTE_VALUE_INVALID`,
/// `CKR_TEMPLATE_INCONSISTENT`.
pub(crate) fn change(subject: Subject, old: &Attributes, template: &Attributes) -> Result<Attributes> {
    check_modifiable(old)?;
    let trusted = subject.class == ObjectClass::Certificate && old.bool(A::TRUSTED) == Some(true);
    if trusted && !subject.may(Permission::MarkTrusted) {
        return Err(Error::new(
            ReturnCode::ACTION_PROHIBITED,
            "only an officer can modify a trusted certificate",
        ));
    }
    apply_changes(subject, old, template, |attribute| {
        mutability(subject.profile_settings, attribute, subject.class, subject.key)
    })
}

/// Returns the attributes of a session object that becomes a token object.
///
/// # Errors
///
/// `CKR_ACTION_PROHIBITED` (not modifiable).
pub(crate) fn persist(subject: Subject, old: &Attributes) -> Result<Attributes> {
    check_modifiable(old)?;
    let new = old.clone().with(A::TOKEN, true);
    check_private(subject, &new)?;
    Ok(new)
}

/// Returns the attributes of a copy.
///
/// # Errors
///
/// `CKR_ACTION_PROHIBITED` (not copyable), and those of [`change`].
pub(crate) fn copy(subject: Subject, old: &Attributes, template: &Attributes) -> Result<Attributes> {
    if old.bool(A::COPYABLE) == Some(false) {
        return Err(Error::new(
            ReturnCode::ACTION_PROHIBITED,
            "the object can't be copied, because its CKA_COPYABLE is false",
        ));
    }
    apply_changes(subject, old, template, |attribute| {
        copy_mutability(subject.profile_settings, attribute, subject.class, subject.key)
    })
}

fn check_modifiable(old: &Attributes) -> Result<()> {
    if old.bool(A::MODIFIABLE) == Some(false) {
        return Err(Error::new(
            ReturnCode::ACTION_PROHIBITED,
            "the object can't be changed, because its CKA_MODIFIABLE is false",
        ));
    }
    Ok(())
}

/// Checks that only a crypto user has private objects.
fn check_private(subject: Subject, attributes: &Attributes) -> Result<()> {
    if attributes.bool(A::PRIVATE) == Some(true) && !subject.may(Permission::OwnObjects) {
        return Err(Error::new(
            ReturnCode::USER_NOT_LOGGED_IN,
            "only a crypto user can create private objects: log in as one",
        ));
    }
    Ok(())
}

/// Checks that a key which needs a login for each use is private (PKCS#11 3.2 section 4.10).
fn check_always_authenticate(attributes: &Attributes) -> Result<()> {
    let has = |attribute| attributes.bool(attribute) == Some(true);
    if has(A::ALWAYS_AUTHENTICATE) && !has(A::PRIVATE) {
        return Err(Error::new(
            ReturnCode::TEMPLATE_INCONSISTENT,
            "CKA_ALWAYS_AUTHENTICATE needs a private object: set CKA_PRIVATE as well",
        ));
    }
    Ok(())
}

/// Returns the refusal of AWS's cloudhsm-cli for a change, if its text is known.
fn verbatim_refusal(attribute: A, value: &Value) -> Option<Error> {
    let (name, value) = match (attribute, value) {
        (A::EXTRACTABLE, Value::Bool(true)) => ("extractable", true),
        (A::NEVER_EXTRACTABLE, Value::Bool(false)) => ("never-extractable", false),
        _ => return None,
    };
    let message =
        format!("Attribute {name} cannot be set to the value {value} by the user for this operation");
    Some(Error::verbatim(ReturnCode::ATTRIBUTE_READ_ONLY, message))
}

/// Applies a template to the attributes of an object, if `mutability` allows the changes.
fn apply_changes(
    subject: Subject,
    old: &Attributes,
    template: &Attributes,
    mutability: impl Fn(A) -> Option<Mutability>,
) -> Result<Attributes> {
    let mut new = old.clone();
    let is_officer = subject.may(Permission::MarkTrusted);
    let only_marks = is_officer && !(subject.is_softhsm && old.bool(A::PRIVATE) == Some(false));
    let vendors = subject.profile_settings.has(Quirk::VendorTemplates);
    cloudhsm_restrictions::check_label(subject.profile_settings, template)?;
    if subject.profile_settings.is_strict() && !only_marks {
        strict::check_added_usages(old, template)?;
    }
    for (attribute, value) in template.iter() {
        let mutability = mutability(attribute).ok_or_else(|| foreign(attribute, subject))?;
        let mutability = if subject.is_softhsm {
            softhsm::mutability(attribute, subject.class, mutability)
        } else {
            mutability
        };
        let present = old.get(attribute);
        if present == Some(value) {
            continue;
        }
        let refusal = match mutability {
            Mutability::Officer if is_officer => None,
            Mutability::Officer => Some("can only be changed by a crypto officer"),
            _ if only_marks => Some("can't be changed by a crypto officer, who can only change CKA_TRUSTED"),
            Mutability::Fixed if is_no_check_value(attribute, value) && !vendors => None,
            // An empty one stands for what the key has already.
            Mutability::Fixed if is_computed(subject, attribute) && is_empty(value) && !vendors => continue,
            Mutability::Fixed if is_computed(subject, attribute) && !vendors => {
                return Err(invalid(attribute, "isn't that of the key"));
            }
            Mutability::Fixed => Some("can't be changed"),
            Mutability::Up if *value != Value::Bool(true) => Some("can be set, but not cleared"),
            Mutability::Down if *value != Value::Bool(false) => Some("can be cleared, but not set"),
            Mutability::Free | Mutability::Up | Mutability::Down => None,
        };
        if let Some(refusal) = refusal {
            return Err(verbatim_refusal(attribute, value).unwrap_or_else(|| read_only(attribute, refusal)));
        }
        check_shape(attribute, value)?;
        new.set(attribute, value.clone());
    }
    check_private(subject, &new).or_else(|refused| if only_marks { Ok(()) } else { Err(refused) })?;
    if subject.class == ObjectClass::Trust {
        certificates::check_trust(&new).map_err(|error| match error.code {
            // An existing object isn't incomplete.
            ReturnCode::TEMPLATE_INCOMPLETE => Error { code: ReturnCode::TEMPLATE_INCONSISTENT, ..error },
            _ => error,
        })?;
    }
    Ok(new)
}

/// Returns whether an attribute is computed from a key, so that any other value is wrong (PKCS#11 3.2 sections 4.10 and 4.11).
fn is_computed(subject: Subject, attribute: A) -> bool {
    subject.class.is_key() && matches!(attribute, A::CHECK_VALUE | A::PUBLIC_KEY_INFO)
}

pub(super) fn default_value(cell: Cell) -> Option<Value> {
    match cell.fallback {
        Fallback::Absent => None,
        Fallback::False | Fallback::IfSupported => Some(Value::Bool(false)),
        Fallback::True => Some(Value::Bool(true)),
        Fallback::Empty => Some(Value::from(Vec::new())),
        Fallback::Zero => Some(Value::Ulong(0)),
    }
}

/// Checks an attribute's value in a template for a new object.
fn check_value(subject: Subject, attribute: A, value: &Value) -> Result<()> {
    check_shape(attribute, value)?;
    // An officer can create trusted certificates (PKCS#11 3.2 section 4.6.2).
    let may_trust = (subject.class == ObjectClass::Certificate || subject.is_softhsm)
        && subject.may(Permission::MarkTrusted);
    match (attribute, value) {
        (A::TRUSTED, Value::Bool(true)) if !may_trust => {
            Err(read_only(attribute, "can only be set by a crypto officer, after the object was created"))
        }
        _ => Ok(()),
    }
}

fn check_shape(attribute: A, value: &Value) -> Result<()> {
    match attribute.shape() {
        Some(shape) if value.has_shape(shape) => Ok(()),
        _ => Err(invalid(attribute, "has a value of the wrong type")),
    }
}

fn foreign(attribute: A, subject: Subject) -> Error {
    let code = if subject.is_softhsm {
        ReturnCode::ATTRIBUTE_TYPE_INVALID
    } else {
        ReturnCode::TEMPLATE_INCONSISTENT
    };
    let error = Error::new(code, format!("a {} has no {attribute}", subject.name()));
    subject.profile_settings.recode(error, ReturnCode::ATTRIBUTE_TYPE_INVALID)
}

fn unsupported(attribute: A, subject: Subject) -> Error {
    let (profile, name) = (subject.profile_settings.profile, subject.name());
    let message = format!("the profile {profile} doesn't allow {attribute} in a template for a {name}");
    let error = Quirk::VendorTemplates.refusal(ReturnCode::TEMPLATE_INCONSISTENT, message);
    subject.profile_settings.recode(error, ReturnCode::ATTRIBUTE_TYPE_INVALID)
}

fn not_default(subject: Subject, origin: Origin, attribute: A, cell: Cell) -> Error {
    let of_table = if attribute == A::SENSITIVE { Quirk::SensitiveKeys } else { Quirk::VendorTemplates };
    let quirk =
        quirk_forcing_default(subject.profile_settings, attribute, subject.class, origin).unwrap_or(of_table);

    let why = format!(
        "{attribute} must be {} on CloudHSM for a {}",
        cell.fallback == Fallback::True,
        subject.name()
    );
    quirk.refusal(ReturnCode::ATTRIBUTE_VALUE_INVALID, why)
}

/// Separates the words of a name in camel case.
fn words(name: &str, separator: char) -> String {
    let parts = name
        .char_indices()
        .map(|(at, letter)| [(at > 0 && letter.is_uppercase()).then_some(separator), Some(letter)]);
    parts.flatten().flatten().collect()
}

fn read_only(attribute: A, why: &str) -> Error {
    Error::new(ReturnCode::ATTRIBUTE_READ_ONLY, format!("{attribute} {why}"))
}

fn invalid(attribute: A, why: &str) -> Error {
    Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, format!("{attribute} {why}"))
}
