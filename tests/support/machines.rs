//! Machines with addresses of their own: network namespaces of this machine. For tests that have such a namespace themselves, by
//! [`alone_with_own_network`](crate::alone_with_own_network).

use std::ffi::OsStr;
use std::fs;
use std::process::Command;
use std::time::Duration;

use strongroom_testkit::{Background, run, wait_until};

use crate::program;

/// A machine. It ends when this is dropped.
pub struct Machine {
    number: usize,
    /// A process that keeps the namespace.
    keeper: Background,
}

impl Machine {
    /// Starts machines in a network of their own. The test can reach them, too.
    ///
    /// # Panics
    ///
    /// When the system doesn't allow that.
    pub fn start(count: usize) -> Vec<Self> {
        ip("link add net type bridge");
        ip("address add 10.77.0.100/24 dev net");
        ip("link set net up");
        (1..=count).map(Self::start_one).collect()
    }

    fn start_one(number: usize) -> Self {
        let mut unshare = Command::new(program("unshare", "util-linux"));
        unshare.args(["--net", "--uts", "sh", "-c", "hostname \"$0\" && exec sleep infinity"]);
        let keeper = Background::start(unshare.arg(format!("machine-{number}")));
        let machine = Self { number, keeper };
        let pid = machine.keeper.pid();
        wait_until("the machine has its name", Duration::from_secs(10), || {
            // Until then it may still be in this machine's namespaces, which only root can enter.
            fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name == "sleep\n")
        });
        ip(&format!("link add m{number} type veth peer name eth0 netns {pid}"));
        ip(&format!("link set m{number} master net up"));
        for command in
            ["link set lo up", &format!("address add {}/24 dev eth0", machine.address()), "link set eth0 up"]
        {
            run(machine.command(program("ip", "iproute2")).args(command.split(' ')));
        }
        machine
    }

    /// Returns its address.
    pub fn address(&self) -> String {
        format!("10.77.0.{}", self.number)
    }

    /// Returns a command that runs a program there.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(crate::program("nsenter", "util-linux"));
        command.args(["--net", "--uts", "--target", &self.keeper.pid().to_string(), "--"]).arg(program);
        command
    }

    /// Plugs in its cable, or pulls it out.
    pub fn set_linked(&self, is_linked: bool) {
        ip(&format!("link set m{} {}", self.number, if is_linked { "up" } else { "down" }));
    }
}

fn ip(command: &str) {
    run(Command::new(program("ip", "iproute2")).args(command.split(' ')));
}
