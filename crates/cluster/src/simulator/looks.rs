//! Steps that find and read objects.

use std::sync::Arc;

use strongroom_model::{AttributeType, Attributes, Handle, ObjectLocation, Role};
use strongroom_node::Node;
use strongroom_wire::{Request, Response};

use super::action::Action;
use super::client::ObservedReply;
use super::expected_access::ExpectedOperation;
use super::world::World;

impl World {
    /// Reads the attributes of an object.
    pub(super) fn look(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let Some(handle) = self.some_key(client, node) else { return Ok(self.nothing_there()) };
        let request = match self.rng.below(4) {
            0 => Request::Object { handle },
            1 => Request::Ownership { handle },
            2 => Request::ObjectSize { handle },
            _ => Request::GetAttributes { handle, types: vec![AttributeType::LABEL] },
        };
        let answer = self.ask(client, node, None, request)?;
        if answer.is_ok() {
            self.judge_seen(client, &answer, handle)?;
        }
        if handle.location() == ObjectLocation::Cluster {
            self.judge(&answer, &ExpectedOperation::See(handle), answer.healthy)?;
        }
        Ok(self.concluded("look", &answer, handle))
    }

    pub(super) fn find(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let request = Request::Find { template: Attributes::new(), after: None, limit: 1000 };
        let answer = self.ask(client, node, None, request)?;
        let action = Action::new("find", self.doing.clone());
        let (word, outcome) = (answer.word(), self.outcome(answer.is_ok()));
        let Ok(Response::Found(found)) = &answer.reply.result else {
            return Ok(action.ended(word, outcome));
        };
        for info in &found.objects {
            self.judge_seen(client, &answer, info.handle)?;
        }
        let sees =
            |handle: &Handle| answer.view.allows(answer.who.as_ref(), &ExpectedOperation::See(*handle));
        let missing = answer
            .view
            .objects
            .keys()
            .find(|handle| sees(handle) && !found.objects.iter().any(|info| info.handle == **handle));
        match missing {
            Some(handle) if answer.healthy => Err(format!("object {handle} isn't found by who may")),
            _ => Ok(action.ended(format!("{} objects", found.objects.len()), outcome)),
        }
    }

    fn judge_seen(&self, client: usize, answer: &ObservedReply, handle: Handle) -> Result<(), String> {
        let seen = match handle.location() {
            ObjectLocation::Cluster => {
                answer.view.allows(answer.who.as_ref(), &ExpectedOperation::See(handle))
            }
            ObjectLocation::Node(_) => {
                // An officer finds all keys, whatever user the program had before.
                answer.who.as_ref().is_some_and(|login| login.role == Role::Admin)
                    || self.may_touch(client, answer, handle) != Some(false)
            }
        };
        if seen { Ok(()) } else { Err(format!("object {handle} is found by who may not")) }
    }
}
