//! Builds the warning about a token that was created or changed in SoftHSM mode.
//!
//! In that mode, Strongroom's module replaces SoftHSM's library. If SoftHSM wrote the token, Strongroom saves
//! changes in a separate file, the *overlay* (`strongroom.changes`), which SoftHSM's library doesn't read.

use strongroom_softhsm::{Overlay, Summary, Token};
use strongroom_softhsm_files::TokenDirectory;
use strongroom_text::format::pluralize;

/// Returns a warning if SoftHSM can't see all of a token's content, or if the token's keys are less protected
/// than under SoftHSM. Returns `None` if there is nothing to warn about.
pub(crate) fn describe(directory: &TokenDirectory, label: &str) -> Option<String> {
    let token = format!("The token {label:?} in {}", directory.path().display());
    if !directory.is_written_by_softhsm() {
        return Some(format!(
            "{token} was created after `strongroom softhsm on`. SoftHSM lists it, but can't log in to it, \
             and its keys can be read without the PIN."
        ));
    }

    if directory.has_unprotected_copy() {
        return Some(format!(
            "{token} contains a copy that an earlier version of Strongroom made. The copy can be read \
             without the PIN, and SoftHSM doesn't see its changes. To protect it, log in once after \
             `strongroom softhsm on`. You can also delete the files strongroom.* there, but that discards \
             those changes."
        ));
    }
    if !directory.overlay_path().exists() {
        return None;
    }

    let overlay = Token::read(directory.path()).ok().flatten().and_then(|token| Overlay::open(token).ok());
    let changes = match &overlay {
        Some(overlay) => list_changes(overlay.summary()),
        None => Some("they can't be read".to_owned()),
    };

    let mut warnings = Vec::new();
    if let Some(changes) = changes {
        warnings.push(format!(
            "{token} has changes that SoftHSM doesn't see ({changes}). They are in strongroom.changes there, \
             and apply only after `strongroom softhsm on`."
        ));
    }
    if overlay.is_some_and(|overlay| overlay.keeps_retired_pins()) {
        warnings.push(format!(
            "{token} keeps old PINs in strongroom.changes, which still decrypt its keys after they were \
             replaced. To remove them, log in once as that file's owner after `strongroom softhsm on`."
        ));
    }

    if warnings.is_empty() { None } else { Some(warnings.join(" ")) }
}

/// Formats the numbers of changes, such as "2 new objects, 1 changed PIN". Returns `None` if all are zero.
fn list_changes(Summary { new, changed, deleted, pins }: Summary) -> Option<String> {
    let kinds = [
        (new, "new object"),
        (changed, "changed object"),
        (deleted, "deleted object"),
        (pins, "changed PIN"),
    ];

    let parts: Vec<_> = kinds
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, kind)| pluralize(count, kind))
        .collect();
    if parts.is_empty() { None } else { Some(parts.join(", ")) }
}
