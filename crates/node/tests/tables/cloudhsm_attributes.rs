//! Generates a table of attributes for each kind of key that the profile `cloudhsm` has.

use std::fmt::Write as _;

use strongroom_model::{
    AttributeType, CloudHsmOptions, HsmType, KeyType, ObjectClass, Profile, ProfileSettings,
};
use strongroom_node::rules::{COLUMNS, letters, mutability};

use crate::attributes::movement;
use crate::rows::{Row, merged};

/// The name in [`COLUMNS`], the class and the type of each kind of key.
const KINDS: [(&str, ObjectClass, KeyType); COLUMNS.len()] = [
    ("AES", ObjectClass::SecretKey, KeyType::Aes),
    ("generic secret", ObjectClass::SecretKey, KeyType::GenericSecret),
    ("triple DES", ObjectClass::SecretKey, KeyType::Des3),
    ("private RSA", ObjectClass::PrivateKey, KeyType::Rsa),
    ("public RSA", ObjectClass::PublicKey, KeyType::Rsa),
    ("private EC", ObjectClass::PrivateKey, KeyType::Ec),
    ("public EC", ObjectClass::PublicKey, KeyType::Ec),
    ("private ML-DSA", ObjectClass::PrivateKey, KeyType::MlDsa),
    ("public ML-DSA", ObjectClass::PublicKey, KeyType::MlDsa),
];

/// The operations that take a template, in the order of the letters. The letter for reading follows them.
const OPERATIONS: [&str; 4] = ["create", "generate", "unwrap", "derive"];
const UNSUPPORTED: u8 = b'N';

const LEGEND: &str = "\n\
    Each table below omits the attributes and operations that its kind of key doesn't support. The column `get` refers to\n\
    `C_GetAttributeValue`, and the column `set` to `strongroom key set-attribute`. In addition to the entries that are\n\
    [explained above](#reading-the-tables), the tables use these:\n\n\
    | entry | meaning |\n\
    |---|---|\n\
    | default only | The template can only contain the default value. Any other value fails with `CKR_ATTRIBUTE_VALUE_INVALID` |\n\
    | standard | The rule of the `standard` profile applies |\n\
    | - | The attribute isn't supported, so the call fails with `CKR_ATTRIBUTE_TYPE_INVALID` |\n";

/// Returns the legend, and each table below its heading.
pub(crate) fn tables() -> String {
    let mut text = LEGEND.to_owned();
    for (name, class, key) in KINDS {
        let column = COLUMNS.iter().position(|known| *known == name).expect("a name in COLUMNS");
        let (initial, rest) = name.split_at(1);
        let _ = write!(text, "\n### {}{rest} keys\n\n{}", initial.to_uppercase(), table(column, class, key));
    }
    text
}

fn table(column: usize, class: ObjectClass, key: KeyType) -> String {
    let rows: Vec<_> = letters()
        .map(|row| (row.attribute, row.by_function.map(|letters| letters[column])))
        .filter(|(_, letters)| letters.iter().any(|letter| *letter != UNSUPPORTED))
        .collect();
    let supported: Vec<_> = (0..OPERATIONS.len())
        .filter(|operation| rows.iter().any(|(_, letters)| letters[*operation] != UNSUPPORTED))
        .collect();
    let names: Vec<_> = supported.iter().map(|operation| OPERATIONS[*operation]).collect();
    let header =
        format!("| attributes | {} | get | set |\n|{}\n", names.join(" | "), "---|".repeat(names.len() + 3));

    let rows = rows.into_iter().map(|(attribute, letters)| {
        let cells: Vec<_> = supported.iter().map(|operation| in_template(letters[*operation])).collect();
        let get = readability(attribute, letters[OPERATIONS.len()]);
        let set = mutability_text(attribute, class, key);
        Row { name: format!("`{attribute}`"), cells: format!("{} | {get} | {set}", cells.join(" | ")) }
    });
    header + &merged(rows)
}

fn in_template(letter: u8) -> &'static str {
    match letter {
        b'Y' => "may",
        b'2' => "must",
        b'1' => "default only",
        b'R' => "no",
        b'-' => "standard",
        UNSUPPORTED => "-",
        _ => panic!("the letter {} has no word", char::from(letter)),
    }
}

fn readability(attribute: AttributeType, letter: u8) -> &'static str {
    match letter {
        UNSUPPORTED => "-",
        // AWS's table has a plain Y for the value of a secret key, which can be sensitive all the same.
        _ if letter == b'S' || attribute == AttributeType::VALUE => "unless sensitive",
        _ => "yes",
    }
}

fn mutability_text(attribute: AttributeType, class: ObjectClass, key: KeyType) -> String {
    let [newer, older] = [HsmType::Hsm2m, HsmType::Hsm1].map(|hsm| {
        let options = CloudHsmOptions { hsm, ..CloudHsmOptions::default() };
        mutability(ProfileSettings::new(Profile::CloudHsm, options), attribute, class, Some(key))
            .map_or("fixed", movement)
    });
    // `hsm1.medium` has no ML-DSA.
    if newer == older || key == KeyType::MlDsa {
        newer.to_owned()
    } else {
        format!("{newer} (`hsm1.medium`: {older})")
    }
}
