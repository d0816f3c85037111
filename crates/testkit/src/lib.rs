//! Starts a temporary Strongroom cluster for a test, in a few lines.
//!
//! ```no_run
//! use strongroom_testkit::{Cluster, run};
//!
//! let cluster = Cluster::builder().nodes(2).crypto_user("app", "secret-password").start();
//! let listed = run(cluster.command("pkcs11-tool").arg("--module").arg(cluster.module()).args([
//!     "--login", "--pin", cluster.pin(), "--list-objects",
//! ]));
//! assert!(listed.stdout().is_empty());
//! // Dropping `cluster` stops the daemon and deletes its data directory, even after a panic.
//! ```
//!
//! Tests in Strongroom's own workspace use the binaries of the Cargo profile that the tests were built with.
//! Other projects use the installed `strongroom` command. `STRONGROOM_BIN_DIR` selects another directory.
//!
//! All functions panic with a message when they fail, and every wait has a timeout.
//!
//! The crate requires Linux. On other systems it's empty, so that `cargo build` still succeeds there.

#![cfg(target_os = "linux")]

mod binaries;
mod cluster;
mod exploration;
mod fault_plan;
mod module;
mod nodes;
mod process;
mod wait;

pub use binaries::{bin_dir, node_modules, python, strongroom};
pub use cluster::{Builder, Cluster};
pub use exploration::{Exploration, Failure, explore};
pub use fault_plan::FaultStatus;
pub use module::Module;
pub use nodes::NodeStatus;
pub use process::{Background, DEFAULT_TIMEOUT, Finished, run, run_any, run_with};
pub use wait::{free_port, wait_until};
