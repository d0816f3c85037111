//! Reads files and texts that users give: key policies, PEM files, seed files, and tokens of SoftHSM.
//! `tests/workspace/fuzz.rs` runs this without a fuzzer.

use std::fs;

use strongroom_aws::Caller;
use strongroom_aws::policy::{AccessRequest, Policy};
use strongroom_text::objects;

/// The longest explanation of what is wrong, in bytes.
const LONGEST: usize = 4000;

/// Reads a key policy, and asks it something.
///
/// # Panics
///
/// If the explanation of what is wrong is too long.
pub(crate) fn policy(input: &[u8]) {
    let Ok(text) = str::from_utf8(input) else { return };
    let (account, region) = ("111111111111", "us-east-1");
    let caller = Caller::new(
        account.parse().expect("an account"),
        region.parse().expect("a region"),
        "00000000-0000-4000-8000-000000000000",
    );
    match Policy::read(text, &caller.region) {
        Ok(policy) => {
            let facts = |name: &str| (!name.is_empty()).then(|| vec!["north".to_owned(), "7".to_owned()]);
            for action in ["kms:Encrypt", "kms:PutKeyPolicy"] {
                let resource = "arn:aws:kms:us-east-1:111111111111:key/1234";
                policy.decide(&AccessRequest { caller: &caller, action, resource, context: &facts });
            }
        }
        Err(why) => assert!(why.to_string().len() < LONGEST, "{why}"),
    }
}

/// Reads the objects in a PEM file.
///
/// # Panics
///
/// If the explanation of what is wrong is too long.
pub(crate) fn pem(input: &[u8]) {
    if let Err(why) = objects(input, |_| true) {
        assert!(why.to_string().len() < LONGEST, "{why}");
    }
}

/// Reads a seed file, which ends at the first zero byte. The rest is the content of each file that it names.
///
/// # Panics
///
/// If the explanation of what is wrong is too long, or if an entry has no object.
pub(crate) fn seed(input: &[u8]) {
    let mut parts = input.splitn(2, |byte| *byte == 0);
    let text = parts.next().unwrap_or_default();
    let file = parts.next().unwrap_or_default();

    match strongroom_seed::parse(text, &mut |_| Ok(file.into())) {
        Ok(tokens) => {
            let mut entries = tokens.iter().flat_map(|token| &token.entries);
            assert!(entries.all(|(line, entry)| *line > 0 && !entry.classes().is_empty()));
        }
        // A message can have the name of a file or of a field, in escaped form.
        Err(error) => assert!(error.to_string().len() < LONGEST + 32 * text.len(), "{error}"),
    }
}

/// Reads a token of SoftHSM from one file: a database, or the object with the attributes of the token.
///
/// # Panics
///
/// If the file can't be written.
pub(crate) fn token(input: &[u8]) {
    let folder = std::env::temp_dir().join(format!("sr-token-{}", std::process::id()));
    fs::create_dir_all(&folder).expect("a folder");
    let name = if input.starts_with(b"SQLite") { "sqlite3.db" } else { "token.object" };
    fs::write(folder.join(name), input).expect("a file");
    // The reader would wait a second for the writer of an incomplete file that was just modified.
    let file = fs::File::options().write(true).open(folder.join(name));
    file.and_then(|file| file.set_modified(std::time::UNIX_EPOCH)).expect("one's own file");

    for token in strongroom_softhsm::read(&folder).into_iter().flat_map(|found| found.tokens) {
        let _ = token.open(b"1234");
    }
    fs::remove_dir_all(folder).expect("one's own folder");
}
