//! `strongroom console`, which starts and stops the daemon's web console.
//!
//! `up` and `run` also use this module to start the console and the metrics server, and to print their URLs.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use serde_json::{Value, json};
use strongroom_daemon_control::{ControlError, ControlRequest, MonitorStatus, call};
use strongroom_daemon_home::Home;
use strongroom_text::CommandTarget;

use crate::args::{self, METRICS_ADDRESS};
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};

/// The address that lets the operating system choose a free port on the loopback interface.
pub(super) const ANY_LOOPBACK_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Starts the console if it isn't running, and prints its URL. With `--stop`, stops the console instead.
pub(crate) fn run(arguments: &args::Console) -> Result<Output, CliError> {
    let home = super::enter_home(&arguments.home)?;
    if arguments.stop {
        call::<()>(&home, ControlRequest::StopConsole).map_err(map_rejection(ErrorCode::Daemon))?;
        let text = paragraph("The console is stopped, and its token is no longer valid.");
        return Ok(text.with_json(json!({ "url": null })));
    }

    let status = start(&home, Some(arguments.listen), None)?;
    let url = url(&status);
    let text = paragraph("The console is running. Open this address in a browser:")
        .copyable(url.as_str().unwrap_or_default());
    Ok(text.with_json(json!({ "url": url })))
}

/// Starts the console and the metrics server, each only if an address is given for it.
///
/// A running server can't change its address, so the function fails if a server is already listening on a
/// different address than the requested one.
pub(super) fn start(
    home: &Home,
    console: Option<SocketAddr>,
    metrics: Option<SocketAddr>,
) -> Result<MonitorStatus, CliError> {
    let status: MonitorStatus = match call(home, ControlRequest::Monitor { console, metrics }) {
        Ok(status) => status,
        Err(ControlError::Refused(message)) => {
            let option = if metrics.is_some() { "--metrics" } else { "--listen" };
            let advice = format!("Choose another address, or a free port with `{option} 127.0.0.1:0`");
            let error = CliError::new(ErrorCode::Daemon, message);
            return Err(error.after_success("the daemon and its clusters are running").with_advice(&advice));
        }
        Err(error) => return Err(error.into()),
    };

    let console_address = status.console.as_ref().map(|(address, _)| *address);
    check_address("the console", console, console_address, home)?;

    // `--metrics` without a value yields the default address. The user hasn't chosen that address, so it
    // isn't checked, and a running server at any address is accepted.
    let explicit_metrics = metrics.filter(|address| address.to_string() != METRICS_ADDRESS);
    check_address("the metrics server", explicit_metrics, status.metrics, home)?;
    Ok(status)
}

/// Fails if `server` isn't listening on the requested address, because it was started earlier with another
/// address. A request for port 0 matches any address.
fn check_address(
    server: &str,
    requested: Option<SocketAddr>,
    actual: Option<SocketAddr>,
    home: &Home,
) -> Result<(), CliError> {
    let Some((requested, actual)) = requested.zip(actual) else { return Ok(()) };
    if requested == actual || requested.port() == 0 {
        return Ok(());
    }

    let message = format!(
        "{server} is already running, at http://{actual}, so it can't listen on {requested}: use that \
         address, or stop the daemon first with `{}`",
        CommandTarget::of_home(home.path()).command("down")
    );
    Err(CliError::new(ErrorCode::DaemonRuns, message))
}

/// Returns the console's URL, or null if the console isn't running. The access token is in the URL's
/// fragment, which browsers don't send to the server.
pub(super) fn url(status: &MonitorStatus) -> Value {
    match &status.console {
        Some((address, token)) => format!("http://{address}/#{token}").into(),
        None => Value::Null,
    }
}

/// Returns the URL of the metrics, or null if the metrics server isn't running.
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
