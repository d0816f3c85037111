//! The pages of lists.

use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};
use strongroom_aws::Exception;
use strongroom_aws::paging::{List, take_page};

use crate::access::ApiCall;
use crate::errors;

/// The greatest number of items in a page, whatever `MaxResults` is.
const MAX_PAGE: usize = 100;

/// The page that a request asks for.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Paging {
    max_results: Option<usize>,
    next_token: Option<String>,
}

/// The answer with a page.
pub(crate) struct Page<T> {
    /// The member with the items.
    name: &'static str,
    items: Vec<T>,
    next_token: Option<String>,
}

impl Paging {
    /// Returns a page of a list. `items` are sorted by their keys.
    pub(crate) fn page<T>(
        &self,
        call: &ApiCall<'_>,
        name: &'static str,
        items: impl IntoIterator<Item = (String, T)>,
    ) -> Result<Page<T>, Exception> {
        let (caller, of) = (call.caller, &call.input["CertificateAuthorityArn"]);
        let list = List(format!("{name} {} {} {of}", caller.account, caller.region));
        let after = self.next_token.as_deref().map(|token| list.key(token)).transpose().map_err(|_| {
            errors::invalid_next_token("NextToken belongs to another request: use that of the previous page.")
        })?;
        let rest = items.into_iter().filter(|(key, _)| after.as_ref().is_none_or(|after| key > after));
        let (items, last) = take_page(rest, self.max_results.unwrap_or(MAX_PAGE).min(MAX_PAGE));
        Ok(Page { name, items, next_token: last.map(|key| list.token(&key)) })
    }
}

impl<T: Serialize> Serialize for Page<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut members = to.serialize_map(Some(1 + usize::from(self.next_token.is_some())))?;
        members.serialize_entry(self.name, &self.items)?;
        if let Some(token) = &self.next_token {
            members.serialize_entry("NextToken", token)?;
        }
        members.end()
    }
}
