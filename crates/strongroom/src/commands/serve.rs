//! `strongroom serve`: runs the daemon in this process.

use std::env;
use std::io::{self, Write};

use strongroom_aws::Credential;
use strongroom_daemon::{AwsError, ServeError, ServeOptions, StartError};
use strongroom_daemon_home::{Home, KeyRing, KeySource};

use crate::args::Serve;
use crate::daemon;
use crate::error::{CliError, ErrorCode};
use crate::output::Output;

/// Runs the daemon until it's stopped. With `--token`, this runs the daemon of a SoftHSM token instead.
pub(crate) fn run(arguments: Serve) -> Result<Output, CliError> {
    if let Some(token) = &arguments.token {
        return super::softhsm::daemon::serve(token, &Home::new(arguments.home.path()));
    }

    if arguments.background {
        strongroom_os::process::leave_terminal();

        // The options variable is set if a command such as `up` has started the daemon as a systemd service.
        // The daemon then logs to a file, so leave that file's path in the service's journal.
        if env::var_os(daemon::OPTIONS_VARIABLE).is_some() {
            let log = Home::new(arguments.home.path()).log();
            let _ = writeln!(
                io::stderr(),
                "a strongroom command started this daemon, so it logs to {}",
                log.display()
            );
        }
    }

    let aws_credential =
        if arguments.aws_env_credentials { Some(credential_from_environment()?) } else { None };
    let options = ServeOptions {
        home: arguments.home.home,
        config: arguments.config,
        log_to_file: arguments.background,
        aws: arguments.aws,
        aws_credential,
        is_temporary: arguments.temporary,
        insecure_fast_password_hashes: arguments.insecure_fast_password_hashes,
    };
    strongroom_daemon::serve(&options).map_err(serve_error)?;
    Ok(Output::Nothing)
}

/// Reads AWS credentials from the standard environment variables, as an AWS SDK would.
fn credential_from_environment() -> Result<Credential, CliError> {
    let (Some(access_key), Some(secret_key)) =
        (non_empty_variable("AWS_ACCESS_KEY_ID"), non_empty_variable("AWS_SECRET_ACCESS_KEY"))
    else {
        let message = "--aws-env-credentials needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY: set both to \
                       the values that the clients use";
        return Err(CliError::new(ErrorCode::Aws, message));
    };

    Ok(Credential {
        // An access key ID that has the form of an account ID selects that account.
        account: access_key.parse().ok(),
        access_key,
        secret_key: secret_key.into(),
        session_token: non_empty_variable("AWS_SESSION_TOKEN").map(Into::into),
        identity: None,
    })
}

fn non_empty_variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// Reads the daemon's configuration, and returns the source of the root keys, which encrypt the clusters.
pub(super) fn key_source(home: &Home) -> Result<KeySource, CliError> {
    strongroom_daemon::key_source(home).map_err(serve_error)
}

/// Reads the root keys of a data directory from the same source as its daemon.
pub(super) fn key_ring(home: &Home) -> Result<KeyRing, CliError> {
    Ok(KeyRing::read(home, &key_source(home)?)?)
}

/// Converts an error of the daemon's startup into a [`CliError`] with the matching error code.
fn serve_error(error: ServeError) -> CliError {
    let message = error.to_string();
    let code = match error {
        ServeError::Home(error) => return error.into(),
        ServeError::Config { .. } => ErrorCode::Config,
        ServeError::Aws(AwsError::Api { .. }) | ServeError::Xks(_) => ErrorCode::Aws,
        ServeError::Start(error) | ServeError::Aws(AwsError::Start(error)) => match error {
            StartError::Home(error) => return error.into(),
            StartError::Cluster(_) => ErrorCode::Cluster,
            StartError::Etcd(_) | StartError::NotShared(_) => ErrorCode::Store,
            StartError::Bucket(_) => ErrorCode::Backup,
        },
    };
    CliError::new(code, message)
}
