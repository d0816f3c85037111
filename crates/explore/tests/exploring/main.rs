//! Plans, judgements and findings, for runs that are written down.

mod causes;
mod common;
mod findings;
mod judge;
mod planner;
mod released_ids;
