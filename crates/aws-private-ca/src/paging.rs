//! Splits the results of list operations into pages, with `MaxResults` and `NextToken`.

use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};
use strongroom_aws::Exception;
use strongroom_aws::paging::{List, take_page};

use crate::access::ApiCall;
use crate::errors;

/// The maximum number of items on a page, even if `MaxResults` is larger.
const MAX_PAGE_SIZE: usize = 100;

/// The members with which a request selects one page of a list.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Paging {
    max_results: Option<usize>,
    next_token: Option<String>,
}

/// The response of a list operation.
pub(crate) struct Page<T> {
    /// The name of the response member that holds the items.
    member: &'static str,
    items: Vec<T>,
    next_token: Option<String>,
}

impl Paging {
    /// Returns the requested page, whose items go into the response member `member`. `items` is the whole
    /// list, in order, with a unique sort key for each item.
    pub(crate) fn page<T>(
        &self,
        call: &ApiCall<'_>,
        member: &'static str,
        items: impl IntoIterator<Item = (String, T)>,
    ) -> Result<Page<T>, Exception> {
        // Each token is bound to a string that identifies its list, so a token from another list is rejected.
        let authority_arn = &call.input["CertificateAuthorityArn"];
        let list = List(format!("{member} {} {} {authority_arn}", call.caller.account, call.caller.region));
        let after = self.next_token.as_deref().map(|token| list.key(token)).transpose().map_err(|_| {
            errors::invalid_next_token(
                "NextToken belongs to another request: use the NextToken from the previous page.",
            )
        })?;

        let remaining = items.into_iter().filter(|(key, _)| after.as_ref().is_none_or(|after| key > after));
        let page_size = self.max_results.unwrap_or(MAX_PAGE_SIZE).min(MAX_PAGE_SIZE);
        let (items, last_key) = take_page(remaining, page_size);
        Ok(Page { member, items, next_token: last_key.map(|key| list.token(&key)) })
    }
}

impl<T: Serialize> Serialize for Page<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let member_count = 1 + usize::from(self.next_token.is_some());
        let mut map = serializer.serialize_map(Some(member_count))?;

        map.serialize_entry(self.member, &self.items)?;
        if let Some(token) = &self.next_token {
            map.serialize_entry("NextToken", token)?;
        }
        map.end()
    }
}
