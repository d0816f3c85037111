//! Indexes of objects, so that a search among ten thousand objects is as fast as a search among ten.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound;

use strongroom_model::{AttributeType, Attributes, Handle, Value};

/// The attributes that clients search by.
const INDEXED_ATTRIBUTES: [AttributeType; 4] =
    [AttributeType::LABEL, AttributeType::ID, AttributeType::KEY_TYPE, AttributeType::CLASS];

/// Maps each value of an indexed attribute to the handles of the objects that have the value.
#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    by_value: HashMap<(AttributeType, Value), BTreeSet<Handle>>,
}

impl Index {
    pub(crate) fn insert(&mut self, handle: Handle, attributes: &Attributes) {
        for attribute in INDEXED_ATTRIBUTES {
            if let Some(value) = attributes.get(attribute) {
                self.by_value.entry((attribute, value.clone())).or_default().insert(handle);
            }
        }
    }

    /// Removes an object. `attributes` must be the same as when the object was inserted.
    pub(crate) fn remove(&mut self, handle: Handle, attributes: &Attributes) {
        for attribute in INDEXED_ATTRIBUTES {
            let Some(value) = attributes.get(attribute) else { continue };
            let key = (attribute, value.clone());
            let handles = self.by_value.get_mut(&key).expect("the object was inserted with these attributes");

            handles.remove(&handle);
            if handles.is_empty() {
                self.by_value.remove(&key);
            }
        }
    }

    /// Returns how many objects have a value of an indexed attribute.
    pub(crate) fn count(&self, attribute: AttributeType, value: impl Into<Value>) -> usize {
        self.by_value.get(&(attribute, value.into())).map_or(0, BTreeSet::len)
    }

    /// Returns each label and each ID that several objects have, with the handles of those objects.
    pub(crate) fn repeated_names(&self) -> impl Iterator<Item = (AttributeType, &[u8], &BTreeSet<Handle>)> {
        // Matching on byte strings selects the labels and the IDs, because the other indexed attributes are
        // numbers.
        self.by_value.iter().filter_map(|((attribute, value), handles)| match value {
            Value::Bytes(name) if !name.is_empty() && handles.len() > 1 => {
                Some((*attribute, &name[..], handles))
            }
            _ => None,
        })
    }

    /// Returns the handles of the `objects` that may match a template, in ascending order, starting after the
    /// handle `after`. Only the most selective index is consulted, so the caller must check each candidate.
    pub(crate) fn candidates<'a, T>(
        &'a self,
        objects: &'a BTreeMap<Handle, T>,
        template: &Attributes,
        after: Option<Handle>,
    ) -> Box<dyn Iterator<Item = Handle> + 'a> {
        static NO_HANDLES: BTreeSet<Handle> = BTreeSet::new();

        // If no object has one of the template's values, the empty set is the most selective, and nothing is
        // returned.
        let handles_by_attribute = INDEXED_ATTRIBUTES.into_iter().filter_map(|attribute| {
            let value = template.get(attribute)?.clone();
            Some(self.by_value.get(&(attribute, value)).unwrap_or(&NO_HANDLES))
        });
        let most_selective = handles_by_attribute.min_by_key(|handles| handles.len());

        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        match most_selective {
            Some(handles) => Box::new(handles.range(range).copied()),
            None => Box::new(objects.range(range).map(|(handle, _)| *handle)),
        }
    }
}
