//! The rules of the workspace, and its fuzz targets.

mod fuzz;
mod tidy;
