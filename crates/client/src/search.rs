//! A paginated search for objects across the nodes of a cluster.
//!
//! Any node can find the token objects. Session objects exist on only one node each, so the search also
//! queries every node on which this process has created any.

use std::collections::VecDeque;

use strongroom_model::{
    AttributeType, Attributes, Handle, ObjectInfo, ObjectLocation, Result, ReturnCode, limits,
};
use strongroom_wire::{Found, Request, Response};

use crate::client::Client;
use crate::nodes::selection::Route;
use crate::send::ReconnectPolicy;

/// The cursor that skips all token objects. Session objects have higher handles than any token object.
const AFTER_TOKEN_OBJECTS: Option<Handle> = Some(Handle(Handle::MAX_TOKEN));

/// The state of a search in progress. The default value is a finished search.
#[derive(Debug, Default)]
pub struct Search {
    template: Attributes,
    /// The queries that may still return objects, in the order in which they are sent.
    sources: VecDeque<Source>,
}

/// A pending query to one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Source {
    route: Route,
    /// The pagination cursor: only objects with a higher handle are returned.
    after: Option<Handle>,
}

impl Search {
    /// Prepares a search for the objects that have all the attributes in `template`.
    pub fn new(client: &Client, template: Attributes) -> Self {
        let nodes = client.used_nodes().into_iter().map(Route::Node);
        Self { sources: plan(template.bool(AttributeType::TOKEN), nodes), template }
    }

    /// Returns whether another page may contain more objects.
    pub fn has_more(&self) -> bool {
        !self.sources.is_empty()
    }

    /// Fetches the next page of objects, using `send` to deliver the request. A page can be empty even though
    /// [`Self::has_more`] is still true.
    ///
    /// # Errors
    ///
    /// Returns the error of `send` if the login has ended, or if no node can search the token objects.
    pub fn fetch_page(
        &mut self,
        send: impl FnOnce(&Request, Route, ReconnectPolicy) -> Result<Response>,
    ) -> Result<Vec<ObjectInfo>> {
        let Some(&source) = self.sources.front() else { return Ok(Vec::new()) };
        let Source { route, after } = source;
        let request =
            Request::Find { template: self.template.clone(), after, limit: limits::MAX_FOUND as u32 };

        // Every node has the token objects, so there is no need to wait for this
        // particular node to reconnect.
        let policy = match route {
            Route::Node(_) if source.includes_token_objects() => ReconnectPolicy::TryOnce,
            _ => ReconnectPolicy::Reconnect,
        };

        match send(&request, route, policy) {
            Ok(response) => Ok(self.advance(route, response.into_found()?)),
            Err(error) if route == Route::Any || error.code == ReturnCode::USER_NOT_LOGGED_IN => Err(error),
            Err(_) => {
                self.replace_failed_source(source);
                Ok(Vec::new())
            }
        }
    }

    /// Moves the search past a page that came from the first source, and returns the page's objects.
    fn advance(&mut self, route: Route, Found { mut objects, mut more }: Found) -> Vec<ObjectInfo> {
        self.sources.pop_front();

        // This page came from a substitute for a failed node. Keep only its token objects, because the
        // remaining sources query each node for its session objects.
        if route == Route::Any && !self.sources.is_empty() {
            let token_count =
                objects.partition_point(|object| object.handle.location() == ObjectLocation::Cluster);
            more &= token_count == objects.len();
            objects.truncate(token_count);
        }

        if more && let Some(last) = objects.last() {
            self.sources.push_front(Source { route, after: Some(last.handle) });
        }
        objects
    }

    /// Removes the first source, whose node has failed.
    ///
    /// If that source still had token objects to return, any other node takes over that part. The failed node
    /// then gets one more query for its session objects, which it can still search if it's merely
    /// disconnected from its cluster. If it has stopped, those objects are lost.
    fn replace_failed_source(&mut self, failed: Source) {
        self.sources.pop_front();
        if failed.includes_token_objects() {
            self.sources.push_front(Source { route: failed.route, after: AFTER_TOKEN_OBJECTS });
            self.sources.push_front(Source { route: Route::Any, after: failed.after });
        }
    }
}

impl Source {
    fn includes_token_objects(self) -> bool {
        self.after.is_none_or(|after| after.0 < Handle::MAX_TOKEN)
    }
}

/// Returns the initial queries of a search. `token` is the template's value of `CKA_TOKEN`, and `nodes` are
/// the nodes that may have session objects.
fn plan(token: Option<bool>, nodes: impl Iterator<Item = Route>) -> VecDeque<Source> {
    let any_node = Source { route: Route::Any, after: None };
    if token == Some(true) {
        return VecDeque::from([any_node]);
    }

    // Each node is queried for its session objects. If token objects can match too,
    // the first query covers them.
    let mut sources: VecDeque<_> = nodes.map(|route| Source { route, after: AFTER_TOKEN_OBJECTS }).collect();
    if token.is_none() {
        match sources.front_mut() {
            Some(first) => first.after = None,
            None => sources.push_back(any_node),
        }
    }
    sources
}

#[cfg(test)]
mod tests {
    use strongroom_model::NodeId;

    use super::*;

    #[test]
    fn only_nodes_that_can_have_objects_are_asked() {
        let nodes = || [NodeId(1), NodeId(2)].into_iter().map(Route::Node);
        let routes = |plan: VecDeque<Source>| plan.iter().map(|source| source.route).collect::<Vec<_>>();
        assert_eq!(routes(plan(Some(true), nodes())), [Route::Any]);
        assert_eq!(routes(plan(Some(false), nodes())), nodes().collect::<Vec<_>>());
        assert_eq!(routes(plan(None, nodes())), nodes().collect::<Vec<_>>());
        assert_eq!(routes(plan(None, std::iter::empty())), [Route::Any]);
        let only_session = Some(Handle(Handle::MAX_TOKEN));
        let behind = plan(None, nodes()).iter().map(|source| source.after).collect::<Vec<_>>();
        assert_eq!(behind, [None, only_session]);
        assert_eq!(plan(Some(false), nodes())[0].after, only_session);
    }
}
