//! Reads a seed file in the format of local-kms (<https://github.com/nsmithuk/local-kms>).

use std::collections::{HashMap, HashSet};
use std::str::FromStr;

use strongroom_aws::{Text, Timestamp};
use strongroom_model::parse_hex;

use super::material::PlainMaterial;
use super::yaml::{self, Members, Node};
use super::{CHOSEN_ID, SeedError};
use crate::aliases::MAX_ALIASES;
use crate::model::{ALIAS, DESCRIPTION};
use crate::specs::{Family, KeyOrigin, KeySpec, KeyUsage};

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

    fn from_yaml(text: &str) -> Result<Self, SeedError> {
        let document = yaml::parse(text)?;
        let top = document.members(&["Keys", "Aliases"])?;

        let mut seed = Self { keys: Vec::new(), aliases: Vec::new() };
        for (family, entries) in sections(&top)? {
            for entry in entries {
                seed.add_key(entry, family)?;
            }
        }
        seed.aliases = read_aliases(top.list("Aliases")?, &seed.keys)?;
        Ok(seed)
    }

    fn add_key(&mut self, entry: &Node, family: Family) -> Result<(), SeedError> {
        if self.keys.len() == MAX_KEYS {
            return Err(entry.error(format!("a file has at most {MAX_KEYS} keys")));
        }

        let key = read_key(entry, family)?;
        if let Some(other) = self.keys.iter().find(|other| other.id == key.id) {
            return Err(entry.error(format!("the key in line {} has the same KeyId", other.line)));
        }
        self.keys.push(key);
        Ok(())
    }
}

fn read_aliases(entries: &[Node], keys: &[SeedKey]) -> Result<Vec<SeedAlias>, SeedError> {
    let mut names = HashSet::new();
    let mut counts: HashMap<_, _> = keys.iter().map(|key| (key.id.as_str(), 0)).collect();

    let mut aliases = Vec::new();
    for entry in entries {
        let alias = entry.members(&["AliasName", "TargetKeyId"])?;
        let name = alias.required("AliasName")?.value("AliasName", |name| {
            if name.strip_prefix("alias/").is_none_or(|rest| rest.is_empty() || rest.contains(':')) {
                return Err("must be alias/ and a name without a colon".to_owned());
            }
            if !names.insert(name.to_owned()) {
                return Err("is that of an earlier alias".to_owned());
            }
            checked(&ALIAS, name)
        })?;

        let target = alias.required("TargetKeyId")?.value("TargetKeyId", |id| {
            let count = counts.get_mut(id).ok_or("is not the KeyId of a key in this file")?;
            if *count == MAX_ALIASES {
                return Err(format!("has {MAX_ALIASES} aliases already, which is the maximum"));
            }
            *count += 1;
            Ok(id.to_owned())
        })?;

        aliases.push(SeedAlias { name, target });
    }
    Ok(aliases)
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
fn sections<'a>(top: &Members<'a>) -> Result<Vec<(Family, &'a [Node])>, SeedError> {
    let keys = top.required("Keys")?;
    // The first format of local-kms has only AES keys.
    if keys.is_list() {
        return Ok(vec![(Family::Aes, top.list("Keys")?)]);
    }

    let groups = keys.members(&SECTIONS.map(|(name, _)| name))?;
    let mut sections = Vec::new();
    for (group, lists) in SECTIONS {
        let Some(group) = groups.get(group) else { continue };
        let group = group.members(&lists.map(|(name, _)| name))?;
        for (name, family) in lists {
            sections.push((family, group.list(name)?));
        }
    }
    Ok(sections)
}

fn read_key(entry: &Node, family: Family) -> Result<SeedKey, SeedError> {
    let key = entry.members(match family {
        Family::Aes => &["Metadata", "BackingKeys", "NextKeyRotation"],
        Family::Hmac => &["Metadata", "BackingKeys"],
        _ => &["Metadata", "PrivateKeyPem"],
    })?;
    let metadata = key.required("Metadata")?.members(METADATA)?;
    let origin = metadata.optional("Origin", one_of(&["AWS_KMS", "EXTERNAL"]))?.unwrap_or(KeyOrigin::AwsKms);

    let stated = metadata.optional("KeySpec", one_of(KeySpec::TEXTS))?;
    let private = key.optional("PrivateKeyPem", |pem| private_key(stated, pem))?;
    let spec = choose_spec(stated.or(private.as_ref().map(|key| key.spec)), family)
        .map_err(|problem| entry.error(problem))?;
    let materials = match private {
        Some(private) => vec![private],
        None => backing_keys(&key, spec, origin)?,
    };

    let usages: Vec<_> = spec.usages().iter().map(|usage| usage.as_str()).collect();
    let usage = match metadata.optional("KeyUsage", one_of(&usages))? {
        Some(usage) => usage,
        None if usages.len() == 1 => spec.usages()[0],
        None => return Err(entry.error(format!("KeyUsage is missing: give {}", usages.join(" or ")))),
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
        is_enabled: metadata.optional("Enabled", one_of(&["true", "false"]))?.unwrap_or(true),
        next_rotation: key.optional("NextKeyRotation", |text| rotation_day(text, origin))?,
        materials,
    })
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
            return Err(entry.error("the backing key is in this list twice"));
        }
        materials.push(material);
    }
    Ok(materials)
}

