//! The `strongroom` command.

mod run;
mod saved_settings;
mod softhsm_import;
mod transcripts;
