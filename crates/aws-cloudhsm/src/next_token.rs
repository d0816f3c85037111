//! Converts between `NextToken` and the position of a page's end.

use serde_json::Value;
use strongroom_aws::paging::List;
use strongroom_aws::{Caller, Exception};

use crate::errors;
use crate::shapes::Position;

/// Returns the list that a request asks for: its operation, account, region and filters, without the page.
pub(crate) fn list_of(operation: &str, caller: &Caller, request: &Value) -> List {
    let mut request = request.clone();
    if let Value::Object(members) = &mut request {
        members.remove("NextToken");
        members.remove("MaxResults");
    }
    List(format!("{operation}\n{}\n{}\n{request}", caller.account, caller.region))
}

/// Replaces the token in a request by its position.
pub(crate) fn open_token(list: &List, request: &mut Value) -> Result<(), Exception> {
    let Some(token) = request.get_mut("NextToken") else { return Ok(()) };
    let position =
        list.key(token.as_str().unwrap_or_default()).ok().filter(|key| key.parse::<Position>().is_ok());
    let position = position.ok_or_else(|| {
        errors::invalid(
            "NextToken belongs to another request. Request the first page without it, and don't change Filters or the \
             order between pages.",
        )
    })?;
    *token = Value::String(position);
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::constraints::NEXT_TOKEN;
    use crate::shapes::Timestamp;

    #[test]
    fn the_longest_key_has_a_token() {
        let caller = Caller::new("123456789012".parse().unwrap(), "us-east-1".parse().unwrap(), "");
        let list = list_of("ListTags", &caller, &json!({"ResourceId": "x", "MaxResults": 1}));
        for id in ["a".to_owned(), "\u{10330}".repeat(128)] {
            let position = Position { created: Timestamp::from_millis(-1), id };
            let token = list.token(&String::from(position.clone()));
            assert_eq!(NEXT_TOKEN.violation(&token), None);
            assert_eq!(list.key(&token).unwrap().parse(), Ok(position));
        }
    }
}
