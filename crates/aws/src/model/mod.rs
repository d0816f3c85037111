//! The types that describe an API's model, and the validation of requests against a model.

pub(crate) mod choices;
pub(crate) mod shape;
pub(crate) mod text;
pub(crate) mod validation;
mod violations;
