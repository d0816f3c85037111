//! The types that describe an API's model, and the validation of requests against a model. The model is AWS's
//! machine-readable definition of an API's operations and their inputs.

pub(crate) mod choices;
pub(crate) mod shape;
pub(crate) mod text;
pub(crate) mod validation;
mod violations;
