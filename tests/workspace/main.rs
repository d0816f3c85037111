//! The rules of the workspace, and its fuzz targets.

mod fuzz;
mod layers;
#[cfg(target_os = "linux")]
mod linking;
mod macos;
mod module;
mod numbers;
mod python_classes;
mod readability;
mod sources;
mod systems;
mod tidy;
mod wording;
