//! Divides lists into pages. A page begins after the position of the previous page's last item, even if that was deleted.

use crate::shapes::{Page, Position};

/// Returns a page of a list. `position` returns the position of an item.
pub(super) fn page<T>(
    items: Vec<T>,
    ascending: bool,
    after: Option<&Position>,
    most: usize,
    position: impl Fn(&T) -> Position,
) -> Page<T> {
    let mut items: Vec<_> = items.into_iter().map(|item| (position(&item), item)).collect();
    items.sort_by(|(a, _), (b, _)| if ascending { a.cmp(b) } else { b.cmp(a) });
    items.retain(|(at, _)| after.is_none_or(|after| if ascending { at > after } else { at < after }));
    let has_more = items.len() > most;
    items.truncate(most);
    let next_token = items.last().filter(|_| has_more).map(|(at, _)| at.clone());
    Page { items: items.into_iter().map(|(_, item)| item).collect(), next_token }
}

/// Returns the number of items in a page.
pub(super) fn size(wanted: Option<u32>, most: u32) -> usize {
    wanted.unwrap_or(most).clamp(1, most) as usize
}
