//! Object searches: `C_FindObjectsInit`, `C_FindObjects` and `C_FindObjectsFinal`.

use std::collections::VecDeque;

use cryptoki_sys::{CK_OBJECT_HANDLE, CK_ULONG};
use strongroom_client::{ReconnectPolicy, Route, SendOptions};
use strongroom_model::{Error, Handle, Profile, Result, ReturnCode, Role, UnusualAnswer};
use strongroom_wire::{Request, Response};

use crate::abi::template::Template;
use crate::abi::{OutPtr, narrow, to_usize};
use crate::device::call_details;
use crate::session::Session;
use crate::sync::lock;
use crate::watched;

/// The maximum number of objects that are cached from one response. An application that finds many objects
/// rarely uses them all.
const MAX_CACHED_OBJECTS: usize = 64;

/// A search that `C_FindObjectsInit` has started.
pub(crate) struct Search {
    /// The objects that nodes have returned, and that the application hasn't received yet.
    found: VecDeque<Handle>,
    /// The searches on the nodes. An imitated device may turn the application's template into several.
    node_searches: Vec<strongroom_client::Search>,
}

/// Implements `C_FindObjectsInit`, and fetches the first results.
pub(crate) fn find_init(session: &Session, template: Template<'_>) -> Result<()> {
    let mut active_search = lock(&session.search);
    if active_search.is_some() {
        let message = "another search is active; end it with C_FindObjectsFinal";
        return Err(Error::new(ReturnCode::OPERATION_ACTIVE, message));
    }

    let templates = match template.search_criteria()? {
        Some(criteria) => session.device().search_templates(criteria),
        // No object can match the template, so the search is empty.
        None => Vec::new(),
    };
    let node_searches =
        templates.into_iter().map(|template| strongroom_client::Search::new(session.client(), template));

    let mut search = Search { found: VecDeque::new(), node_searches: node_searches.collect() };
    search.fetch_more(session)?;
    *active_search = Some(search);
    Ok(())
}

/// Implements `C_FindObjects`. With some imitated devices, a NULL array only requests the number of objects,
/// and doesn't advance the search.
pub(crate) fn find(
    session: &Session,
    objects: OutPtr<CK_OBJECT_HANDLE>,
    capacity: CK_ULONG,
    count: OutPtr<CK_ULONG>,
) -> Result<()> {
    count.check_not_null()?;
    let is_count_query = objects.is_null() && session.device().allows_count_query();
    if capacity > 0 && !is_count_query {
        objects.check_not_null()?;
    }

    let mut active_search = lock(&session.search);
    let search = active_search.as_mut().ok_or_else(no_active_search)?;
    let capacity = to_usize(capacity);
    if is_count_query {
        return count.put(narrow(search.count_up_to(session, capacity)?)?);
    }

    // A fault plan can demand one result per call, to test that the application keeps calling.
    let limit =
        if watched::fault_plan_demands(UnusualAnswer::ShortPage) { capacity.min(1) } else { capacity };
    let handles = search.take_up_to(session, limit)?;
    if !handles.is_empty() {
        objects.put_all(&handles)?;
    }
    count.put(narrow(handles.len())?)
}

/// Implements `C_FindObjectsFinal`.
pub(crate) fn find_final(session: &Session) -> Result<()> {
    lock(&session.search).take().map(drop).ok_or_else(no_active_search)
}

impl Search {
    /// Returns the number of remaining objects, but at most `limit`, without consuming them.
    fn count_up_to(&mut self, session: &Session, limit: usize) -> Result<usize> {
        while self.found.len() < limit && self.can_fetch_more() {
            self.fetch_more(session)?;
        }
        Ok(self.found.len().min(limit))
    }

    /// Consumes up to `limit` objects, and returns the application's handles for them.
    fn take_up_to(&mut self, session: &Session, limit: usize) -> Result<Vec<CK_OBJECT_HANDLE>> {
        let mut handles = Vec::new();
        while handles.len() < limit && (!self.found.is_empty() || self.can_fetch_more()) {
            if self.found.is_empty() {
                self.fetch_more(session)?;
            }

            let count = self.found.len().min(limit - handles.len());
            for object in self.found.drain(..count) {
                handles.push(session.slot().application_handle(object)?);
            }
        }
        Ok(handles)
    }

    fn can_fetch_more(&self) -> bool {
        self.node_searches.iter().any(strongroom_client::Search::has_more)
    }

    /// Requests the next results from a node, if any are left, and appends them to `found`.
    fn fetch_more(&mut self, session: &Session) -> Result<()> {
        let Some(search) = self.node_searches.iter_mut().find(|search| search.has_more()) else {
            return Ok(());
        };
        let mut objects =
            search.fetch_page(|request, route, reconnect| send_search(session, request, route, reconnect))?;

        // A security officer may see only public objects (PKCS#11 usage guide, "Read/write session states").
        // Nodes also return private objects to officers, because `strongroom key` needs them. So with the
        // `standard` profile, the module removes those objects here.
        let slot = session.slot();
        if slot.role() == Some(Role::Admin) && slot.profile_settings().profile == Profile::Standard {
            objects.retain(|object| !object.private);
        }

        let creator = None;
        for object in &mut objects {
            slot.register_object(object, creator);
        }
        self.found.extend(objects.iter().map(|object| object.handle));
        for object in objects.into_iter().take(MAX_CACHED_OBJECTS) {
            slot.cache_object(object);
        }
        Ok(())
    }
}

/// Sends one request of a search. [`Session::call`] always waits for a reconnect, so a request that must not
/// wait goes directly to the client, and is recorded here.
fn send_search(
    session: &Session,
    request: &Request,
    route: Route,
    reconnect: ReconnectPolicy,
) -> Result<Response> {
    if reconnect == ReconnectPolicy::Reconnect {
        return session.call(route, request);
    }

    let options = SendOptions { route, session: session.handle(), reconnect, ..SendOptions::default() };
    let reply = session.client().send(request, options)?;
    call_details::record_request(session, request, &[], Some(&reply));
    Ok(reply.response)
}

fn no_active_search() -> Error {
    Error::new(ReturnCode::OPERATION_NOT_INITIALIZED, "no search is active; begin one with C_FindObjectsInit")
}
