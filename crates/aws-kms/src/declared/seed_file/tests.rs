//! Tests of the forms, warnings and mistakes of seed files.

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
        [PlainMaterial::from_secret_key(KeySpec::SymmetricDefault, parse_hex(MATERIAL).unwrap().into())
            .unwrap()];

    for text in [FILE, json, &windows, &FILE.replace("KeyId", "KeyID")] {
        let seed = parse(text).unwrap();
        assert_eq!([&seed.keys[0].id, &seed.aliases[0].target], ["0001"; 2]);
        assert!(seed.keys[0].materials == material);
    }
}

#[test]
fn surplus_alias_is_refused() {
    let alias = |name: &str| format!("  - {{AliasName: alias/{name}, TargetKeyId: *id}}\n");
    let full = (1..MAX_ALIASES).fold(FILE.to_owned(), |file, number| file + &alias(&number.to_string()));
    assert_eq!(parse(&full).unwrap().aliases.len(), MAX_ALIASES);

    let error = parse(&(full + &alias("more"))).err().unwrap();
    assert!(error.to_string().contains("50 aliases already"), "{error}");
}

#[test]
fn files_that_local_kms_loads_give_the_same_key_and_a_warning() {
    let metadata = |member: &str| format!("0001\n          {member}");
    let alias = |members: &str| format!("*id\n  - {{{members}}}");
    let material =
        [PlainMaterial::from_secret_key(KeySpec::SymmetricDefault, parse_hex(MATERIAL).unwrap().into())
            .unwrap()];

    for (right, other, expected) in [
        ("0001", metadata("KeyState: Enabled"), "line 6: KeyState is ignored"),
        ("0001", metadata("KeySpec: RSA_2048"), "line 6: KeySpec must be one of SYMMETRIC_DEFAULT, so"),
        ("0001", metadata("KeyUsage: SIGN_VERIFY"), "line 6: KeyUsage must be one of ENCRYPT_DECRYPT, so"),
        ("0001", metadata("Origin: AWS_CLOUDHSM"), "line 6: Origin must be one of"),
        ("0001", metadata("KeyId: '0001'"), "line 5: KeyId is ignored, because it's given again"),
        ("Keys:\n  Sym", "Version: 2\nKeys:\n  Sym".into(), "line 1: Version is ignored"),
        ("BackingKeys", "Policy: '{}'\n        BackingKeys".into(), "line 6: Policy is ignored"),
        ("MATERIAL", "MATERIAL\n          - MATERIAL".into(), "line 8: a backing key is in its list twice"),
        (
            "Aliases:",
            "      - {Metadata: {KeyId: *id}, BackingKeys: [MATERIAL]}\nAliases:".into(),
            "line 8: the key is",
        ),
        ("alias/orders", "orders".into(), "line 9: AliasName doesn't begin with alias/"),
        ("*id", alias("AliasName: alias/orders, TargetKeyId: *id"), "line 11: alias/orders is ignored here"),
        (
            "*id",
            alias("AliasName: alias/b, TargetKeyId: MATERIAL"),
            "line 11: alias/b is ignored, because no key",
        ),
        ("*id", "*id\n    AliasArn: arn".into(), "line 11: AliasArn is ignored"),
    ] {
        let seed = parse(&FILE.replace(right, &other)).unwrap_or_else(|error| panic!("{expected}: {error}"));
        assert!(matches!(&seed.keys[..], [key] if key.materials == material), "{expected}");
        assert!(matches!(&seed.aliases[..], [alias] if alias.name == "alias/orders"), "{expected}");

        let warnings = seed.warnings();
        assert!(matches!(&warnings[..], [one] if one.starts_with(expected)), "{expected}: {warnings:?}");
        assert!(!warnings[0].contains("12345678"), "{warnings:?}");
    }
}

#[test]
fn anchors_merge_keys_and_booleans_of_yaml_1_1_are_read() {
    let seed = parse(
        "x-shared: &shared {Description: shared, Enabled: no}\n\
             x-material: &material [MATERIAL]\n\
             Keys:\n\
             - {Metadata: {<<: *shared, KeyId: a}, BackingKeys: *material}\n\
             - {Metadata: {Enabled: yes, <<: [*shared], KeyId: b}, BackingKeys: *material}\n",
    )
    .unwrap();

    let keys: Vec<_> =
        seed.keys.iter().map(|key| (&*key.description, key.is_enabled, key.materials.len())).collect();
    assert_eq!(keys, [("shared", false, 1), ("shared", true, 1)]);
}

#[test]
fn aliases_that_multiply_the_file_are_refused() {
    for repeated in ["*PREVIOUS, *PREVIOUS, *PREVIOUS, *PREVIOUS, *PREVIOUS", "*PREVIOUS"] {
        let level = |number: usize| {
            format!("a{number}: &a{number} [{}]\n", repeated.replace("PREVIOUS", &format!("a{}", number - 1)))
        };
        let file: String = ["a0: &a0 [x]\n".to_owned()].into_iter().chain((1..100).map(level)).collect();

        let error = parse(&file).err().unwrap();
        assert!(error.to_string().contains("too large or too deep"), "{error}");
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
        ("BackingKeys", "PrivateKeyHex", "line 6: expected one of Metadata, BackingKeys"),
        ("BackingKeys", "  BackingKeys", "line 6: expected one of KeyId"),
        ("Aes:", "Aess:", "line 3: expected one of Aes, Hmac"),
        ("BackingKeys:\n          - MATERIAL", "BackingKey: *id", "line 4: the key has an unknown member"),
        ("- MATERIAL", "MATERIAL", "line 7: BackingKeys must be a list"),
        ("- MATERIAL", "", "line 6: BackingKeys is empty"),
        ("- MATERIAL", "- 'MATERIAL", "line 7: this isn't YAML"),
        ("BackingKeys", "MATERIAL", "line 6: expected one of Metadata, BackingKeys"),
        ("BackingKeys", "Metadata", "line 6: Metadata is given twice"),
        ("0001", "a b", "line 5: KeyId must be letters"),
        (
            "0001\n        BackingKeys:\n          - MATERIAL",
            "1\n          KeySpec: RSA_2048",
            "line 4: a key of RSA_2048 doesn't",
        ),
        ("0001", "1\n          KeyUsage: MATERIAL", "line 6: KeyUsage must be one of ENCRYPT_DECRYPT"),
        ("Aliases:", "      - Metadata: {KeyId: *id}\nAliases:", "line 8: the key in line 4 has the same"),
        (
            "Aliases:",
            "  Asymmetric: {Rsa: [{Metadata: {}, PrivateKeyPem: MATERIAL}]}\nAliases:",
            "line 8: PrivateKeyPem must be",
        ),
        ("alias/orders", "alias/a:b", "line 9: AliasName must be alias/"),
        ("*id", "&list [*list]", "line 10: a value can't contain itself"),
        ("*id", "*id\n---\nKeys:", "line 12: a second document"),
        ("MATERIAL", &"- ".repeat(100), "line 7: this is nested"),
        ("MATERIAL", &"0".repeat(MAX_FILE_LEN), "line 1: the file has"),
        (FILE, "", "line 1: Keys is missing"),
    ] {
        let message = parse(&FILE.replace(right, wrong)).err().expect(expected).to_string();
        assert!(message.starts_with(expected) && !message.contains("12345678"), "{expected}: {message}");
    }
}
