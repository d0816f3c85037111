//! `C_FindObjects` and the functions around it.

use std::collections::VecDeque;

use cryptoki_sys::{CK_OBJECT_HANDLE, CK_ULONG};
use strongroom_client::{Patience, SendOptions};
use strongroom_model::{Error, Handle, Profile, Result, ReturnCode, Role, UnusualAnswer};

use crate::abi::template::Template;
use crate::abi::{OutPtr, narrow, to_usize};
use crate::device::call_details;
use crate::session::Session;
use crate::sync::lock;
use crate::watched;

/// The most objects of one answer that are cached. An application that finds many seldom uses them all.
const REMEMBERED: usize = 64;

/// An active search.
pub(crate) struct Search {
    /// The found objects that the application hasn't got yet.
    found: VecDeque<Handle>,
    /// The searches for the other objects.
    rest: Vec<strongroom_client::Search>,
}

/// `C_FindObjectsInit`: asks the first node.
pub(crate) fn find_init(session: &Session, template: Template<'_>) -> Result<()> {
    let mut current = lock(&session.search);
    if current.is_some() {
        let message = "another search is active; end it with C_FindObjectsFinal";
        return Err(Error::new(ReturnCode::OPERATION_ACTIVE, message));
    }

    let templates =
        template.search_criteria()?.map(|wanted| session.device().searches(wanted)).unwrap_or_default();
    let rest =
        templates.into_iter().map(|template| strongroom_client::Search::new(session.client(), template));
    let mut search = Search { found: VecDeque::new(), rest: rest.collect() };
    search.ask(session)?;
    *current = Some(search);
    Ok(())
}

/// `C_FindObjects`. With some devices, a NULL array asks how many objects there are, and the search stays
/// where it is.
pub(crate) fn find(
    session: &Session,
    objects: OutPtr<CK_OBJECT_HANDLE>,
    room: CK_ULONG,
    count: OutPtr<CK_ULONG>,
) -> Result<()> {
    count.check_not_null()?;
    let counts = objects.is_null() && session.device().counts_found_objects();
    if room > 0 && !counts {
        objects.check_not_null()?;
    }
    let mut search = lock(&session.search);
    let search = search.as_mut().ok_or_else(no_search)?;
    let room = to_usize(room);
    if counts {
        while search.found.len() < room && search.has_more() {
            search.ask(session)?;
        }
        return count.put(narrow(search.found.len().min(room))?);
    }

    let room = if watched::plan_demands(UnusualAnswer::ShortPage) { room.min(1) } else { room };
    let mut batch: Vec<CK_OBJECT_HANDLE> = Vec::new();
    while batch.len() < room && (!search.found.is_empty() || search.has_more()) {
        if search.found.is_empty() {
            search.ask(session)?;
        }
        let taken = search.found.len().min(room - batch.len());
        for object in search.found.drain(..taken) {
            batch.push(session.slot().application_handle(object)?);
        }
    }
    if !batch.is_empty() {
        objects.put_all(&batch)?;
    }
    count.put(narrow(batch.len())?)
}

/// `C_FindObjectsFinal`.
pub(crate) fn find_final(session: &Session) -> Result<()> {
    lock(&session.search).take().map(drop).ok_or_else(no_search)
}

impl Search {
    fn has_more(&self) -> bool {
        self.rest.iter().any(strongroom_client::Search::has_more)
    }

    /// Asks the next node, if there is one.
    fn ask(&mut self, session: &Session) -> Result<()> {
        let Some(rest) = self.rest.iter_mut().find(|rest| rest.has_more()) else { return Ok(()) };
        let mut objects = rest.ask(|request, route, patience| {
            if patience == Patience::Reconnect {
                return session.call(route, request);
            }
            let options =
                SendOptions { route, session: session.handle(), patience, ..SendOptions::default() };
            let answer = session.client().send(request, options)?;
            call_details::record_request(session, request, &[], Some(&answer));
            Ok(answer.response)
        })?;
        // An SO has access to public objects only (PKCS#11 usage guide, "Read/write session states"). Nodes
        // show officers more, for `strongroom key`.
        if session.slot().role() == Some(Role::Admin)
            && session.slot().profile_settings().profile == Profile::Standard
        {
            objects.retain(|object| !object.private);
        }
        objects.iter_mut().for_each(|object| session.slot().register_object(object, None));
        self.found.extend(objects.iter().map(|object| object.handle));
        for object in objects.into_iter().take(REMEMBERED) {
            session.slot().cache_object(object);
        }
        Ok(())
    }
}

fn no_search() -> Error {
    Error::new(ReturnCode::OPERATION_NOT_INITIALIZED, "no search is active; begin one with C_FindObjectsInit")
}
