//! Wycheproof's vectors for `tests/jce/test_vectors.py`.

use std::fs;
use std::path::Path;

/// Writes the files that `tests/jce/vectors.txt` lists.
pub(crate) fn write_files() {
    // The files stay in the target directory, so that the Python test also runs by itself.
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("wycheproof");
    fs::create_dir_all(&folder).expect("a folder");
    let lines = include_str!("../jce/vectors.txt").lines().filter(|line| !line.starts_with('#'));
    for name in lines.filter_map(|line| line.split(' ').next()) {
        let json = vectors(name).unwrap_or_else(|| panic!("the crate wycheproof has no file {name}"));
        fs::write(folder.join(format!("{name}_test.json")), json).expect("a file");
    }
}

/// Returns the JSON of one of Wycheproof's files. Each module of the crate has its own type for names.
fn vectors(name: &str) -> Option<&'static str> {
    macro_rules! first_of {
        ($($module:ident),*) => {
            None$(.or_else(|| name.parse::<wycheproof::$module::TestName>().ok().map(|file| file.json_data())))*
        };
    }
    first_of!(aead, cipher, ecdh, ecdsa, eddsa, keywrap, mac, mldsa_verify)
        .or_else(|| first_of!(rsa_oaep, rsa_pkcs1_decrypt, rsa_pkcs1_verify, rsa_pss_verify))
}
