//! Reads a seed file in the format of local-kms (<https://github.com/nsmithuk/local-kms>).

use std::collections::{HashMap, HashSet};
use std::str::FromStr;

use strongroom_aws::{Text, Timestamp};
use strongroom_model::parse_hex;

use super::material::PlainMaterial;
use super::yaml::{self, Members, Node, Warnings};
use super::{CHOSEN_ID, SeedError};
use crate::keys::aliases::MAX_ALIASES;
use crate::keys::specs::{Family, KeyOrigin, KeySpec, KeyUsage};
use crate::model::{ALIAS, DESCRIPTION};

/// The longest file, in bytes.
const MAX_FILE: usize = 512 * 1024;
/// The most keys in a file.
const MAX_KEYS: usize = 1000;
/// The most versions of a key's material.
const MAX_BACKING_KEYS: usize = 100;

/// The lists of keys below `Keys`.
const SECTIONS: [(&str, [(&str, Family); 2]); 2] = [
    ("Symmetric", [("Aes", Family::Aes), ("Hmac", Family::Hmac)]),
    ("Asymmetric", [("Rsa", Family::Rsa), ("Ecc", Family::Ec)]),
];
const METADATA: &[&str] = &["KeyId", "Description", "KeySpec", "KeyUsage", "Origin", "Enabled"];

/// The keys and aliases of a seed file.
pub struct Seed {
    pub(super) keys: Vec<SeedKey>,
    pub(super) aliases: Vec<SeedAlias>,
    warnings: Warnings,
}

pub(super) struct SeedKey {
    pub(super) line: usize,
    pub(super) id: String,
    pub(super) description: String,
    pub(super) spec: KeySpec,
    pub(super) usage: KeyUsage,
    pub(super) origin: KeyOrigin,
    pub(super) is_enabled: bool,
    pub(super) next_rotation: Option<Timestamp>,
    /// The oldest first. Without any, KMS generates some or waits for an import.
    pub(super) materials: Vec<PlainMaterial>,
}

pub(super) struct SeedAlias {
    pub(super) name: String,
    pub(super) target: String,
}

impl Seed {
    /// Reads a seed file.
    ///
    /// # Errors
    ///
    /// The first mistake, with its line.
    pub fn parse(file: &[u8]) -> Result<Self, SeedError> {
        if file.len() > MAX_FILE {
            return Err(SeedError::at(
                1,
                format!("the file has {} bytes, and {MAX_FILE} are allowed", file.len()),
            ));
        }
        let text =
            strongroom_text::decode(file).map_err(|why| SeedError::at(1, format!("the file {why}")))?;
        Self::from_yaml(&text).map_err(|error| with_invisible_cause(error, &text))
    }

    /// Returns what the file has that is ignored or corrected, each with its line.
    pub fn warnings(&self) -> Vec<String> {
        self.warnings.lines()
    }

    fn from_yaml(text: &str) -> Result<Self, SeedError> {
        let document = yaml::parse(text)?;
        let mut seed = Self { keys: Vec::new(), aliases: Vec::new(), warnings: Warnings::default() };
        let top = document.members(&["Keys", "Aliases"], &mut seed.warnings)?;

        for (family, entries) in sections(&top, &mut seed.warnings)? {
            for entry in entries {
                seed.add_key(entry, family)?;
            }
        }
        seed.aliases = read_aliases(top.list("Aliases")?, &seed.keys, &mut seed.warnings)?;
        Ok(seed)
    }

    fn add_key(&mut self, entry: &Node, family: Family) -> Result<(), SeedError> {
        if self.keys.len() == MAX_KEYS {
            return Err(entry.error(format!("a file has at most {MAX_KEYS} keys")));
        }

        let key = read_key(entry, family, &mut self.warnings)?;
        match self.keys.iter().find(|other| other.id == key.id) {
            None => self.keys.push(key),
            Some(other) if !key.materials.is_empty() && other.materials == key.materials => {
                self.warnings
                    .add(entry, format!("the key is ignored, because it repeats line {}", other.line));
            }
            Some(other) => {
                return Err(entry.error(format!("the key in line {} has the same KeyId", other.line)));
            }
        }
        Ok(())
    }
}

