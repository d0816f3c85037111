//! The PKCS#11 module, by raw calls.

mod allocator;
mod bad_input;
mod caches;
mod drawn_iv;
mod exit;
mod fork;
mod functions;
mod key_limits;
mod mechanisms;
mod narrow_handles;
mod profile_at_init;
mod profiles;
mod quantum;
mod shared_memory;
mod threads;
mod unique_ids;
mod vendor_limits;
mod vendor_templates;
mod workers;
mod wycheproof;