fn private_key(spec: Option<KeySpec>, pem: &str) -> Result<PlainMaterial, String> {
    let keys = strongroom_text::objects(pem.as_bytes(), |block| block.label().ends_with("PRIVATE KEY"));
    match keys.as_deref() {
        Ok([der]) => PlainMaterial::private(spec, der),
        _ => Err("must be one private key in PEM, without a passphrase".to_owned()),
    }
}

/// Reads the day of a time in ISO 8601.
fn rotation_day(text: &str, origin: KeyOrigin) -> Result<Timestamp, String> {
    if origin == KeyOrigin::External {
        return Err("is only for keys with the Origin AWS_KMS".to_owned());
    }
    text.split(['T', ' '])
        .next()
        .and_then(Timestamp::read)
        .ok_or_else(|| "must be a date, such as 2030-01-31".to_owned())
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
mod tests {
    use super::*;

    const MATERIAL: &str = "1234567812345678123456781234567812345678123456781234567812345678";
    const FILE: &str = "\
Keys:
  Symmetric:
    Aes:
      - Metadata:
          KeyId: &id 0001
        BackingKeys:
          - MATERIAL
Aliases:
  - AliasName: alias/orders
    TargetKeyId: *id
";

    fn parse(text: &str) -> Result<Seed, SeedError> {
        Seed::parse(text.replace("MATERIAL", MATERIAL).as_bytes())
    }

    #[test]
    fn forms_of_one_seed_give_the_same_key() {
        let json = r#"{"Keys": [{"Metadata": {"KeyId": "0001"}, "BackingKeys": ["MATERIAL"]}],
            "Aliases": [{"AliasName": "alias/orders", "TargetKeyId": "0001"}]}"#;
        let windows = format!("\u{feff}---\n{FILE}").replace('\n', " \r\n");
        let material =
            [PlainMaterial::secret(KeySpec::SymmetricDefault, parse_hex(MATERIAL).unwrap().into()).unwrap()];

        for text in [FILE, json, &windows, &FILE.replace("KeyId", "KeyID")] {
            let seed = parse(text).unwrap();
            assert_eq!([&seed.keys[0].id, &seed.aliases[0].target], ["0001"; 2]);
            assert!(seed.keys[0].materials == material);
        }
    }

    #[test]
    fn repeated_and_surplus_aliases_are_refused() {
        let alias = |name: &str| format!("  - {{AliasName: alias/{name}, TargetKeyId: *id}}\n");
        let full = (1..MAX_ALIASES).fold(FILE.to_owned(), |file, number| file + &alias(&number.to_string()));
        assert_eq!(parse(&full).unwrap().aliases.len(), MAX_ALIASES);

        for (name, words) in [("orders", "an earlier alias"), ("more", "50 aliases already")] {
            let error = parse(&(full.clone() + &alias(name))).err().unwrap();
            assert!(error.to_string().contains(words), "{error}");
        }
    }

    #[test]
    fn no_break_space_is_named() {
        let error = parse(&FILE.replace("AliasName: ", "AliasName:\u{a0}")).err().unwrap();
        assert!(error.to_string().contains("Line 9 has a no-break space"), "{error}");
    }

    #[test]
    fn mistakes_have_their_line_and_no_material() {
        for (right, wrong, expected) in [
            ("MATERIAL", "MATERIAL00", "line 7: the backing key has 33 bytes"),
            ("MATERIAL", "MATERIALzz", "line 7: the backing key must be hexadecimal"),
            ("MATERIAL", "", "line 7: the backing key has 0 bytes"),
            ("MATERIAL", "MATERIAL\n          - MATERIAL", "line 8: the backing key is in this list twice"),
            ("- MATERIAL", "MATERIAL", "line 7: BackingKeys must be a list"),
            ("- MATERIAL", "", "line 6: BackingKeys is empty"),
            ("- MATERIAL", "- 'MATERIAL", "line 7: this isn't YAML"),
            ("BackingKeys", "MATERIAL", "line 6: expected one of Metadata, BackingKeys"),
            ("BackingKeys", "Metadata", "line 6: Metadata is given twice"),
            ("0001", "a b", "line 5: KeyId must be letters"),
            ("0001", "1\n          KeySpec: RSA_2048", "line 4: a key of RSA_2048 doesn't belong"),
            ("0001", "1\n          KeyUsage: MATERIAL", "line 6: KeyUsage must be one of ENCRYPT_DECRYPT"),
            (
                "Aliases:",
                "      - Metadata: {KeyId: *id}\nAliases:",
                "line 8: the key in line 4 has the same",
            ),
            (
                "Aliases:",
                "  Asymmetric: {Rsa: [{Metadata: {}, PrivateKeyPem: MATERIAL}]}\nAliases:",
                "line 8: PrivateKeyPem must be",
            ),
            ("alias/orders", "orders", "line 9: AliasName must be alias/"),
            ("*id", "MATERIAL", "line 10: TargetKeyId is not the KeyId"),
            ("*id", "&list [*list]", "line 10: only a single value can be repeated"),
            ("*id", "*id\n---\nKeys:", "line 12: a second document"),
            ("MATERIAL", &"- ".repeat(100), "line 7: this is nested"),
            ("MATERIAL", &"0".repeat(MAX_FILE), "line 1: the file has"),
            (FILE, "", "line 1: Keys is missing"),
        ] {
            let message = parse(&FILE.replace(right, wrong)).err().expect(expected).to_string();
            assert!(message.starts_with(expected) && !message.contains("12345678"), "{expected}: {message}");
        }
    }
}
