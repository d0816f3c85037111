//! Parses a seed file, which lists keys and aliases in the YAML format of local-kms
//! (<https://github.com/nsmithuk/local-kms>).
//!
//! The file has the members `Keys` and `Aliases`. `Keys` has the lists `Symmetric.Aes`, `Symmetric.Hmac`,
//! `Asymmetric.Rsa` and `Asymmetric.Ecc`. Each key has `Metadata`, and optionally its material as
//! `BackingKeys` or `PrivateKeyPem`.

use std::collections::{HashMap, HashSet};
use std::str::FromStr;

use strongroom_aws::{Text, Timestamp};
use strongroom_model::parse_hex;

use super::error::{SeedError, ValueError};
use super::material::PlainMaterial;
use super::yaml::{self, Members, Node, Warnings};
use super::{DECLARED_ID, check_text};
use crate::keys::aliases::MAX_ALIASES;
use crate::keys::specs::{Family, KeyOrigin, KeySpec, KeyUsage};
use crate::model::{ALIAS, DESCRIPTION};

/// The maximum length of a seed file, in bytes.
const MAX_FILE_LEN: usize = 512 * 1024;
/// The maximum number of keys in a seed file.
const MAX_KEYS: usize = 1000;
/// The maximum number of versions of one key's material.
const MAX_BACKING_KEYS: usize = 100;

/// The two levels below `Keys`: the name of each group, and the name and key family of each list in it.
const KEY_GROUPS: [(&str, [(&str, Family); 2]); 2] = [
    ("Symmetric", [("Aes", Family::Aes), ("Hmac", Family::Hmac)]),
    ("Asymmetric", [("Rsa", Family::Rsa), ("Ecc", Family::Ec)]),
];
/// The members of a key's `Metadata`.
const METADATA_MEMBERS: &[&str] = &["KeyId", "Description", "KeySpec", "KeyUsage", "Origin", "Enabled"];

/// A parsed seed file, whose keys and aliases [`crate::Kms::seed`] creates.
pub struct Seed {
    pub(super) keys: Vec<SeedKey>,
    pub(super) aliases: Vec<SeedAlias>,
    warnings: Warnings,
}

pub(super) struct SeedKey {
    /// The line at which the key's entry starts, for error messages.
    pub(super) line: usize,
    pub(super) id: String,
    pub(super) description: String,
    pub(super) spec: KeySpec,
    pub(super) usage: KeyUsage,
    pub(super) origin: KeyOrigin,
    pub(super) is_enabled: bool,
    pub(super) next_rotation: Option<Timestamp>,
    /// The versions of the key's material, oldest first. If the list is empty, KMS generates the material, or
    /// waits for an import if the origin is `EXTERNAL`.
    pub(super) materials: Vec<PlainMaterial>,
}

pub(super) struct SeedAlias {
    pub(super) name: String,
    /// The ID of a key in the same file.
    pub(super) target: String,
}

impl Seed {
    /// Parses the content of a seed file.
    ///
    /// # Errors
    ///
    /// Returns the first mistake in the file, with its line number.
    pub fn parse(file: &[u8]) -> Result<Self, SeedError> {
        if file.len() > MAX_FILE_LEN {
            let problem = format!("the file has {} bytes, and {MAX_FILE_LEN} are allowed", file.len());
            return Err(SeedError::at(1, problem));
        }

        let text =
            strongroom_text::decode(file).map_err(|error| SeedError::at(1, format!("the file {error}")))?;
        Self::from_yaml(&text).map_err(|error| with_no_break_space_hint(error, &text))
    }

    /// Returns a message, with a line number, for each part of the file that was ignored or corrected.
    pub fn warnings(&self) -> Vec<String> {
        self.warnings.messages()
    }

    fn from_yaml(text: &str) -> Result<Self, SeedError> {
        let document = yaml::parse(text)?;
        let mut seed = Self { keys: Vec::new(), aliases: Vec::new(), warnings: Warnings::default() };
        let root = document.members(&["Keys", "Aliases"], &mut seed.warnings)?;

        for (family, entries) in key_lists(&root, &mut seed.warnings)? {
            for entry in entries {
                seed.add_key(entry, family)?;
            }
        }
        seed.aliases = read_aliases(root.list("Aliases")?, &seed.keys, &mut seed.warnings)?;
        Ok(seed)
    }

