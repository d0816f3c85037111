//! Plans, judgements and findings, for runs that are written down.

mod callers;
mod causes;
mod common;
mod findings;
mod judge;
mod loads;
mod planner;
mod released_ids;
mod rules;
