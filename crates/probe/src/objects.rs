//! Finds the smallest templates that a device accepts, and makes the objects that questions need.

use std::collections::BTreeMap;

use strongroom_model::{
    AttributeType as A, Attributes, Blob, KeyType, Mechanism, ObjectClass, ReturnCode, Value,
};
use strongroom_twin::{Answer, Kind, Origin, Question, Storage, Subject, Word, point};

use crate::ffi::{Creation, Rv};
use crate::material::{merged, sizes, with_point_as};
use crate::prober::Prober;

/// The codes after which another template is pointless.
const FINAL: [ReturnCode; 5] = [
    ReturnCode::MECHANISM_INVALID,
    ReturnCode::MECHANISM_PARAM_INVALID,
    ReturnCode::FUNCTION_NOT_SUPPORTED,
    ReturnCode::KEY_FUNCTION_NOT_PERMITTED,
    ReturnCode::DATA_LEN_RANGE,
];

/// What is costly to find again.
#[derive(Default)]
pub(crate) struct Cache {
    templates: BTreeMap<(Origin, Vec<Kind>), Option<Vec<Attributes>>>,
    creations: BTreeMap<(Origin, Kind), Option<Creation>>,
    keys: BTreeMap<KeySpec, Option<[u64; 2]>>,
    /// Whether the device takes only the `CK_GCM_PARAMS` without `ulIvBits`, once that is known.
    pub(crate) omits_iv_bits: Option<bool>,
}

/// A key or key pair for operations.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeySpec {
    pub(crate) key_type: KeyType,
    /// `None`: the first that the device accepts.
    pub(crate) size: Option<Question>,
    /// The attributes of the public and the private key. A secret key gets both.
    pub(crate) attributes: [Attributes; 2],
}

/// A call that creates an object of one kind.
#[derive(Clone)]
pub(crate) struct Recipe {
    pub(crate) origin: Origin,
    pub(crate) kind: Kind,
    /// One template, or those of a key pair.
    pub(crate) templates: Vec<Attributes>,
    /// Which of them is that of `kind`.
    pub(crate) position: usize,
}

impl Cache {
    pub(crate) fn forget_objects(&mut self) {
        self.creations.clear();
        self.keys.clear();
    }
}

impl Recipe {
    pub(crate) fn template(&self) -> &Attributes {
        &self.templates[self.position]
    }

    pub(crate) fn with(&self, attribute: A, value: impl Into<Value>) -> Self {
        let value = value.into();
        self.changed(attribute, |template| drop(template.set(attribute, value.clone())))
    }

    pub(crate) fn without(&self, attribute: A) -> Self {
        self.changed(attribute, |template| drop(template.remove(attribute)))
    }

    fn changed(&self, attribute: A, change: impl Fn(&mut Attributes)) -> Self {
        let mut recipe = self.clone();
        // Many devices keep the halves of a pair in one place.
        let changed =
            if attribute == A::TOKEN { 0..self.templates.len() } else { self.position..self.position + 1 };
        for template in &mut recipe.templates[changed] {
            change(template);
        }
        recipe
    }
}

