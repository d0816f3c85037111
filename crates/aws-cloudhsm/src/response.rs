//! Decodes the input of an operation, and encodes its output.
//!
//! Outputs are typed, because a time is a tagged number in CBOR, which a [`Value`] can't hold.

use serde::de::DeserializeOwned;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::Value;
use strongroom_aws::{Caller, Exception, Protocol};

use crate::shapes::*;
use crate::{errors, next_token as tokens};

/// What an operation returns.
pub trait Output {
    /// Writes the members of the answer.
    ///
    /// # Errors
    ///
    /// The encoder's.
    fn write<M: SerializeMap>(&self, members: &mut M) -> Result<(), M::Error>;

    /// Returns the position of the page's end, if there are more pages.
    fn page_end(&self) -> Option<&Position> {
        None
    }
}

/// An output with the token for the next page.
struct PagedOutput<O> {
    output: O,
    next_token: Option<String>,
}

/// Calls `method` with the checked input of an operation, and encodes its output.
///
/// # Errors
///
/// Those of `method`, and the one for a `NextToken` of another request.
pub fn answer<I: DeserializeOwned, O: Output>(
    caller: &Caller,
    operation: &str,
    mut input: Value,
    protocol: Protocol,
    method: impl FnOnce(I) -> Result<O, Exception>,
) -> Result<Vec<u8>, Exception> {
    let list = tokens::list_of(operation, caller, &input);
    tokens::open_token(&list, &mut input)?;
    // This fails only if the model and the shapes disagree.
    let input = serde_json::from_value(input)
        .map_err(|error| errors::internal(format!("The request can't be read: {error}.")))?;
    let output = method(input)?;
    let next_token = output.page_end().map(|position| list.token(&String::from(position.clone())));
    protocol.write(&PagedOutput { output, next_token }).map_err(errors::internal)
}

impl<O: Output> Serialize for PagedOutput<O> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut members = to.serialize_map(None)?;
        self.output.write(&mut members)?;
        optional(&mut members, "NextToken", &self.next_token)?;
        members.end()
    }
}

/// Defines outputs that are the only member of their answer, under the name of their type.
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

/// Defines pages by the type of their items, and the name of the list.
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
        optional(members, "StateMessage", &self.state_message)
    }
}

impl Output for Option<ResourcePolicy> {
    fn write<M: SerializeMap>(&self, members: &mut M) -> Result<(), M::Error> {
        members.serialize_entry("Policy", self.as_ref().map_or("{}", ResourcePolicy::as_str))
    }
}

impl Output for PolicyOutput {
    fn write<M: SerializeMap>(&self, members: &mut M) -> Result<(), M::Error> {
        members.serialize_entry("ResourceArn", &self.resource_arn)?;
        self.policy.write(members)
    }
}

/// Writes a member if it has a value.
fn optional<M: SerializeMap>(
    members: &mut M,
    name: &str,
    value: &Option<impl Serialize>,
) -> Result<(), M::Error> {
    value.iter().try_for_each(|value| members.serialize_entry(name, value))
}
