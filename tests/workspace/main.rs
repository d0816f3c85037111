//! The rules of the workspace, and its fuzz targets.

mod fuzz;
mod layers;
mod numbers;
mod sources;
mod systems;
mod tidy;
