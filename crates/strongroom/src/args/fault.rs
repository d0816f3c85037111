//! The arguments of `strongroom fault`, which injects faults into nodes and loads fault plans. A fault plan
//! lists which PKCS#11 calls fail, and how.

use std::path::PathBuf;

use clap::Subcommand;

use super::{ClusterArgs, NodeArgs};

pub(super) const HELP: &str = "\
Examples:
  strongroom fault load plan.toml   load a plan, replacing the current one
  strongroom fault list             show how often each fault has fired
  strongroom fault clear            remove the plan, and undo its effects
  strongroom fault node stop 1      stop node 1 abruptly, as in a crash

A fault is an injected failure. A fault plan is a TOML file that says which PKCS#11 calls fail, when, and
how (docs/guides/faults.md). For example, this plan makes the third C_Sign fail:
  [[fault]]
  function = \"C_Sign\"
  nth = 3
  return = \"CKR_DEVICE_ERROR\"

To let other users and containers run these commands, start the cluster with `strongroom up
--remote-faults`. Over TLS, they connect to port 2222, or to the port in STRONGROOM_FAULT_PORT.";

pub(super) const NODE_HELP: &str = "\
Examples:
  strongroom fault node stop 1          stop node 1 abruptly, as in a crash
  strongroom fault node start 1         start it again, without its session keys
  strongroom fault node disconnect 0    disconnect node 0 from its cluster
  strongroom fault node reconnect 0     reconnect it
  strongroom fault node delay 1 200     delay node 1's responses by 200 ms
  strongroom fault node drop 1 5        break the connection in 5% of its calls
  strongroom fault node throttle 1 50   fail half of its calls with \"busy\"
  strongroom fault node hang 1          make clients wait for call_timeout_ms
  strongroom fault node clear 1         remove all faults from node 1
  strongroom fault list                 show the faults of all nodes

Use these faults to test whether an application survives the failure of an HSM. They last until you clear
them or the daemon stops. A fault never loses a change that a node has acknowledged.";

#[derive(Debug, Subcommand)]
pub(crate) enum FaultCommand {
    /// Stop, disconnect or slow down a node, or clear its faults
    #[command(subcommand, after_help = NODE_HELP)]
    Node(NodeFault),
    /// Load a fault plan, replacing the current one
    Load {
        /// Fault plan in TOML, or - to read standard input
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Suspend the current plan instead of replacing it; `fault clear --nested` resumes it
        #[arg(long)]
        nested: bool,
        #[command(flatten)]
        selection: ClusterArgs,
    },
    /// Show how often each fault has fired, and each node's faults
    List(ClusterArgs),
    /// Remove the fault plan, and undo its effects
    ///
    /// Faults that you injected with `fault node` remain until you run `fault node clear NODE`.
    Clear {
        /// Resume the plan that `fault load --nested` suspended
        #[arg(long)]
        nested: bool,
        #[command(flatten)]
        selection: ClusterArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum NodeFault {
    /// Stop a node abruptly, as in a crash
    ///
    /// The node's connections break, even in the middle of a call. Its session keys and unfinished multi-part
    /// operations are lost.
    Stop(NodeArgs),
    /// Start a stopped node
    Start(NodeArgs),
    /// Disconnect a node from its cluster, but not from clients
    ///
    /// The node doesn't receive the cluster's changes, and can't make changes itself. With the `standard` and
    /// `strict` profiles, it sends clients to other nodes.
    #[command(visible_alias = "disconnect")]
    Cut(NodeArgs),
    /// Reconnect a node, which then catches up
    #[command(visible_alias = "reconnect")]
    Heal(NodeArgs),
    /// Delay every response from a node
    Delay {
        #[command(flatten)]
        node: NodeArgs,
        /// Delay in milliseconds, up to 60000; 0 removes the fault
        #[arg(value_name = "MS", value_parser = clap::value_parser!(u32).range(0..=60_000))]
        ms: u32,
    },
    /// Break the connection during some calls, before or after they run
    Drop {
        #[command(flatten)]
        node: NodeArgs,
        /// Percentage of calls to affect; 0 removes the fault
        #[arg(value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(0..=100))]
        percent: u8,
    },
    /// Fail some calls with CKR_FUNCTION_FAILED, code 187 (busy)
    Throttle {
        #[command(flatten)]
        node: NodeArgs,
        /// Percentage of calls to affect; 0 removes the fault
        #[arg(value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(0..=100))]
        percent: u8,
    },
    /// Make a node accept requests but never respond, until `clear`
    Hang(NodeArgs),
    /// Remove all faults from a node
    #[command(visible_alias = "restore")]
    Clear(NodeArgs),
}