fn read_aliases(
    entries: &[Node],
    keys: &[SeedKey],
    warnings: &mut Warnings,
) -> Result<Vec<SeedAlias>, SeedError> {
    let mut names = HashSet::new();
    let mut counts: HashMap<_, _> = keys.iter().map(|key| (key.id.as_str(), 0)).collect();

    let mut aliases = Vec::new();
    for entry in entries {
        let alias = entry.members(&["AliasName", "TargetKeyId"], warnings)?;
        let name = alias_name(alias.required("AliasName")?, warnings)?;
        let target = alias.required("TargetKeyId")?;
        let id = target.value("TargetKeyId", |id| Ok(id.rsplit(":key/").next().unwrap_or(id).to_owned()))?;

        let Some(count) = counts.get_mut(id.as_str()) else {
            warnings
                .add(target, format!("{name} is ignored, because no key in this file has its TargetKeyId"));
            continue;
        };
        if !names.insert(name.clone()) {
            warnings.add(entry, format!("{name} is ignored here, because an earlier alias has that name"));
            continue;
        }
        if *count == MAX_ALIASES {
            return Err(
                target.error(format!("TargetKeyId has {MAX_ALIASES} aliases already, which is the maximum"))
            );
        }

        *count += 1;
        aliases.push(SeedAlias { name, target: id });
    }
    Ok(aliases)
}

fn alias_name(node: &Node, warnings: &mut Warnings) -> Result<String, SeedError> {
    node.value("AliasName", |given| {
        let rest = given.strip_prefix("alias/").unwrap_or(given);
        if rest.is_empty() || rest.contains(':') {
            return Err("must be alias/ and a name without a colon".to_owned());
        }
        if rest == given {
            warnings.add(node, "AliasName lacks alias/ at its start, which is added".to_owned());
        }
        checked(&ALIAS, &format!("alias/{rest}"))
    })
}

/// Names a no-break space near a mistake. Text from a web page has them, and YAML takes them for letters.
fn with_invisible_cause(mut error: SeedError, text: &str) -> SeedError {
    if let SeedError::Invalid { line, problem } = &mut error {
        let mut near = text.lines().zip(1..).skip(line.saturating_sub(2)).take(2);
        if let Some((_, number)) = near.find(|(text, _)| text.contains('\u{a0}')) {
            *problem += &format!(". Line {number} has a no-break space (U+00A0): replace it with a space");
        }
    }
    error
}

/// Returns the entries of each list of keys.
fn sections<'a>(top: &Members<'a>, warnings: &mut Warnings) -> Result<Vec<(Family, &'a [Node])>, SeedError> {
    let keys = top.required("Keys")?;
    // The first format of local-kms has only AES keys.
    if keys.is_list() {
        return Ok(vec![(Family::Aes, top.list("Keys")?)]);
    }

    let groups = keys.members(&SECTIONS.map(|(name, _)| name), warnings)?;
    let mut sections = Vec::new();
    for (group, lists) in SECTIONS {
        let Some(group) = groups.get(group) else { continue };
        let group = group.members(&lists.map(|(name, _)| name), warnings)?;
        for (name, family) in lists {
            sections.push((family, group.list(name)?));
        }
    }
    Ok(sections)
}

fn read_key(entry: &Node, family: Family, warnings: &mut Warnings) -> Result<SeedKey, SeedError> {
    let known: &[&str] = match family {
        Family::Aes => &["Metadata", "BackingKeys", "NextKeyRotation"],
        Family::Hmac => &["Metadata", "BackingKeys"],
        _ => &["Metadata", "PrivateKeyPem"],
    };
    let key = entry.members(known, warnings)?;
    let metadata = key.required("Metadata")?.members(METADATA, warnings)?;
    let origin =
        metadata.lenient("Origin", warnings, one_of(&["AWS_KMS", "EXTERNAL"]))?.unwrap_or(KeyOrigin::AwsKms);

    // A misspelled name must not give a random key.
    let material = known[1];
    if key.has_unknown && key.get(material).is_none() && origin != KeyOrigin::External {
        return Err(
            entry.error(format!("the key has an unknown member, and no {material}: check the spelling"))
        );
    }
    let (spec, materials) = spec_and_materials(entry, &key, &metadata, family, origin, warnings)?;

    let usages: Vec<_> = spec.usages().iter().map(|usage| usage.as_str()).collect();
    let usage = match spec.usages() {
        [only] => metadata.lenient("KeyUsage", warnings, one_of(&usages))?.unwrap_or(*only),
        _ => metadata
            .optional("KeyUsage", one_of(&usages))?
            .ok_or_else(|| entry.error(format!("KeyUsage is missing: give {}", usages.join(" or "))))?,
    };
    let next_rotation = if origin == KeyOrigin::External {
        key.lenient("NextKeyRotation", warnings, |_| {
            Err("is only for keys with the Origin AWS_KMS".to_owned())
        })?
    } else {
        key.optional("NextKeyRotation", rotation_day)?
    };

    Ok(SeedKey {
        line: entry.line,
        id: metadata.required("KeyId")?.value("KeyId", |id| checked(&CHOSEN_ID, id))?,
        description: metadata
            .optional("Description", |text| checked(&DESCRIPTION, text))?
            .unwrap_or_default(),
        spec,
        usage,
        origin,
        is_enabled: metadata.optional("Enabled", boolean)?.unwrap_or(true),
        next_rotation,
        materials,
    })
}

