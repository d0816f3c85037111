//! The command line, the pages that tell how to use it, and what people agree on in this workspace.

mod cli;
mod explore;
mod kits;
mod packages;
mod readme;
mod run;
mod tidy;
mod typed_pages;
