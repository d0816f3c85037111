//! Keeps the generated parts of the manual current. The tests of crates include this file by its path.

use std::{env, fs};

const BEGIN: &str = "<!-- Generated. CONTRIBUTING.md says how to regenerate this. -->\n\n";
const END: &str = "\n<!-- End of the generated part. -->\n";

/// Checks that a page in `docs/` has `wanted` between its two markers, or as its whole text if it has none.
/// With `STRONGROOM_REGENERATE` set, writes the page first.
#[track_caller]
pub(crate) fn assert_current(page: &str, wanted: &str) {
    // Cargo's current value, because the workspace can have moved since the test was built.
    let folder = env::var("CARGO_MANIFEST_DIR").unwrap_or_else(|_| env!("CARGO_MANIFEST_DIR").to_owned());
    let path = format!("{folder}/../../docs/{page}");
    let found = fs::read_to_string(&path).unwrap_or_default();
    let parts = found.split_once(BEGIN).and_then(|(before, rest)| Some((before, rest.split_once(END)?.1)));
    let wanted = match parts {
        Some((before, after)) => [before, BEGIN, wanted, END, after].concat(),
        None => wanted.to_owned(),
    };
    if env::var_os("STRONGROOM_REGENERATE").is_some() {
        fs::write(&path, &wanted).expect("the page can be written");
        return;
    }
    let difference = found.lines().zip(wanted.lines()).find(|(found, wanted)| found != wanted);
    assert!(
        found == wanted,
        "docs/{page} is out of date: {difference:?}. Run `STRONGROOM_REGENERATE=1 cargo xtask test docs`."
    );
}
