//! The arguments of `strongroom fault`, which injects faults into nodes and loads fault plans. A fault plan
//! lists which PKCS#11 calls fail, and how.

use std::path::PathBuf;

use clap::Subcommand;

use super::{ClusterArgs, NodeArgs};

pub(super) const HELP: &str = "\
Examples:
  strongroom fault load plan.toml   load a plan, replacing the current one
  strongroom fault list             show how often each fault fired
  strongroom fault clear            end the plan and all that it caused
  strongroom fault node stop 1      stop node 1 at once, as in a crash

Other users and containers can use these commands after `strongroom up --remote-faults`. Over TLS they connect to port
2222, or to the one in STRONGROOM_FAULT_PORT.

A plan says which PKCS#11 calls fail, when, and how; docs/guides/faults.md describes it:
  [[fault]]
  function = \"C_Sign\"
  nth = 3
  return = \"CKR_DEVICE_ERROR\"";

pub(super) const NODE_HELP: &str = "\
Examples:
  strongroom fault node stop 1          stop node 1 at once, as in a crash
  strongroom fault node start 1         start it again, without its session keys
  strongroom fault node disconnect 0    disconnect node 0 from its cluster
  strongroom fault node reconnect 0     reconnect it
  strongroom fault node delay 1 200     delay each reply of node 1 by 200 ms
  strongroom fault node drop 1 5        break the connection in 5 % of its calls
  strongroom fault node throttle 1 50   answer half of its calls with \"busy\"
  strongroom fault node hang 1          make clients wait for call_timeout_ms
  strongroom fault node clear 1         end all faults of node 1
  strongroom fault list                 show the faults of all nodes

Use faults to test applications that must survive failures of real HSMs. Faults end when the daemon stops. No fault
loses a change that a node has acknowledged.";

#[derive(Debug, Subcommand)]
pub(crate) enum FaultCommand {
    /// Inject or end faults of one node
    #[command(subcommand, after_help = NODE_HELP)]
    Node(NodeFault),
    /// Load a fault plan, replacing the current one
    Load {
        /// The plan, in TOML; - reads standard input
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Only suspend the current plan, until `fault clear --nested`
        #[arg(long)]
        nested: bool,
        #[command(flatten)]
        selection: ClusterArgs,
    },
    /// Show how often each fault fired, and the faults of nodes
    List(ClusterArgs),
    /// Remove the fault plan, and end all that it caused
    ///
    /// Faults from `fault node` stay, until `fault node clear NODE`.
    Clear {
        /// Resume the plan that `fault load --nested` has suspended
        #[arg(long)]
        nested: bool,
        #[command(flatten)]
        selection: ClusterArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum NodeFault {
    /// Stop a node at once, as in a crash
    ///
    /// Its connections break in the middle of calls. Its session keys and unfinished multi-part operations are lost.
    Stop(NodeArgs),
    /// Start a stopped node
    Start(NodeArgs),
    /// Disconnect a node from its cluster; clients still reach it
    ///
    /// The node misses changes and can't make any. With the profiles `standard` and `strict` it sends clients to other
    /// nodes.
    #[command(visible_alias = "disconnect")]
    Cut(NodeArgs),
    /// Reconnect a node to its cluster; it catches up
    #[command(visible_alias = "reconnect")]
    Heal(NodeArgs),
    /// Delay each response of a node
    Delay {
        #[command(flatten)]
        node: NodeArgs,
        /// Delay in milliseconds, up to 60000; 0 ends the fault
        #[arg(value_name = "MS", value_parser = clap::value_parser!(u32).range(0..=60_000))]
        ms: u32,
    },
    /// Break the connection during some calls, before or after they run
    Drop {
        #[command(flatten)]
        node: NodeArgs,
        /// Percentage of calls; 0 ends the fault
        #[arg(value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(0..=100))]
        percent: u8,
    },
    /// Answer some calls with CKR_FUNCTION_FAILED, code 187 (busy)
    Throttle {
        #[command(flatten)]
        node: NodeArgs,
        /// Percentage of calls; 0 ends the fault
        #[arg(value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(0..=100))]
        percent: u8,
    },
    /// Accept requests but don't answer them, until `clear`
    Hang(NodeArgs),
    /// End all faults of a node
    #[command(visible_alias = "restore")]
    Clear(NodeArgs),
}
