//! Converts the `NextToken` of a request to the position at which the previous page ended.

use serde_json::Value;
use strongroom_aws::paging::List;
use strongroom_aws::{Caller, Exception};

use crate::errors;
use crate::shapes::Position;

/// Returns the identity of the list that a request pages through. A token is valid only for a list with the
/// same identity: the same operation, account, region and input, apart from `NextToken` and `MaxResults`.
pub(crate) fn requested_list(operation: &str, caller: &Caller, input: &Value) -> List {
    let mut input = input.clone();
    if let Value::Object(members) = &mut input {
        members.remove("NextToken");
        members.remove("MaxResults");
    }

    List(format!("{operation}\n{}\n{}\n{input}", caller.account, caller.region))
}

/// Replaces the `NextToken` in an input with the text of the [`Position`] that the token contains, so that
/// the member can be deserialized as a position. Fails if the token doesn't belong to `list`.
pub(crate) fn replace_with_position(list: &List, input: &mut Value) -> Result<(), Exception> {
    let Some(token) = input.get_mut("NextToken") else { return Ok(()) };

    match list.key(token.as_str().unwrap_or_default()) {
        Ok(position) if position.parse::<Position>().is_ok() => {
            *token = Value::String(position);
            Ok(())
        }
        _ => Err(errors::invalid(
            "NextToken belongs to another request. Request the first page without it, and don't change Filters or the \
             order between pages.",
        )),
    }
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
        let list = requested_list("ListTags", &caller, &json!({"ResourceId": "x", "MaxResults": 1}));
        for id in ["a".to_owned(), "\u{10330}".repeat(128)] {
            let position = Position { created: Timestamp::from_millis(-1), id };
            let token = list.token(&String::from(position.clone()));
            assert_eq!(NEXT_TOKEN.violation(&token), None);
            assert_eq!(list.key(&token).unwrap().parse(), Ok(position));
        }
    }
}