/// Reads the material of a key. As in local-kms, the material decides the spec if `KeySpec` contradicts it.
fn spec_and_materials(
    entry: &Node,
    key: &Members<'_>,
    metadata: &Members<'_>,
    family: Family,
    origin: KeyOrigin,
    warnings: &mut Warnings,
) -> Result<(KeySpec, Vec<PlainMaterial>), SeedError> {
    let private = key.optional("PrivateKeyPem", private_key)?;
    let implied = match &private {
        Some(private) => Some(private.spec),
        None if family == Family::Aes && key.get("BackingKeys").is_some() => Some(KeySpec::SymmetricDefault),
        None => None,
    };

    let stated = match implied {
        Some(spec) => metadata.lenient("KeySpec", warnings, one_of(&[spec.as_str()]))?,
        None => metadata.optional("KeySpec", one_of(KeySpec::TEXTS))?,
    };
    let spec = choose_spec(implied.or(stated), family).map_err(|problem| entry.error(problem))?;

    match private {
        Some(private) => Ok((spec, vec![private])),
        None => Ok((spec, backing_keys(key, spec, origin, warnings)?)),
    }
}

/// Returns the spec of a key in the list for a family. `known` is from `KeySpec`, or from the private key.
fn choose_spec(known: Option<KeySpec>, list: Family) -> Result<KeySpec, String> {
    match known {
        Some(spec) if spec.family() == list || (spec.family(), list) == (Family::Edwards, Family::Ec) => {
            Ok(spec)
        }
        Some(spec) => Err(format!("a key of {spec} doesn't belong in this list")),
        None if list == Family::Aes => Ok(KeySpec::SymmetricDefault),
        None if list == Family::Hmac => Ok(KeySpec::Hmac256),
        None => Err("the key needs PrivateKeyPem, or KeySpec in its Metadata".to_owned()),
    }
}

fn backing_keys(
    key: &Members<'_>,
    spec: KeySpec,
    origin: KeyOrigin,
    warnings: &mut Warnings,
) -> Result<Vec<PlainMaterial>, SeedError> {
    let entries = key.list("BackingKeys")?;
    // A template with an unset variable must not give a random key.
    if let Some(list) = key.get("BackingKeys")
        && entries.is_empty()
        && origin != KeyOrigin::External
    {
        return Err(list.error("BackingKeys is empty: add a key, or remove the line for a random one"));
    }

    let most = if spec == KeySpec::SymmetricDefault { MAX_BACKING_KEYS } else { 1 };
    if let Some(surplus) = entries.get(most) {
        return Err(surplus.error(format!("BackingKeys is too long: the limit for {spec} is {most}")));
    }

    let mut materials = Vec::new();
    for entry in entries {
        let material = entry.value("the backing key", |digits| {
            let advice = || format!("must be hexadecimal, as from `openssl rand -hex {}`", spec.secret_len());
            PlainMaterial::secret(spec, parse_hex(digits).ok_or_else(advice)?.into())
        })?;
        if materials.contains(&material) {
            warnings
                .add(entry, "a backing key is in its list twice, and only the last one counts".to_owned());
            materials.retain(|earlier| *earlier != material);
        }
        materials.push(material);
    }
    Ok(materials)
}

fn private_key(pem: &str) -> Result<PlainMaterial, String> {
    let keys = strongroom_text::objects(pem.as_bytes(), |block| block.label().ends_with("PRIVATE KEY"));
    match keys.as_deref() {
        Ok([der]) => PlainMaterial::private(None, der),
        _ => Err("must be one private key in PEM, without a passphrase".to_owned()),
    }
}

/// Reads the day of a time in ISO 8601.
fn rotation_day(text: &str) -> Result<Timestamp, String> {
    text.split(['T', ' '])
        .next()
        .and_then(Timestamp::read)
        .ok_or_else(|| "must be a date, such as 2030-01-31".to_owned())
}

/// Reads a boolean of YAML 1.1, which local-kms follows. An empty value is the default.
fn boolean(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "y" | "on" | "" => Ok(true),
        "false" | "no" | "n" | "off" => Ok(false),
        _ => Err("must be one of true, false".to_owned()),
    }
}

fn checked(constraint: &Text, text: &str) -> Result<String, String> {
    constraint.violation(text).map_or_else(|| Ok(text.to_owned()), Err)
}

fn one_of<T: FromStr>(choices: &[&str]) -> impl FnOnce(&str) -> Result<T, String> {
    move |text| {
        let chosen = choices.iter().find(|choice| choice.eq_ignore_ascii_case(text));
        chosen
            .and_then(|choice| choice.parse().ok())
            .ok_or_else(|| format!("must be one of {}", choices.join(", ")))
    }
}

#[cfg(test)]
mod tests;
