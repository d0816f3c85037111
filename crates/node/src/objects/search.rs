//! Searches for objects.

use strongroom_model::{
    AttributeType as A, Attributes, Handle, ObjectClass, ObjectInfo, Profile, Result, limits,
};
use strongroom_wire::{Extras, Found, Response};

use crate::access::Caller;
use crate::objects::duplicates::DuplicateFilter;
use crate::objects::name_collisions::colliding_classes;
use crate::objects::stored_object::StoredObject;
use crate::requests::connection::Connection;
use crate::state::Replica;

impl Connection {
    /// Returns whether a search without a login hides objects, because several users have its label or ID.
    pub fn is_ambiguous_search(&self, template: &Attributes) -> bool {
        let extras = Extras::default();
        let caller = Caller { principal: None, ..self.caller(0, &extras) };
        !caller.ambiguous_classes(&caller.node.replica.read(), template).is_empty()
    }
}

impl Caller<'_> {
    /// Finds objects in the order of their handles: token objects, then this node's session objects.
    pub(crate) fn find(&self, template: &Attributes, after: Option<Handle>, limit: u32) -> Result<Response> {
        let limit = page_size(limit);
        let class = template.ulong(A::CLASS).and_then(ObjectClass::from_ck);
        if class.is_some_and(ObjectClass::is_built_in) {
            return Ok(Response::Found(self.find_built_in(template, after, limit)));
        }

        let mut objects = Vec::new();
        let only_session =
            after.is_some_and(|after| after.0 >= Handle::MAX_TOKEN) || template.bool(A::TOKEN) == Some(false);
        if !only_session {
            self.require_cluster_state()?;
            let replica = self.node.replica.read();
            let ambiguous = self.ambiguous_classes(&replica, template);
            let mut namesakes = self.namesakes(&replica, template);

            for (handle, object) in self.token_matches(&replica, template, after) {
                let is_namesake = namesakes.as_mut().is_some_and(|namesakes| namesakes.hide(object));
                if is_namesake || ambiguous.contains(&object.class()) {
                    continue;
                }

                objects.push(object.info(handle));
                if objects.len() > limit {
                    break;
                }
            }
        }

        if objects.len() <= limit {
            self.process_group.search(template, after, |handle, object| {
                if self.is_found(object, template) {
                    objects.push(object.info(handle));
                }
                objects.len() <= limit
            });
        }
        Ok(Response::Found(page(objects, limit)))
    }

    /// Finds the objects that [`Self::find`] hides from a crypto user.
    pub(crate) fn find_duplicates(
        &self,
        template: &Attributes,
        after: Option<Handle>,
        limit: u32,
    ) -> Result<Response> {
        self.require_cluster_state()?;
        let limit = page_size(limit);
        let replica = self.node.replica.read();
        let Some(mut namesakes) = self.namesakes(&replica, template) else {
            return Ok(Response::Found(page(Vec::new(), limit)));
        };

        let hidden =
            self.token_matches(&replica, template, after).filter(|(_, object)| namesakes.hide(object));
        let objects = hidden.take(limit + 1).map(|(handle, object)| object.info(handle)).collect();
        Ok(Response::Found(page(objects, limit)))
    }

    /// Returns the filter for other users' namesakes, if one applies. CloudHSM finds the public objects of
    /// all users.
    fn namesakes<'a>(
        &'a self,
        replica: &'a Replica,
        template: &'a Attributes,
    ) -> Option<DuplicateFilter<'a>> {
        if self.profile == Profile::CloudHsm {
            return None;
        }
        Some(DuplicateFilter::new(replica, self.crypto_user()?, template))
    }

    /// Returns the classes that a search for a label or an ID hides before a login. The node can't know then
    /// which user's object the client means. A listing stays complete, because clients don't repeat that
    /// after a login.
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

    /// Returns the token objects after `after` that match a template, and that the caller can find.
    fn token_matches<'r>(
        &self,
        replica: &'r Replica,
        template: &Attributes,
        after: Option<Handle>,
    ) -> impl Iterator<Item = (Handle, &'r StoredObject)> {
        replica.candidate_objects(template, after).filter(move |(_, object)| self.is_found(object, template))
    }

    /// Returns whether a search finds an object. SoftHSM also compares key material.
    fn is_found(&self, object: &StoredObject, template: &Attributes) -> bool {
        let compares_secrets = self.node.imitates_softhsm()
            && template.iter().any(|(attribute, _)| attribute.is_key_material())
            && self.manages(object);

        let matches = if compares_secrets {
            object.unseal(&self.node.masking).is_ok_and(|all| object.with_attributes(all).matches(template))
        } else {
            object.matches(template)
        };
        matches && self.finds(object)
    }

    /// Finds objects that describe the token.
    fn find_built_in(&self, template: &Attributes, after: Option<Handle>, limit: usize) -> Found {
        let objects = self
            .built_in()
            .into_iter()
            .filter(|(handle, object)| after.is_none_or(|after| *handle > after) && object.matches(template))
            .map(|(handle, object)| object.info(handle))
            .collect();
        page(objects, limit)
    }
}

fn page_size(limit: u32) -> usize {
    (limit as usize).clamp(1, limits::MAX_FOUND)
}

/// Returns the first `limit` objects, and whether there are more.
fn page(mut objects: Vec<ObjectInfo>, limit: usize) -> Found {
    let more = objects.len() > limit;
    objects.truncate(limit);
    Found { objects, more }
}
