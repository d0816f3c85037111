//! Finds the smallest templates that a device accepts, and creates the objects that the probe's questions
//! need.
//!
//! A [`Recipe`] holds such templates. Questions vary a recipe, and try to create an object from it.

use std::collections::BTreeMap;

use strongroom_model::{
    AttributeType as A, Attributes, Blob, KeyType, Mechanism, ObjectClass, ReturnCode, Value,
};
use strongroom_twin::{Answer, Keyword, Kind, Origin, Question, Storage, Subject, point};

use crate::ffi::{CkResult, Creation};
use crate::material::{merged, sizes, with_point_as};
use crate::prober::Prober;

/// The error codes that don't depend on the template, so that trying further templates is pointless.
const TEMPLATE_INDEPENDENT_CODES: [ReturnCode; 5] = [
    ReturnCode::MECHANISM_INVALID,
    ReturnCode::MECHANISM_PARAM_INVALID,
    ReturnCode::FUNCTION_NOT_SUPPORTED,
    ReturnCode::KEY_FUNCTION_NOT_PERMITTED,
    ReturnCode::DATA_LEN_RANGE,
];

/// The results that are expensive to find. An entry is `None` if the device can't provide the result.
#[derive(Default)]
pub(crate) struct Cache {
    /// The smallest accepted templates, by the origin and the kinds that one call creates.
    templates: BTreeMap<(Origin, Vec<Kind>), Option<Vec<Attributes>>>,
    creations: BTreeMap<(Origin, Kind), Option<Creation>>,
    keys: BTreeMap<KeySpec, Option<KeyHandles>>,
    /// Whether the device accepts `CK_GCM_PARAMS` only without `ulIvBits`. It's `None` until that is known.
    pub(crate) omits_iv_bits: Option<bool>,
}

/// The description of a key or key pair that an operation needs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeySpec {
    pub(crate) key_type: KeyType,
    /// The size or curve, or `None` for the first one that the device accepts.
    pub(crate) size: Option<Question>,
    /// Additional attributes of the public and the private key. A secret key receives both sets.
    pub(crate) attributes: [Attributes; 2],
}

/// The handles of a key pair. For a secret key, both are the same.
#[derive(Clone, Copy)]
pub(crate) struct KeyHandles {
    pub(crate) public: u64,
    pub(crate) private: u64,
}

/// The templates with which one call creates an object of a kind.
#[derive(Clone)]
pub(crate) struct Recipe {
    pub(crate) origin: Origin,
    pub(crate) kind: Kind,
    /// A single template, or the templates of the public and the private key.
    pub(crate) templates: Vec<Attributes>,
    /// The index of the template that belongs to `kind`.
    pub(crate) position: usize,
}

impl Cache {
    /// Removes the entries that contain handles, because their objects are about to be deleted.
    pub(crate) fn evict_objects(&mut self) {
        self.creations.clear();
        self.keys.clear();
    }
}

impl Recipe {
    /// Returns the template of the recipe's own kind.
    pub(crate) fn template(&self) -> &Attributes {
        &self.templates[self.position]
    }

    /// Returns the subject of the questions about the recipe's template.
    pub(crate) fn subject(&self, storage: Storage) -> Subject {
        Subject::Template(storage, self.origin, self.kind)
    }

    /// Returns a copy of the recipe in which an attribute has this value.
    pub(crate) fn with(&self, attribute: A, value: impl Into<Value>) -> Self {
        let value = value.into();
        let mut recipe = self.clone();
        for template in recipe.templates_to_change(attribute) {
            template.set(attribute, value.clone());
        }
        recipe
    }

    /// Returns a copy of the recipe without an attribute.
    pub(crate) fn without(&self, attribute: A) -> Self {
        let mut recipe = self.clone();
        for template in recipe.templates_to_change(attribute) {
            template.remove(attribute);
        }
        recipe
    }

    fn templates_to_change(&mut self, attribute: A) -> &mut [Attributes] {
        // Many devices store the halves of a key pair together, so `CKA_TOKEN` changes in both templates.
        if attribute == A::TOKEN {
            return &mut self.templates;
        }

        &mut self.templates[self.position..=self.position]
    }
}