    /// Adds the key in `entry`. A second entry with the same ID is ignored if it also has the same material.
    fn add_key(&mut self, entry: &Node, family: Family) -> Result<(), SeedError> {
        if self.keys.len() == MAX_KEYS {
            return Err(entry.error(format!("a file has at most {MAX_KEYS} keys")));
        }

        let key = read_key(entry, family, &mut self.warnings)?;
        match self.keys.iter().find(|earlier| earlier.id == key.id) {
            None => self.keys.push(key),
            Some(earlier) if !key.materials.is_empty() && earlier.materials == key.materials => {
                let message = format!("the key is ignored, because it repeats line {}", earlier.line);
                self.warnings.add(entry, message);
            }
            Some(earlier) => {
                return Err(entry.error(format!("the key in line {} has the same KeyId", earlier.line)));
            }
        }
        Ok(())
    }
}

/// Adds a hint to an error if its line, or the line before, has a no-break space. Text that is copied from a
/// web page often has these invisible characters, and YAML doesn't treat them as white space.
fn with_no_break_space_hint(mut error: SeedError, text: &str) -> SeedError {
    if let SeedError::Invalid { line, problem } = &mut error {
        // Line numbers start at 1, so skipping `line - 2` lines starts at the line before the error.
        let mut nearby_lines = text.lines().zip(1..).skip(line.saturating_sub(2)).take(2);
        if let Some((_, number)) = nearby_lines.find(|(text, _)| text.contains('\u{a0}')) {
            *problem += &format!(". Line {number} has a no-break space (U+00A0): replace it with a space");
        }
    }
    error
}

/// Returns each list of keys in the file, with the family that its keys must have.
fn key_lists<'a>(
    root: &Members<'a>,
    warnings: &mut Warnings,
) -> Result<Vec<(Family, &'a [Node])>, SeedError> {
    let keys = root.required("Keys")?;
    // In the first version of the format, `Keys` is a plain list of AES keys.
    if keys.is_list() {
        return Ok(vec![(Family::Aes, root.list("Keys")?)]);
    }

    let groups = keys.members(&KEY_GROUPS.map(|(name, _)| name), warnings)?;
    let mut key_lists = Vec::new();
    for (group_name, lists) in KEY_GROUPS {
        let Some(group) = groups.get(group_name) else { continue };
        let group = group.members(&lists.map(|(name, _)| name), warnings)?;
        for (list_name, family) in lists {
            key_lists.push((family, group.list(list_name)?));
        }
    }
    Ok(key_lists)
}

fn read_key(entry: &Node, family: Family, warnings: &mut Warnings) -> Result<SeedKey, SeedError> {
    let (material_member, known): (_, &[_]) = match family {
        Family::Aes => ("BackingKeys", &["Metadata", "BackingKeys", "NextKeyRotation"]),
        Family::Hmac => ("BackingKeys", &["Metadata", "BackingKeys"]),
        _ => ("PrivateKeyPem", &["Metadata", "PrivateKeyPem"]),
    };
    let key = entry.members(known, warnings)?;
    let metadata = key.required("Metadata")?.members(METADATA_MEMBERS, warnings)?;
    let origin = metadata.optional_lenient("Origin", warnings, one_of(&["AWS_KMS", "EXTERNAL"]))?;
    let origin = origin.unwrap_or(KeyOrigin::AwsKms);

    // The key has no material, but has an unknown member, which may be `material_member` misspelled. Reject
    // the key, because it would otherwise silently get random material.
    if key.has_unknown && key.get(material_member).is_none() && origin != KeyOrigin::External {
        let problem = format!("the key has an unknown member, and no {material_member}: check the spelling");
        return Err(entry.error(problem));
    }
    let (spec, materials) = read_spec_and_materials(entry, &key, &metadata, family, origin, warnings)?;
    let usage = read_usage(entry, &metadata, spec, warnings)?;

    // Imported material isn't rotated automatically, so a rotation date is ignored with a warning.
    let next_rotation = if origin == KeyOrigin::External {
        key.optional_lenient("NextKeyRotation", warnings, |_| Err(ValueError::RotationOfImportedKey))?
    } else {
        key.optional("NextKeyRotation", parse_date)?
    };
    let id = metadata.required("KeyId")?.scalar("KeyId", |id| parse_text(&DECLARED_ID, id))?;
    let description = metadata.optional("Description", |text| parse_text(&DESCRIPTION, text))?;
    let is_enabled = metadata.optional("Enabled", parse_enabled)?;

    Ok(SeedKey {
        line: entry.line,
        id,
        description: description.unwrap_or_default(),
        spec,
        usage,
        origin,
        is_enabled: is_enabled.unwrap_or(true),
        next_rotation,
        materials,
    })
}