impl Prober<'_> {
    /// Returns the simplest way to create a kind, which answers the question `plain`.
    pub(crate) fn recipe(&mut self, origin: Origin, kind: Kind) -> Option<Recipe> {
        let kinds = origin.kinds(kind);
        let position = kinds.iter().position(|half| *half == kind)?;
        let subject = |kind| Subject::Template(Storage::Any, origin, kind);
        if self.answers.refuses(subject(kind), Question::PLAIN) {
            return None;
        }
        let key = (origin, kinds);
        if !self.cache.templates.contains_key(&key) {
            let found = self.during(subject(key.1[0]), Question::PLAIN, |prober| {
                let creation = prober.creation(origin, kind)?;
                Some(prober.find_templates(&creation, origin, kind))
            });
            for half in &key.1 {
                self.ask(subject(*half), Question::PLAIN, |_| found.as_ref().map(Answer::from_result));
            }
            self.cache.templates.insert(key.clone(), found.and_then(Result::ok));
        }
        Some(Recipe { origin, kind, templates: self.cache.templates[&key].clone()?, position })
    }

    /// Returns a recipe with another size or curve.
    pub(crate) fn resized(&mut self, recipe: &Recipe, size: Question) -> Option<Recipe> {
        let first = recipe.origin.kinds(recipe.kind)[0];
        let mut recipe = recipe.clone();
        let form = recipe.templates[0].bytes(A::EC_POINT).map_or(Word::DerPoint, point::form);
        let material = with_point_as(&self.material.of(recipe.origin, first, Some(size))?, form);
        recipe.templates[0] = merged(&recipe.templates[0], &material);
        Some(recipe)
    }

    /// Creates the objects of a recipe, and returns that of its kind.
    pub(crate) fn make(&mut self, recipe: &Recipe) -> Option<Rv<u64>> {
        Some(self.make_all(recipe)?.map(|handles| handles[recipe.position]))
    }

    /// Answers whether the device accepts a recipe.
    pub(crate) fn try_recipe(&mut self, recipe: &Recipe) -> Option<Answer> {
        self.make(recipe).as_ref().map(Answer::from_result)
    }

    /// Creates the objects of a recipe for the rest of the group.
    pub(crate) fn make_kept(&mut self, recipe: &Recipe) -> Option<Vec<u64>> {
        let handles = self.make_all(recipe)?.ok()?;
        self.keep(&handles);
        Some(handles)
    }

    /// Returns the public and the private key, or a secret key twice. They stay until the end of the group.
    pub(crate) fn key(&mut self, spec: &KeySpec) -> Option<[u64; 2]> {
        if let Some(&known) = self.cache.keys.get(spec) {
            // The halves of a pair go together.
            if let Some([_, key]) = known {
                self.check_key(key);
            }
            return known;
        }
        let key =
            [Origin::Generate, Origin::Create].into_iter().find_map(|origin| self.new_key(origin, spec));
        self.cache.keys.insert(spec.clone(), key);
        key
    }

    /// Returns the call that creates a kind, without its templates.
    pub(crate) fn creation(&mut self, origin: Origin, kind: Kind) -> Option<Creation> {
        if let Some(known) = self.cache.creations.get(&(origin, kind)) {
            return known.clone();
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

    /// Tries ever larger templates. Returns the first that work, or else the code for the smallest.
    pub(crate) fn find_templates(
        &mut self,
        creation: &Creation,
        origin: Origin,
        kind: Kind,
    ) -> Rv<Vec<Attributes>> {
        let mut first_code = None;
        for extra in self.extras(kind) {
            for templates in self.candidates(origin, kind, &extra) {
                match self.create(creation, &templates) {
                    Ok(_) => return Ok(templates),
                    Err(code) if FINAL.contains(&code) && first_code.is_some() => {
                        return Err(first_code.unwrap_or(code));
                    }
                    Err(code) => first_code = first_code.or(Some(code)),
                }
            }
        }
        Err(first_code.expect("there is a first template"))
    }

    /// Returns the templates for the usual sizes, and for both forms of a point.
    fn candidates(&mut self, origin: Origin, kind: Kind, extra: &Attributes) -> Vec<Vec<Attributes>> {
        let sizes = sizes(origin, kind);
        let mut candidates = Vec::new();
        for at in 0..sizes.len().clamp(1, 2) {
            let halves = origin.kinds(kind).into_iter();
            let templates: Vec<_> =
                halves.map(|half| self.template(origin, half, sizes.get(at).copied(), extra)).collect();
            for form in [Word::DerPoint, Word::RawPoint] {
                candidates.push(templates.iter().map(|template| with_point_as(template, form)).collect());
            }
        }
        candidates.dedup();
        candidates
    }

    /// Returns what devices may need beyond the attributes that PKCS#11 requires.
    fn extras(&self, kind: Kind) -> Vec<Attributes> {
        let none = Attributes::new;
        let mut extras = vec![
            none(),
            none().with(A::SENSITIVE, true).with(A::PRIVATE, true),
            none().with(A::ID, Blob::new()),
        ];
        match kind.class {
            ObjectClass::Certificate => extras.push(
                [A::ID, A::ISSUER, A::SERIAL_NUMBER]
                    .into_iter()
                    .map(|attribute| (attribute, self.material.sample(attribute, kind)))
                    .collect(),
            ),
            ObjectClass::SecretKey => {
                extras.push(none().with(A::VALUE_LEN, self.material.sample(A::VALUE_LEN, kind)))
            }
            _ => {}
        }
        let places = [false, true].into_iter().filter(|token| !token || self.options.token_objects);
        places.flat_map(|token| extras.iter().map(move |extra| extra.clone().with(A::TOKEN, token))).collect()
    }

    fn template(
        &mut self,
        origin: Origin,
        kind: Kind,
        size: Option<Question>,
        extra: &Attributes,
    ) -> Attributes {
        let material = self.material.of(origin, kind, size).expect("Strongroom has keys of the usual sizes");
        let mut template =
            merged(extra, &material).with(A::CLASS, kind.class.to_ck()).with(A::LABEL, Blob::new());
        if let Some(key_type) = kind.key_type {
            template.set(A::KEY_TYPE, key_type.to_ck());
        }
        if !kind.has_secret() {
            template.remove(A::SENSITIVE);
        }
        template
    }

    fn make_all(&mut self, recipe: &Recipe) -> Option<Rv<Vec<u64>>> {
        let creation = self.creation(recipe.origin, recipe.kind)?;
        Some(self.create(&creation, &recipe.templates))
    }

    fn new_key(&mut self, origin: Origin, spec: &KeySpec) -> Option<[u64; 2]> {
        let kind = Kind::key(spec.key_type);
        let [public, private] = &spec.attributes;
        let mut handles = Vec::new();
        // The halves of a pair are generated in one call, but imported in two.
        for kind in if origin == Origin::Generate { vec![kind] } else { kind.generated() } {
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
            handles.extend(self.make_kept(&recipe)?);
        }
        Some([*handles.first()?, *handles.last()?])
    }
}
