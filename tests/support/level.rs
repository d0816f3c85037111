//! The two levels of `cargo xtask test`. They differ in counts and versions, never in what a test asserts.

/// Returns whether the test runs at the full level. `xtask/src/table` must list each test that asks.
pub fn is_full() -> bool {
    std::env::var("NEXTEST_PROFILE").as_deref() == Ok("full")
}