/// Reads the spec and the material of a key. If `KeySpec` contradicts the material, the material takes
/// precedence, as in local-kms.
fn read_spec_and_materials(
    entry: &Node,
    key: &Members<'_>,
    metadata: &Members<'_>,
    family: Family,
    origin: KeyOrigin,
    warnings: &mut Warnings,
) -> Result<(KeySpec, Vec<PlainMaterial>), SeedError> {
    let private_key = key.optional("PrivateKeyPem", parse_private_key)?;
    let implied_spec = match &private_key {
        Some(private_key) => Some(private_key.spec),
        None if family == Family::Aes && key.get("BackingKeys").is_some() => Some(KeySpec::SymmetricDefault),
        None => None,
    };

    let stated_spec = match implied_spec {
        Some(spec) => metadata.optional_lenient("KeySpec", warnings, one_of(&[spec.as_str()]))?,
        None => metadata.optional("KeySpec", one_of(KeySpec::TEXTS))?,
    };
    let spec = spec_in_list(entry, implied_spec.or(stated_spec), family)?;

    match private_key {
        Some(private_key) => Ok((spec, vec![private_key])),
        None => Ok((spec, read_backing_keys(key, spec, origin, warnings)?)),
    }
}

/// Checks that `spec` belongs in the list for `family`. Without a spec, returns the list's default.
fn spec_in_list(entry: &Node, spec: Option<KeySpec>, family: Family) -> Result<KeySpec, SeedError> {
    let Some(spec) = spec else {
        return match family {
            Family::Aes => Ok(KeySpec::SymmetricDefault),
            Family::Hmac => Ok(KeySpec::Hmac256),
            _ => Err(entry.error("the key needs PrivateKeyPem, or KeySpec in its Metadata")),
        };
    };

    // The list `Ecc` also holds Ed25519 keys.
    if spec.family() == family || (spec.family() == Family::Edwards && family == Family::Ec) {
        return Ok(spec);
    }
    Err(entry.error(format!("a key of {spec} doesn't belong in this list")))
}

/// Reads `KeyUsage`, which is required only if `spec` allows more than one usage.
fn read_usage(
    entry: &Node,
    metadata: &Members<'_>,
    spec: KeySpec,
    warnings: &mut Warnings,
) -> Result<KeyUsage, SeedError> {
    let names: Vec<_> = spec.usages().iter().map(|usage| usage.as_str()).collect();
    if let [only_usage] = spec.usages() {
        return Ok(metadata.optional_lenient("KeyUsage", warnings, one_of(&names))?.unwrap_or(*only_usage));
    }

    let usage = metadata.optional("KeyUsage", one_of(&names))?;
    usage.ok_or_else(|| entry.error(format!("KeyUsage is missing: give {}", names.join(" or "))))
}

/// Reads `BackingKeys`: the versions of a secret key's material, in hexadecimal.
fn read_backing_keys(
    key: &Members<'_>,
    spec: KeySpec,
    origin: KeyOrigin,
    warnings: &mut Warnings,
) -> Result<Vec<PlainMaterial>, SeedError> {
    let entries = key.list("BackingKeys")?;
    // A file that is generated from a template has an empty list if a variable is unset. Reject the list,
    // because the key would otherwise silently get random material.
    if let Some(list) = key.get("BackingKeys")
        && entries.is_empty()
        && origin != KeyOrigin::External
    {
        return Err(list.error("BackingKeys is empty: add a key, or remove the line for a random one"));
    }

    let limit = if spec == KeySpec::SymmetricDefault { MAX_BACKING_KEYS } else { 1 };
    if let Some(surplus) = entries.get(limit) {
        return Err(surplus.error(format!("BackingKeys is too long: the limit for {spec} is {limit}")));
    }

    let mut materials = Vec::new();
    for entry in entries {
        let material = entry.scalar("the backing key", |digits| {
            let bytes = parse_hex(digits).ok_or(ValueError::NotHex(spec))?;
            PlainMaterial::from_secret_key(spec, bytes.into())
        })?;

        if materials.contains(&material) {
            let message = "a backing key is in its list twice, and only the last one counts";
            warnings.add(entry, message.to_owned());
            materials.retain(|earlier| *earlier != material);
        }
        materials.push(material);
    }
    Ok(materials)
}

