//! The output that a library writes from inside an application's process: its log, and its recording of
//! calls.

pub(crate) mod json;
pub(crate) mod log;
pub(crate) mod output_file;
pub mod process_log;
pub mod trace_file;
