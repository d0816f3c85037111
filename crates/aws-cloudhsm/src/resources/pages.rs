//! Sorts the items of a list by their positions, and returns a page of them.

use strongroom_aws::paging::take_page;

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
    let (items, next_token) = take_page(items, most);
    Page { items, next_token }
}

/// Returns the number of items in a page.
pub(super) fn size(wanted: Option<u32>, most: u32) -> usize {
    wanted.unwrap_or(most).clamp(1, most) as usize
}