/// Reads the list `Aliases`. Skips, with a warning, a duplicate alias and an alias whose key isn't in the
/// file.
fn read_aliases(
    entries: &[Node],
    keys: &[SeedKey],
    warnings: &mut Warnings,
) -> Result<Vec<SeedAlias>, SeedError> {
    let mut seen_names = HashSet::new();
    let mut alias_counts: HashMap<_, _> = keys.iter().map(|key| (key.id.as_str(), 0)).collect();

    let mut aliases = Vec::new();
    for entry in entries {
        let alias = entry.members(&["AliasName", "TargetKeyId"], warnings)?;
        let name = read_alias_name(alias.required("AliasName")?, warnings)?;
        let target = alias.required("TargetKeyId")?;
        let key_id = target.scalar("TargetKeyId", |id_or_arn| Ok(key_id_in(id_or_arn).to_owned()))?;

        let Some(count) = alias_counts.get_mut(key_id.as_str()) else {
            let message = format!("{name} is ignored, because no key in this file has its TargetKeyId");
            warnings.add(target, message);
            continue;
        };
        if !seen_names.insert(name.clone()) {
            warnings.add(entry, format!("{name} is ignored here, because an earlier alias has that name"));
            continue;
        }
        if *count == MAX_ALIASES {
            let problem = format!("TargetKeyId has {MAX_ALIASES} aliases already, which is the maximum");
            return Err(target.error(problem));
        }

        *count += 1;
        aliases.push(SeedAlias { name, target: key_id });
    }
    Ok(aliases)
}

/// Reads `AliasName`, and adds the prefix `alias/` if it's missing.
fn read_alias_name(node: &Node, warnings: &mut Warnings) -> Result<String, SeedError> {
    node.scalar("AliasName", |written| {
        let suffix = written.strip_prefix("alias/").unwrap_or(written);
        if suffix.is_empty() || suffix.contains(':') {
            return Err(ValueError::InvalidAliasName);
        }

        if suffix == written {
            warnings.add(node, "AliasName doesn't begin with alias/, so that prefix is added".to_owned());
        }
        parse_text(&ALIAS, &format!("alias/{suffix}"))
    })
}

fn key_id_in(id_or_arn: &str) -> &str {
    id_or_arn.rsplit_once(":key/").map_or(id_or_arn, |(_, id)| id)
}

fn parse_private_key(pem: &str) -> Result<PlainMaterial, ValueError> {
    let keys = strongroom_text::objects(pem.as_bytes(), |block| block.label().ends_with("PRIVATE KEY"));
    match keys.as_deref() {
        Ok([der]) => PlainMaterial::from_private_key(None, der),
        _ => Err(ValueError::NotPem),
    }
}

/// Parses the date of an ISO 8601 timestamp, and ignores the time of day.
fn parse_date(text: &str) -> Result<Timestamp, ValueError> {
    text.split(['T', ' ']).next().and_then(Timestamp::read).ok_or(ValueError::NotDate)
}

/// Parses `Enabled` as a YAML 1.1 boolean, because local-kms follows that version. An empty value means
/// `true`.
fn parse_enabled(text: &str) -> Result<bool, ValueError> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "y" | "on" | "" => Ok(true),
        "false" | "no" | "n" | "off" => Ok(false),
        _ => Err(ValueError::NotOneOf(vec!["true", "false"])),
    }
}

fn parse_text(limits: &Text, text: &str) -> Result<String, ValueError> {
    check_text(limits, text)?;
    Ok(text.to_owned())
}

/// Returns a parser that accepts one of `choices`, ignoring case.
fn one_of<T: FromStr>(choices: &[&'static str]) -> impl FnOnce(&str) -> Result<T, ValueError> {
    move |text| {
        let choice = choices.iter().find(|choice| choice.eq_ignore_ascii_case(text));
        choice.and_then(|choice| choice.parse().ok()).ok_or_else(|| ValueError::NotOneOf(choices.to_vec()))
    }
}

#[cfg(test)]
mod tests;
