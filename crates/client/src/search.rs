//! A paginated search for objects across the nodes of a cluster.
//!
//! Token objects are replicated, so any node can find them. Each session object exists on only one node, so
//! the search also queries every node on which this process has created session objects.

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
    queries: VecDeque<Query>,
}

/// A pending query to one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Query {
    route: Route,
    /// The pagination cursor: only objects with a higher handle are returned.
    after: Option<Handle>,
}

impl Search {
    /// Prepares a search for the objects that have all the attributes in `template`.
    pub fn new(client: &Client, template: Attributes) -> Self {
        let nodes = client.used_nodes().into_iter().map(Route::Node);
        Self { queries: plan(template.bool(AttributeType::TOKEN), nodes), template }
    }

    /// Returns whether another page may contain more objects.
    pub fn has_more(&self) -> bool {
        !self.queries.is_empty()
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
        let Some(&query) = self.queries.front() else { return Ok(Vec::new()) };
        let Query { route, after } = query;
        let request =
            Request::Find { template: self.template.clone(), after, limit: limits::MAX_FOUND as u32 };

        // Don't wait for a particular node if the query includes token objects, because any other node can
        // return those.
        let policy = match route {
            Route::Node(_) if query.includes_token_objects() => ReconnectPolicy::TryOnce,
            _ => ReconnectPolicy::Reconnect,
        };

        match send(&request, route, policy) {
            Ok(response) => Ok(self.advance(route, response.into_found()?)),
            Err(error) if route == Route::Any || error.code == ReturnCode::USER_NOT_LOGGED_IN => Err(error),
            // One node has failed. The search continues with the other nodes.
            Err(_) => {
                self.replace_failed_query(query);
                Ok(Vec::new())
            }
        }
    }

    /// Moves the search past a page that the first query returned, and returns the page's objects.
    fn advance(&mut self, route: Route, Found { mut objects, mut more }: Found) -> Vec<ObjectInfo> {
        self.queries.pop_front();

        // `Route::Any` with more queries behind it means that this query fetches token objects in place of a
        // failed node. Drop its session objects, because the remaining queries return those. A page is sorted
        // by handle, which puts the token objects first.
        if route == Route::Any && !self.queries.is_empty() {
            let token_count =
                objects.partition_point(|object| object.handle.location() == ObjectLocation::Cluster);
            more &= token_count == objects.len();
            objects.truncate(token_count);
        }

        if more && let Some(last) = objects.last() {
            self.queries.push_front(Query { route, after: Some(last.handle) });
        }
        objects
    }

    /// Removes the first query, whose node has failed.
    ///
    /// If that query still had token objects to return, a query to any node fetches them instead. The failed
    /// node then gets one more query for its session objects, which it can still search if it's merely
    /// disconnected from its cluster. If it has stopped, those objects are lost.
    fn replace_failed_query(&mut self, failed: Query) {
        self.queries.pop_front();
        if failed.includes_token_objects() {
            self.queries.push_front(Query { route: failed.route, after: AFTER_TOKEN_OBJECTS });
            self.queries.push_front(Query { route: Route::Any, after: failed.after });
        }
    }
}

impl Query {
    fn includes_token_objects(self) -> bool {
        self.after.is_none_or(|after| after.0 < Handle::MAX_TOKEN)
    }
}

/// Returns the initial queries of a search. `token` is the template's value of `CKA_TOKEN`, and `nodes` are
/// the nodes that may have session objects.
fn plan(token: Option<bool>, nodes: impl Iterator<Item = Route>) -> VecDeque<Query> {
    let any_node = Query { route: Route::Any, after: None };
    if token == Some(true) {
        return VecDeque::from([any_node]);
    }

    // Query each node for its session objects. If the template doesn't set `CKA_TOKEN`, token objects can
    // match too, so let the first query include them.
    let mut queries: VecDeque<_> = nodes.map(|route| Query { route, after: AFTER_TOKEN_OBJECTS }).collect();
    if token.is_none() {
        match queries.front_mut() {
            Some(first) => first.after = None,
            None => queries.push_back(any_node),
        }
    }
    queries
}

#[cfg(test)]
mod tests {
    use strongroom_model::NodeId;

    use super::*;

    #[test]
    fn only_nodes_that_can_have_objects_are_asked() {
        let nodes = || [NodeId(1), NodeId(2)].into_iter().map(Route::Node);
        let routes = |plan: VecDeque<Query>| plan.iter().map(|query| query.route).collect::<Vec<_>>();
        assert_eq!(routes(plan(Some(true), nodes())), [Route::Any]);
        assert_eq!(routes(plan(Some(false), nodes())), nodes().collect::<Vec<_>>());
        assert_eq!(routes(plan(None, nodes())), nodes().collect::<Vec<_>>());
        assert_eq!(routes(plan(None, std::iter::empty())), [Route::Any]);
        let only_session = Some(Handle(Handle::MAX_TOKEN));
        let behind = plan(None, nodes()).iter().map(|query| query.after).collect::<Vec<_>>();
        assert_eq!(behind, [None, only_session]);
        assert_eq!(plan(Some(false), nodes())[0].after, only_session);
    }
}
