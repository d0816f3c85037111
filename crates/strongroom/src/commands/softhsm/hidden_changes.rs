//! Describes what SoftHSM doesn't see of a token that was used in its place.

use strongroom_explore::report::count;
use strongroom_softhsm::{Overlay, Summary, Token};
use strongroom_softhsm_files::TokenDirectory;

/// Returns sentences about a token; `None` if both libraries see the same.
pub(crate) fn describe(directory: &TokenDirectory, label: &str) -> Option<String> {
    let token = format!("The token {label:?} in {}", directory.path().display());
    if !directory.is_of_softhsm() {
        return Some(format!(
            "{token} was created after `strongroom softhsm on`. SoftHSM lists it, but can't log in to it, and \
             its keys can be read without the PIN."
        ));
    }
    if directory.has_unprotected_copy() {
        return Some(format!(
            "{token} has a copy by an earlier Strongroom, which can be read without the PIN, and whose changes SoftHSM \
             doesn't see. One login after `strongroom softhsm on` protects it. Deleting the files strongroom.* \
             there also does, but discards those changes."
        ));
    }
    if !directory.overlay().exists() {
        return None;
    }

    let overlay = Token::read(directory.path()).ok().flatten().and_then(|token| Overlay::open(token).ok());
    let changes = match &overlay {
        Some(overlay) => list(overlay.summary()),
        None => Some("they can't be read".to_owned()),
    };

    let mut sentences = Vec::new();
    if let Some(changes) = changes {
        sentences.push(format!(
            "{token} has changes that SoftHSM doesn't see ({changes}). They are in strongroom.changes there, and \
             apply only after `strongroom softhsm on`."
        ));
    }
    if overlay.is_some_and(|overlay| overlay.keeps_retired_pins()) {
        sentences.push(format!(
            "{token} keeps PINs in strongroom.changes that decrypt its keys even after they are replaced. To end \
             that, log in once as that file's owner after `strongroom softhsm on`."
        ));
    }
    if sentences.is_empty() { None } else { Some(sentences.join(" ")) }
}

fn list(Summary { new, changed, deleted, pins }: Summary) -> Option<String> {
    let kinds = [
        (new, "new object"),
        (changed, "changed object"),
        (deleted, "deleted object"),
        (pins, "changed PIN"),
    ];
    let parts: Vec<_> = kinds
        .into_iter()
        .filter(|(number, _)| *number > 0)
        .map(|(number, kind)| count(number, kind))
        .collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}
