//! Searches for objects. Any node finds the token objects. The session objects are on each node where this
//! process has created some.

use std::collections::VecDeque;

use strongroom_model::{
    AttributeType, Attributes, Handle, ObjectInfo, ObjectLocation, Result, ReturnCode, limits,
};
use strongroom_wire::{Found, Request, Response};

use crate::client::Client;
use crate::nodes::selection::Route;
use crate::send::Patience;

/// A search. The default one finds nothing.
#[derive(Debug, Default)]
pub struct Search {
    template: Attributes,
    /// The nodes that may have more objects.
    sources: VecDeque<Source>,
}

/// A node to ask.
#[derive(Debug, PartialEq, Eq)]
struct Source {
    route: Route,
    /// Only objects with higher handles are wanted.
    after: Option<Handle>,
}

impl Search {
    /// Prepares the search for the objects that have all these attributes.
    pub fn new(client: &Client, template: Attributes) -> Self {
        let nodes = client.used_nodes().into_iter().map(Route::Node);
        Self { sources: plan(template.bool(AttributeType::TOKEN), nodes), template }
    }

    /// Reports whether a node may have more objects.
    pub fn has_more(&self) -> bool {
        !self.sources.is_empty()
    }

    /// Asks the next node by means of `send`, and returns the objects that it has found.
    ///
    /// # Errors
    ///
    /// That of `send`, if no other node can find the token objects.
    pub fn ask(
        &mut self,
        send: impl FnOnce(&Request, Route, Patience) -> Result<Response>,
    ) -> Result<Vec<ObjectInfo>> {
        let Some(&Source { route, after }) = self.sources.front() else { return Ok(Vec::new()) };
        let request =
            Request::Find { template: self.template.clone(), after, limit: limits::MAX_FOUND as u32 };
        // All nodes have the token objects, so there's no need to wait for a node that is disconnected from
        // its cluster.
        let patience = match route {
            Route::Node(_) if wants_tokens(after) => Patience::TryOnce,
            _ => Patience::Reconnect,
        };
        let Found { mut objects, mut more } = match send(&request, route, patience) {
            Ok(response) => response.into_found()?,
            Err(error) if route == Route::Any || error.code == ReturnCode::USER_NOT_LOGGED_IN => {
                return Err(error);
            }
            // Another node finds the token objects. If this one is only disconnected from its cluster, it
            // still finds its session objects. Otherwise they are lost.
            Err(_) => {
                self.sources.pop_front();
                if wants_tokens(after) {
                    self.sources.push_front(Source { route, after: Some(Handle(Handle::MAX_TOKEN)) });
                    self.sources.push_front(Source { route: Route::Any, after });
                }
                return Ok(Vec::new());
            }
        };
        self.sources.pop_front();
        if route == Route::Any && !self.sources.is_empty() {
            // This node answered instead of one that failed. The search asks each node for its session
            // objects separately.
            let tokens =
                objects.partition_point(|object| object.handle.location() == ObjectLocation::Cluster);
            more &= tokens == objects.len();
            objects.truncate(tokens);
        }
        if let (true, Some(last)) = (more, objects.last()) {
            self.sources.push_front(Source { route, after: Some(last.handle) });
        }
        Ok(objects)
    }
}

/// Asks the first node for all objects, and the others in `nodes` for their session objects only. Session
/// objects have higher handles than token objects.
fn plan(token: Option<bool>, nodes: impl Iterator<Item = Route>) -> VecDeque<Source> {
    let only_session = Some(Handle(Handle::MAX_TOKEN));
    if token == Some(true) {
        return VecDeque::from([Source { route: Route::Any, after: None }]);
    }
    let mut plan: VecDeque<_> = nodes.map(|route| Source { route, after: only_session }).collect();
    if token.is_none() {
        match plan.front_mut() {
            Some(first) => first.after = None,
            None => plan.push_back(Source { route: Route::Any, after: None }),
        }
    }
    plan
}

/// Reports whether token objects may have higher handles than this one.
fn wants_tokens(after: Option<Handle>) -> bool {
    after.is_none_or(|after| after.0 < Handle::MAX_TOKEN)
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
