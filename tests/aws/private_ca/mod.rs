//! AWS Private CA by real clients. Most of its tests are classes in Python.

mod keys;
