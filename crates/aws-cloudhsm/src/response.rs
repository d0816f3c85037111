//! Decodes the input of an operation, and encodes its output as a response.
//!
//! Outputs are serialized directly from their types. They can't pass through a JSON [`Value`], because CBOR
//! encodes a timestamp as a tagged number, which a `Value` can't represent.

use serde::de::DeserializeOwned;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::Value;
use strongroom_aws::{Caller, Exception, Protocol};

use crate::shapes::*;
use crate::{errors, next_token};

/// The result of an operation, which can be written as the members of a response.
pub trait Output {
    /// Writes the top-level members of the response, apart from `NextToken`.
    ///
    /// # Errors
    ///
    /// Returns the serializer's error.
    fn write<M: SerializeMap>(&self, members: &mut M) -> Result<(), M::Error>;

    /// Returns the position of the page's last item, if the output is a page and more pages follow.
    fn page_end(&self) -> Option<&Position> {
        None
    }
}

/// An output, with the token for the next page if the output is a page and more pages follow.
struct PagedOutput<O> {
    output: O,
    next_token: Option<String>,
}

/// Calls `method` with the validated input of an operation, and encodes the method's output.
///
/// # Errors
///
/// Returns the error of `method`. Also fails if `NextToken` belongs to another request.
pub fn respond<I: DeserializeOwned, O: Output>(
    caller: &Caller,
    operation: &str,
    mut input: Value,
    protocol: Protocol,
    method: impl FnOnce(I) -> Result<O, Exception>,
) -> Result<Vec<u8>, Exception> {
    let list = next_token::requested_list(operation, caller, &input);
    next_token::replace_with_position(&list, &mut input)?;

    // The input has been validated against the model, so a failure here is an internal error: the model and
    // the input type disagree.
    let input = serde_json::from_value(input)
        .map_err(|error| errors::internal(format!("The request can't be read: {error}.")))?;
    let output = method(input)?;

    let next_token = output.page_end().map(|position| list.token(&String::from(position.clone())));
    protocol.write(&PagedOutput { output, next_token }).map_err(|error| errors::internal(error.to_string()))
}

impl<O: Output> Serialize for PagedOutput<O> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut members = serializer.serialize_map(None)?;
        self.output.write(&mut members)?;
        write_optional(&mut members, "NextToken", &self.next_token)?;
        members.end()
    }
}

/// Implements [`Output`] for types that are the only member of their response. The member is named after the
/// type.
macro_rules! only_member {
    ($($output:ident),+) => {$(
        impl Output for $output {
            fn write<M: SerializeMap>(&self, members: &mut M) -> Result<(), M::Error> {
                members.serialize_entry(stringify!($output), self)
            }
        }
    )+};
}

only_member!(Backup, Cluster, DestinationBackup, Hsm, HsmId);

/// Implements [`Output`] for pages. Each entry is an item type, and the name of the member that lists the
/// items.
macro_rules! pages {
    ($($item:ident $name:literal),+) => {$(
        impl Output for Page<$item> {
            fn write<M: SerializeMap>(&self, members: &mut M) -> Result<(), M::Error> {
                members.serialize_entry($name, &self.items)
            }

            fn page_end(&self) -> Option<&Position> {
                self.next_token.as_ref()
            }
        }
    )+};
}

pages!(Backup "Backups", Cluster "Clusters", Tag "TagList");

impl Output for () {
    fn write<M: SerializeMap>(&self, _: &mut M) -> Result<(), M::Error> {
        Ok(())
    }
}

impl Output for InitializeClusterOutput {
    fn write<M: SerializeMap>(&self, members: &mut M) -> Result<(), M::Error> {
        members.serialize_entry("State", &self.state)?;
        write_optional(members, "StateMessage", &self.state_message)
    }
}

impl Output for Option<ResourcePolicy> {
    fn write<M: SerializeMap>(&self, members: &mut M) -> Result<(), M::Error> {
        // A resource without a policy is reported with an empty policy, rather than without the member.
        members.serialize_entry("Policy", self.as_ref().map_or("{}", ResourcePolicy::as_str))
    }
}

impl Output for PolicyOutput {
    fn write<M: SerializeMap>(&self, members: &mut M) -> Result<(), M::Error> {
        members.serialize_entry("ResourceArn", &self.resource_arn)?;
        self.policy.write(members)
    }
}

fn write_optional<M: SerializeMap>(
    members: &mut M,
    name: &str,
    value: &Option<impl Serialize>,
) -> Result<(), M::Error> {
    match value {
        Some(value) => members.serialize_entry(name, value),
        None => Ok(()),
    }
}