impl Prober<'_> {
    /// Returns the simplest recipe for a kind, or `None` if the device can't create such objects. The search
    /// for the recipe also answers the question `plain`, which asks whether the simplest call works.
    pub(crate) fn recipe(&mut self, origin: Origin, kind: Kind) -> Option<Recipe> {
        let kinds = origin.kinds(kind);
        let position = kinds.iter().position(|half| *half == kind)?;
        if self.answers.rejects(Subject::Template(Storage::Any, origin, kind), Question::PLAIN) {
            return None;
        }

        let cache_key = (origin, kinds);
        if !self.cache.templates.contains_key(&cache_key) {
            let templates = self.ask_plain_templates(origin, kind);
            self.cache.templates.insert(cache_key.clone(), templates);
        }

        let templates = self.cache.templates[&cache_key].clone()?;
        Some(Recipe { origin, kind, templates, position })
    }

    /// Returns a copy of a recipe with another size or curve.
    pub(crate) fn resized(&mut self, recipe: &Recipe, size: Question) -> Option<Recipe> {
        // The first template determines the size. For a generated pair, that is the public key's.
        let first_kind = recipe.origin.kinds(recipe.kind)[0];
        let first_template = &recipe.templates[0];

        let point_form = first_template.bytes(A::EC_POINT).map_or(Keyword::DerPoint, point::form);
        let content = self.material.content(recipe.origin, first_kind, Some(size))?;

        let mut resized = recipe.clone();
        resized.templates[0] = merged(first_template, &with_point_as(&content, point_form));
        Some(resized)
    }

    /// Creates the objects of a recipe, and returns the one of the recipe's kind. Returns `None` if the call
    /// can't be made, such as when the device has no unwrapping key.
    pub(crate) fn create_object(&mut self, recipe: &Recipe) -> Option<CkResult<u64>> {
        let handles = self.create_all(recipe)?;
        Some(handles.map(|handles| handles[recipe.position]))
    }

    /// Tries to create the objects of a recipe, and returns the device's answer.
    pub(crate) fn try_recipe(&mut self, recipe: &Recipe) -> Option<Answer> {
        self.create_object(recipe).as_ref().map(Answer::from_result)
    }

    /// Creates the objects of a recipe, and keeps them until the current group of questions ends.
    pub(crate) fn create_and_keep(&mut self, recipe: &Recipe) -> Option<Vec<u64>> {
        let handles = self.create_all(recipe)?.ok()?;
        self.keep(&handles);
        Some(handles)
    }

    /// Returns the key or key pair that `spec` describes. It's created on first use, and kept until the
    /// current group of questions ends.
    pub(crate) fn get_or_create_key(&mut self, spec: &KeySpec) -> Option<KeyHandles> {
        if let Some(&cached) = self.cache.keys.get(spec) {
            // The halves of a pair disappear together, so checking the private key is enough.
            if let Some(handles) = cached {
                self.check_key(handles.private);
            }
            return cached;
        }

        let handles =
            self.create_key(Origin::Generate, spec).or_else(|| self.create_key(Origin::Create, spec));
        self.cache.keys.insert(spec.clone(), handles);
        handles
    }

    /// Returns the call that creates objects of a kind, without its templates. For unwrapping and deriving,
    /// this may create the key that the call needs.
    pub(crate) fn creation(&mut self, origin: Origin, kind: Kind) -> Option<Creation> {
        if let Some(cached) = self.cache.creations.get(&(origin, kind)) {
            return cached.clone();
        }

        let creation = match origin {
            Origin::Create => Some(Creation::Create),
            Origin::Generate => {
                kind.generator().map(|generator| Creation::Generate(Mechanism::plain(generator).into()))
            }
            Origin::Unwrap | Origin::Derive => self.working_creation(origin, kind),
        };
        self.cache.creations.insert((origin, kind), creation.clone());
        creation
    }

    /// Tries increasingly large templates, and returns the first that the device accepts.
    ///
    /// # Errors
    ///
    /// Returns the code with which the device rejected the smallest template.
    pub(crate) fn find_templates(
        &mut self,
        creation: &Creation,
        origin: Origin,
        kind: Kind,
    ) -> CkResult<Vec<Attributes>> {
        let mut first_code = None;

        for extra in self.extra_attribute_sets(kind) {
            for templates in self.candidate_templates(origin, kind, &extra) {
                let Err(code) = self.create(creation, &templates) else { return Ok(templates) };

                // Always report the code of the first rejection. Stop early if a later rejection has a code
                // that no other template would avoid.
                match first_code {
                    None => first_code = Some(code),
                    Some(first_code) if TEMPLATE_INDEPENDENT_CODES.contains(&code) => return Err(first_code),
                    Some(_) => {}
                }
            }
        }

        Err(first_code.expect("there is a first template"))
    }

    /// Searches for the smallest templates of a kind, and records the result as the answer to `plain` for
    /// every kind that the same call creates.
    fn ask_plain_templates(&mut self, origin: Origin, kind: Kind) -> Option<Vec<Attributes>> {
        let kinds = origin.kinds(kind);
        let first_subject = Subject::Template(Storage::Any, origin, kinds[0]);
        let result = self.run_question(first_subject, Question::PLAIN, |prober| {
            let creation = prober.creation(origin, kind)?;
            Some(prober.find_templates(&creation, origin, kind))
        });

        for half in kinds {
            let subject = Subject::Template(Storage::Any, origin, half);
            self.ask(subject, Question::PLAIN, |_| result.as_ref().map(Answer::from_result));
        }
        result?.ok()
    }

    /// Returns the templates for the two most common sizes, each with both forms of `CKA_EC_POINT`.
    fn candidate_templates(
        &mut self,
        origin: Origin,
        kind: Kind,
        extra: &Attributes,
    ) -> Vec<Vec<Attributes>> {
        let sizes = sizes(origin, kind);
        let mut candidates = Vec::new();

        // A kind without sizes still needs one round, in which `size` is `None`.
        for index in 0..sizes.len().clamp(1, 2) {
            let size = sizes.get(index).copied();
            let halves = origin.kinds(kind).into_iter();
            let templates: Vec<_> =
                halves.map(|half| self.build_template(origin, half, size, extra)).collect();

            for form in [Keyword::DerPoint, Keyword::RawPoint] {
                candidates.push(templates.iter().map(|template| with_point_as(template, form)).collect());
            }
        }

        // A template without `CKA_EC_POINT` is the same in both forms, and needs only one attempt.
        candidates.dedup();
        candidates
    }

    /// Returns the sets of attributes that a device may need beyond those that PKCS#11 requires, in the order
    /// in which to try them. Token objects come last, and only if the user allows them.
    fn extra_attribute_sets(&self, kind: Kind) -> Vec<Attributes> {
        let mut sets = vec![
            Attributes::new(),
            Attributes::new().with(A::SENSITIVE, true).with(A::PRIVATE, true),
            Attributes::new().with(A::ID, Blob::new()),
        ];
        match kind.class {
            ObjectClass::Certificate => sets.push(self.samples(&[A::ID, A::ISSUER, A::SERIAL_NUMBER], kind)),
            ObjectClass::SecretKey => sets.push(self.samples(&[A::VALUE_LEN], kind)),
            _ => {}
        }

        let mut with_storage: Vec<_> = sets.iter().map(|set| set.clone().with(A::TOKEN, false)).collect();
        if self.options.token_objects {
            with_storage.extend(sets.into_iter().map(|set| set.with(A::TOKEN, true)));
        }
        with_storage
    }

    fn samples(&self, attributes: &[A], kind: Kind) -> Attributes {
        attributes.iter().map(|&attribute| (attribute, self.material.sample(attribute, kind))).collect()
    }

    fn build_template(
        &mut self,
        origin: Origin,
        kind: Kind,
        size: Option<Question>,
        extra: &Attributes,
    ) -> Attributes {
        let content =
            self.material.content(origin, kind, size).expect("Strongroom has keys of the usual sizes");
        let mut template =
            merged(extra, &content).with(A::CLASS, kind.class.to_ck()).with(A::LABEL, Blob::new());

        if let Some(key_type) = kind.key_type {
            template.set(A::KEY_TYPE, key_type.to_ck());
        }
        if !kind.has_secret() {
            template.remove(A::SENSITIVE);
        }
        template
    }

    fn create_all(&mut self, recipe: &Recipe) -> Option<CkResult<Vec<u64>>> {
        let creation = self.creation(recipe.origin, recipe.kind)?;
        Some(self.create(&creation, &recipe.templates))
    }

    /// Generates or imports the keys for [`Self::get_or_create_key`].
    fn create_key(&mut self, origin: Origin, spec: &KeySpec) -> Option<KeyHandles> {
        let kind = Kind::key(spec.key_type);
        let [public, private] = &spec.attributes;

        // Generating a key pair takes one call, but importing it takes one for each half.
        let kinds_by_call = if origin == Origin::Generate { vec![kind] } else { kind.generated() };

        let mut handles = Vec::new();
        for kind in kinds_by_call {
            let mut recipe = self.recipe(origin, kind)?;
            if let Some(size) = spec.size {
                recipe = self.resized(&recipe, size)?;
            }

            for (template, half) in recipe.templates.iter_mut().zip(origin.kinds(kind)) {
                *template = match half.class {
                    ObjectClass::PublicKey => merged(template, public),
                    ObjectClass::PrivateKey => merged(template, private),
                    _ => merged(&merged(template, public), private),
                };
            }
            handles.extend(self.create_and_keep(&recipe)?);
        }

        Some(KeyHandles { public: *handles.first()?, private: *handles.last()? })
    }
}
