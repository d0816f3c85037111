//! Filtering, sorting and pagination for the operations that return lists.

use strongroom_aws::paging::take_page;

use crate::shapes::{Page, Position};

/// The direction in which a list is sorted by [`Position`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SortOrder {
    Ascending,
    Descending,
}

/// Sorts items by their positions, and returns up to `size` of the items that follow the position `after`.
pub(super) fn page<T>(
    mut items: Vec<(Position, T)>,
    order: SortOrder,
    after: Option<&Position>,
    size: usize,
) -> Page<T> {
    let is_ascending = order == SortOrder::Ascending;
    items.sort_by(|(a, _), (b, _)| if is_ascending { a.cmp(b) } else { b.cmp(a) });
    if let Some(after) = after {
        items.retain(|(position, _)| if is_ascending { position > after } else { position < after });
    }

    let (items, next_token) = take_page(items, size);
    Page { items, next_token }
}

/// Returns the page size for a request's `MaxResults`. The default is the operation's maximum.
pub(super) fn page_size(requested: Option<u32>, max: u32) -> usize {
    requested.unwrap_or(max).clamp(1, max) as usize
}

/// Returns whether `value` is among the values of a filter. An absent filter lets every item pass, even an
/// item that has no value.
pub(super) fn passes_filter<T: PartialEq<V>, V: ?Sized>(filter: &Option<Vec<T>>, value: Option<&V>) -> bool {
    let Some(allowed) = filter else { return true };
    value.is_some_and(|value| allowed.iter().any(|candidate| candidate == value))
}
