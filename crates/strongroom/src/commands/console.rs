//! `strongroom console`, and the addresses that `up` prints.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use serde_json::{Value, json};
use strongroom_daemon_control::{ControlError, ControlRequest, MonitorStatus, call};
use strongroom_daemon_home::Home;
use strongroom_text::CommandTarget;

use crate::args::{self, METRICS_ADDRESS};
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};

/// A free port on the loopback.
pub(super) const ANY: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Starts the console, unless it runs, and returns its address. Or stops it.
pub(crate) fn run(arguments: &args::Console) -> Result<Output, CliError> {
    let home = super::enter_home(&arguments.home)?;
    if arguments.stop {
        call::<()>(&home, ControlRequest::StopConsole).map_err(map_rejection(ErrorCode::Daemon))?;
        return Ok(paragraph("The console is stopped, and its token is no longer valid.")
            .with_json(json!({ "url": null })));
    }
    let url = url(&start(&home, Some(arguments.listen), None)?);
    let text = paragraph("The console is running. Open this address in a browser:")
        .copyable(url.as_str().unwrap_or_default());
    Ok(text.with_json(json!({ "url": url })))
}

/// Starts the console and the server for metrics, as far as they are wanted. Each has one address until the daemon ends.
pub(super) fn start(
    home: &Home,
    console: Option<SocketAddr>,
    metrics: Option<SocketAddr>,
) -> Result<MonitorStatus, CliError> {
    let request = ControlRequest::Monitor { console, metrics };
    let status: MonitorStatus = match call(home, request) {
        Ok(status) => status,
        Err(error @ ControlError::Refused(_)) => {
            let option = if metrics.is_some() { "--metrics" } else { "--listen" };
            let remedy = format!("Choose another address, or a free port with `{option} 127.0.0.1:0`");
            let failure =
                map_rejection(ErrorCode::Daemon)(error).after_success("the daemon and its clusters run");
            return Err(failure.with_advice(&remedy));
        }
        Err(error) => return Err(map_rejection(ErrorCode::Daemon)(error)),
    };
    let console_address = status.console.as_ref().map(|(address, _)| *address);
    check_address("the console", console, console_address, home)?;
    // Without an address, the option takes those that there are.
    let metrics = metrics.filter(|address| address.to_string() != METRICS_ADDRESS);
    check_address("the server for metrics", metrics, status.metrics, home)?;
    Ok(status)
}

/// Checks that a server listens where the user wants it. It doesn't if it was started before with another address.
fn check_address(
    what: &str,
    wanted: Option<SocketAddr>,
    actual: Option<SocketAddr>,
    home: &Home,
) -> Result<(), CliError> {
    let (Some(wanted), Some(actual)) = (wanted, actual) else { return Ok(()) };
    if wanted == actual || wanted.port() == 0 {
        return Ok(());
    }
    let message = format!(
        "{what} is already running, at http://{actual}, so it can't listen on {wanted}: use that address, or stop the daemon first with \
         `{}`",
        CommandTarget::of_home(home.path()).command("down")
    );
    Err(CliError::new(ErrorCode::DaemonRuns, message))
}

/// Returns the console's address with its token, which browsers don't send to the server; null if it doesn't run.
pub(super) fn url(status: &MonitorStatus) -> Value {
    status
        .console
        .as_ref()
        .map_or(Value::Null, |(address, token)| format!("http://{address}/#{token}").into())
}

/// Returns the address of the metrics, or null if they aren't served.
pub(super) fn metrics_url(status: &MonitorStatus) -> Value {
    status.metrics.map_or(Value::Null, |address| format!("http://{address}/metrics").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_that_has_no_effect_is_refused() {
        let address = |text: &str| Some(text.parse().unwrap());
        let check = |wanted, actual| check_address("it", wanted, actual, &Home::new("/home"));
        let actual = address("127.0.0.1:4000");
        for fine in [None, actual, address("127.0.0.1:0")] {
            assert!(check(fine, actual).is_ok(), "{fine:?}");
        }
        let refused = check(address("127.0.0.1:4001"), actual).unwrap_err().to_string();
        assert!(
            refused.contains("at http://127.0.0.1:4000") && refused.contains("strongroom down"),
            "{refused}"
        );
    }
}
