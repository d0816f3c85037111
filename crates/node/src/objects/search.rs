//! Searches for objects (`C_FindObjects`), and returns the results in pages.
//!
//! Several users' objects can have the same label or ID, so a search hides two kinds of objects. *Duplicates*
//! are other users' objects that a crypto user would mistake for their own (see [`DuplicateFilter`]). Objects
//! are *ambiguous* if an unauthenticated client searches for a label or an ID that several users have used.

use strongroom_model::{
    AttributeType as A, Attributes, Handle, ObjectClass, ObjectInfo, Profile, Result, limits,
};
use strongroom_wire::{Extras, Found, Response};

use super::duplicates::DuplicateFilter;
use super::name_collisions::colliding_classes;
use super::stored_object::StoredObject;
use crate::access::Caller;
use crate::requests::connection::{Connection, NO_SESSION};
use crate::state::Replica;

impl Connection {
    /// Returns whether a search without a login would hide objects, because objects of several users have the
    /// label or the ID in `template`.
    pub fn is_ambiguous_search(&self, template: &Attributes) -> bool {
        let extras = Extras::default();
        let caller = Caller { principal: None, ..self.caller(NO_SESSION, &extras) };
        !caller.ambiguous_classes(&caller.node.replica.read(), template).is_empty()
    }
}

impl Caller<'_> {
    /// Returns one page of the objects that match a template, starting after the handle `after`. The objects
    /// are sorted by handle, which puts token objects before this node's session objects.
    pub(crate) fn find(&self, template: &Attributes, after: Option<Handle>, limit: u32) -> Result<Response> {
        let limit = page_size(limit);
        let class = template.ulong(A::CLASS).and_then(ObjectClass::from_ck);
        if class.is_some_and(ObjectClass::is_built_in) {
            return Ok(Response::Found(self.find_built_in(template, after, limit)));
        }

        // The token objects are skipped if earlier pages have returned them all, or if the template excludes
        // them.
        let is_past_token_objects = after.is_some_and(|after| after.0 >= Handle::MAX_TOKEN);
        let skips_token_objects = is_past_token_objects || template.bool(A::TOKEN) == Some(false);
        let mut objects = if skips_token_objects {
            Vec::new()
        } else {
            self.find_token_objects(template, after, limit + 1)?
        };

        // The search collects up to `limit + 1` objects. The extra object shows that another page follows.
        if objects.len() <= limit {
            self.process_group.search(template, after, |handle, object| {
                if self.is_match(object, template) {
                    objects.push(object.info(handle));
                }
                objects.len() <= limit
            });
        }
        Ok(Response::Found(into_page(objects, limit)))
    }

    /// Returns up to `max_count` matching token objects, without duplicates and ambiguous objects.
    fn find_token_objects(
        &self,
        template: &Attributes,
        after: Option<Handle>,
        max_count: usize,
    ) -> Result<Vec<ObjectInfo>> {
        self.require_cluster_state()?;
        let replica = self.node.replica.read();
        let ambiguous_classes = self.ambiguous_classes(&replica, template);
        let mut duplicates = self.duplicate_filter(&replica, template);

        let visible = self.token_matches(&replica, template, after).filter(|(_, object)| {
            let is_duplicate = duplicates.as_mut().is_some_and(|duplicates| duplicates.hides(object));
            !is_duplicate && !ambiguous_classes.contains(&object.class())
        });
        Ok(visible.take(max_count).map(|(handle, object)| object.info(handle)).collect())
    }

    /// Returns one page of the duplicates that [`Self::find`] hides from a crypto user.
    pub(crate) fn find_duplicates(
        &self,
        template: &Attributes,
        after: Option<Handle>,
        limit: u32,
    ) -> Result<Response> {
        self.require_cluster_state()?;
        let limit = page_size(limit);
        let replica = self.node.replica.read();
        let Some(mut duplicates) = self.duplicate_filter(&replica, template) else {
            return Ok(Response::Found(into_page(Vec::new(), limit)));
        };

        let hidden =
            self.token_matches(&replica, template, after).filter(|(_, object)| duplicates.hides(object));
        let objects = hidden.take(limit + 1).map(|(handle, object)| object.info(handle)).collect();
        Ok(Response::Found(into_page(objects, limit)))
    }

    /// Returns the filter that hides other users' duplicates from a crypto user. The `cloudhsm` profile has
    /// no such filter, because CloudHSM finds the public objects of all users.
    fn duplicate_filter<'a>(
        &'a self,
        replica: &'a Replica,
        template: &'a Attributes,
    ) -> Option<DuplicateFilter<'a>> {
        if self.profile == Profile::CloudHsm {
            return None;
        }
        Some(DuplicateFilter::new(replica, self.crypto_user()?, template))
    }

    /// Returns the classes that an unauthenticated search for a label or an ID must hide, because the node
    /// can't know which user's object the client wants.
    ///
    /// A search without a label or an ID hides nothing. Clients don't repeat such a listing after a login, so
    /// they would never see the hidden objects.
    fn ambiguous_classes(&self, replica: &Replica, template: &Attributes) -> Vec<ObjectClass> {
        let has_name = [A::LABEL, A::ID]
            .into_iter()
            .any(|name| template.bytes(name).is_some_and(|value| !value.is_empty()));
        if self.principal.is_some() || !has_name {
            return Vec::new();
        }

        let matches = self.token_matches(replica, template, None).map(|(_, object)| object);
        colliding_classes(matches).into_iter().map(|(class, _)| class).collect()
    }

    /// Returns the token objects that match a template and that the caller can find, starting after the
    /// handle `after`.
    fn token_matches<'r>(
        &self,
        replica: &'r Replica,
        template: &Attributes,
        after: Option<Handle>,
    ) -> impl Iterator<Item = (Handle, &'r StoredObject)> {
        replica.candidate_objects(template, after).filter(move |(_, object)| self.is_match(object, template))
    }

    /// Returns whether a search returns an object: it must match the template, and the caller must be allowed
    /// to find it.
    fn is_match(&self, object: &StoredObject, template: &Attributes) -> bool {
        // Key material normally never matches. SoftHSM compares it like any other attribute, so in SoftHSM
        // mode it's unsealed for a caller who has the owner's rights.
        let compares_secrets = self.node.imitates_softhsm()
            && template.iter().any(|(attribute, _)| attribute.is_key_material())
            && self.has_owner_rights(object);

        let matches = if compares_secrets {
            let unsealed = object.unseal(&self.node.masking);
            unsealed.is_ok_and(|attributes| object.with_attributes(attributes).matches(template))
        } else {
            object.matches(template)
        };
        matches && self.can_find(object)
    }

    /// Returns one page of the matching objects that describe the token.
    fn find_built_in(&self, template: &Attributes, after: Option<Handle>, limit: usize) -> Found {
        let objects = self
            .built_in_objects()
            .into_iter()
            .filter(|(handle, object)| after.is_none_or(|after| *handle > after) && object.matches(template))
            .map(|(handle, object)| object.info(handle))
            .collect();
        into_page(objects, limit)
    }
}

fn page_size(limit: u32) -> usize {
    (limit as usize).clamp(1, limits::MAX_FOUND)
}

/// Returns a page with the first `limit` objects, which also reports whether more objects follow.
fn into_page(mut objects: Vec<ObjectInfo>, limit: usize) -> Found {
    let more = objects.len() > limit;
    objects.truncate(limit);
    Found { objects, more }
}
