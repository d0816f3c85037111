//! `strongroom serve`.

use std::env;
use std::io::{self, Write};

use strongroom_aws::Credential;
use strongroom_daemon::{AwsError, ServeError, ServeOptions, StartError};
use strongroom_daemon_home::{Home, KeyRing, KeySource};

use crate::args::Serve;
use crate::daemon;
use crate::error::{CliError, ErrorCode};
use crate::output::Output;

/// Runs the daemon until it's stopped.
pub(crate) fn run(arguments: Serve) -> Result<Output, CliError> {
    if let Some(token) = &arguments.token {
        return super::softhsm::daemon::serve(token, &Home::new(arguments.home.path()));
    }
    if arguments.background {
        strongroom_os::process::leave_terminal();
    }
    if arguments.background && env::var_os(daemon::OPTIONS_VARIABLE).is_some() {
        // Whoever reads the service's journal must find the log. Standard error may be closed.
        let log = Home::new(arguments.home.path()).log();
        let _ = writeln!(io::stderr(), "a command started this daemon, so it logs to {}", log.display());
    }
    let options = ServeOptions {
        home: arguments.home.home,
        config: arguments.config,
        log_to_file: arguments.background,
        aws: arguments.aws,
        aws_credential: arguments.aws_env_credentials.then(credential_from_environment).transpose()?,
        is_temporary: arguments.temporary,
        insecure_fast_password_hashes: arguments.insecure_fast_password_hashes,
    };
    strongroom_daemon::serve(&options).map_err(start_failure)?;
    Ok(Output::Nothing)
}

/// Returns the credentials that an AWS client takes from the same environment.
fn credential_from_environment() -> Result<Credential, CliError> {
    let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
    let (Some(access_key), Some(secret_key)) =
        (variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"))
    else {
        let message = "--aws-env-credentials needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY: set both as \
                       for the clients";
        return Err(CliError::new(ErrorCode::Aws, message));
    };

    Ok(Credential {
        account: access_key.parse().ok(),
        access_key,
        secret_key: secret_key.into(),
        session_token: variable("AWS_SESSION_TOKEN").map(Into::into),
        identity: None,
    })
}

/// Returns where the daemon of a home directory gets its root keys.
pub(super) fn key_source(home: &Home) -> Result<KeySource, CliError> {
    strongroom_daemon::key_source(home).map_err(start_failure)
}

/// Reads the root keys of a home directory, as its daemon would.
pub(super) fn key_ring(home: &Home) -> Result<KeyRing, CliError> {
    Ok(KeyRing::read(home, &key_source(home)?)?)
}

/// Gives an error of the daemon's start its code.
fn start_failure(error: ServeError) -> CliError {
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
