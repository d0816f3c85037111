//! NGINX with a key in the cluster, for one request.

use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use rustix::process::{Pid, Signal, kill_process};

use super::{Bridge, Cluster, RSA_KEY, write_private};
use crate::step::{TaskError, cannot, output};
use crate::system;

const START_LIMIT: Duration = Duration::from_secs(20);

/// Starts NGINX in the foreground on a free port of the loopback, fetches its page and ends it.
pub(super) fn serve_once(cluster: &Cluster, folder: &Path, certificate: &Path) -> Result<String, TaskError> {
    let port = free_port()?;
    let configuration = folder.join("nginx.conf");
    write_private(&configuration, &configure(cluster, folder, certificate, port))?;
    let errors = folder.join("nginx.log");

    let mut nginx = Nginx::start(cluster, &configuration, &errors)?;
    nginx.wait_until_it_listens(port, &errors)?;
    fetch(port, certificate).map_err(|error| nginx.blame(&error, &errors))
}

/// Returns whether NGINX was built without support for engines, which some systems do although their OpenSSL
/// has it.
pub(super) fn lacks_engines() -> bool {
    let tested =
        output(command(system::command("nginx")).args(["-t", "-c", "/dev/null", "-g", "ssl_engine none;"]));
    tested.is_err_and(|error| error.to_string().contains("is not supported"))
}

/// Keeps NGINX away from the system's log. Before 1.19.5 it has no option for that.
fn command(mut nginx: Command) -> Command {
    if output(system::command("nginx").args(["-e", "stderr", "-v"])).is_ok() {
        nginx.args(["-e", "stderr"]);
    }
    nginx
}

/// Returns the page, if the server proves that it has the certificate's key.
fn fetch(port: u16, certificate: &Path) -> Result<String, TaskError> {
    let script = r#"printf 'GET / HTTP/1.0\r\n\r\n' | timeout 20 openssl s_client -quiet -connect "$0" \
        -verify_return_error -verify_hostname localhost -CAfile "$1""#;
    let response =
        output(system::command("sh").args(["-c", script, &format!("127.0.0.1:{port}")]).arg(certificate))?;

    match response.split_once("\r\n\r\n") {
        Some((head, page)) if head.starts_with("HTTP/1.1 200 ") => Ok(page.to_owned()),
        _ => Err(TaskError::new(format!("NGINX sent an unexpected response: {response:?}"))),
    }
}

struct Nginx(Child);

impl Nginx {
    fn start(cluster: &Cluster, configuration: &Path, errors: &Path) -> Result<Self, TaskError> {
        let log = fs::File::create(errors).map_err(|error| cannot("create", errors, &error))?;
        command(cluster.command("nginx"))
            .arg("-c")
            .arg(configuration)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .map(Self)
            .map_err(|error| TaskError::new(format!("cannot start NGINX: {error}")))
    }

    fn wait_until_it_listens(&mut self, port: u16, errors: &Path) -> Result<(), TaskError> {
        let deadline = Instant::now() + START_LIMIT;
        while TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err() {
            let ended = self.0.try_wait().ok().flatten();
            if ended.is_some() || Instant::now() > deadline {
                return Err(self.blame(&TaskError::new("NGINX didn't start listening"), errors));
            }
            thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }

    fn blame(&self, error: &TaskError, errors: &Path) -> TaskError {
        let log = fs::read_to_string(errors).unwrap_or_default();
        TaskError::new(format!("{error}\nNGINX's log:\n{log}"))
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        // The master ends its workers and then itself.
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}

fn configure(cluster: &Cluster, folder: &Path, certificate: &Path, port: u16) -> String {
    let folder_text = folder.display();
    let certificate = certificate.display();
    let key = match cluster.bridge {
        Bridge::Engine(_) => format!("engine:pkcs11:{}", cluster.key(RSA_KEY)),
        Bridge::Provider(_) => cluster.key(RSA_KEY),
    };
    // Started by root, the workers run as another user, who has to get to the sockets in the home.
    let user = if rustix::process::geteuid().is_root() && !others_can_reach(&cluster.home) {
        "# The data directory is inside a directory that only root can enter.\nuser root;"
    } else {
        ""
    };
    format!(
        "\
daemon off;
{user}
worker_processes 2;
pid \"{folder_text}/nginx.pid\";
error_log stderr;
# NGINX clears the environment; OpenSSL and the module need these two variables.
env OPENSSL_CONF;
env STRONGROOM_CONFIG;

events {{ }}

http {{
    access_log off;
    client_body_temp_path \"{folder_text}/nginx-body\";
    proxy_temp_path \"{folder_text}/nginx-proxy\";
    fastcgi_temp_path \"{folder_text}/nginx-fastcgi\";
    uwsgi_temp_path \"{folder_text}/nginx-uwsgi\";
    scgi_temp_path \"{folder_text}/nginx-scgi\";

    server {{
        listen 127.0.0.1:{port} ssl;
        server_name localhost;
        ssl_certificate \"{certificate}\";
        ssl_certificate_key \"{key}\";
        ssl_protocols TLSv1.2 TLSv1.3;

        location / {{
            default_type text/plain;
            return 200 \"Hello over $ssl_protocol, signed by a key in a Strongroom cluster.\\n\";
        }}
    }}
}}
"
    )
}

fn others_can_reach(path: &Path) -> bool {
    path.ancestors()
        .all(|folder| fs::metadata(folder).is_ok_and(|found| found.permissions().mode() & 0o001 != 0))
}

fn free_port() -> Result<u16, TaskError> {
    let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|listener| listener.local_addr());
    port.map(|address| address.port()).map_err(|error| cannot("listen on", Path::new("the loopback"), &error))
}
