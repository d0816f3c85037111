//! Finds the credentials for a bucket, in the daemon's configuration or in the places that AWS's tools
//! search.

use std::error::Error as _;
use std::io;
use std::mem::take;
use std::path::Path;
use std::process::{Command, Stdio};

use parking_lot::Mutex;
use reqsign_aws_core::{
    AssumeRoleWithWebIdentityCredentialProvider, Credential, EnvCredentialProvider,
    ProcessCredentialProvider, ProfileCredentialProvider,
};
use reqsign_core::{
    CommandExecute, CommandOutput, Context, Error, FileRead, OsEnv, ProvideCredential, SigningCredential,
};
use strongroom_aws::presign::Credentials;

use super::token_service::TokenService;
use super::{BucketConfig, BucketError};

/// The maximum size of a file with credentials or profiles, in MiB.
const MAX_FILE_MIB: u64 = 16;

/// The advice in errors about missing credentials.
const HINT: &str = "specify access_key_id and secret_access_key, or set AWS_ACCESS_KEY_ID and \
    AWS_SECRET_ACCESS_KEY, AWS_PROFILE, or AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE in the daemon's \
    environment. EC2 instance roles, ECS task roles and EKS Pod Identity aren't supported";

/// The source of a bucket's credentials.
pub(super) enum CredentialSource {
    /// Fixed credentials from the configuration. If the configuration has only the key ID or only the secret,
    /// the other value comes from the environment.
    Configured(Credentials),
    /// The credentials are looked up when a request needs them.
    DefaultChain(DefaultChain),
}

/// The sources that AWS's tools search: environment variables, a web identity token, a profile's credentials,
/// and a profile's `credential_process`.
pub(super) struct DefaultChain {
    context: Context,
    /// The last temporary credentials, which are reused until shortly before they expire.
    cached: Mutex<Option<Credential>>,
}

/// The reasons why a bucket has no usable credentials.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    #[error("backups.bucket has no credentials: {HINT}")]
    Missing,
    #[error("backups.bucket has only half of its credentials: {HINT}")]
    Incomplete,
    #[error("the credentials for the bucket can't be read: {}", with_causes(.0))]
    Unreadable(Box<Error>),
    /// The async runtime that the credential providers need can't be started.
    #[error(transparent)]
    Runtime(#[from] io::Error),
}

impl CredentialSource {
    /// Chooses the source. If the configuration has no credentials, this only checks that the default chain
    /// has a source, and the lookup happens at the first request.
    pub(super) fn new(config: &BucketConfig) -> Result<Self, BucketError> {
        if config.access_key_id.is_some() || config.secret_access_key.is_some() {
            return Ok(Self::Configured(configured_credentials(config)?));
        }

        let context = Context::new()
            .with_env(OsEnv)
            .with_file_read(FileReader)
            .with_command_execute(ProcessRunner)
            .with_http_send(TokenService::new(config.ca_file.as_deref())?);
        if !has_source(&context) {
            return Err(CredentialsError::Missing.into());
        }
        Ok(Self::DefaultChain(DefaultChain::new(context)))
    }

    pub(super) fn get(&self) -> Result<Credentials, CredentialsError> {
        match self {
            Self::Configured(credentials) => Ok(credentials.clone()),
            Self::DefaultChain(chain) => chain.get(),
        }
    }

    /// Discards any cached credentials, so that the next [`Self::get`] looks them up again.
    pub(super) fn invalidate(&self) {
        if let Self::DefaultChain(chain) = self {
            chain.invalidate();
        }
    }
}

impl DefaultChain {
    fn new(context: Context) -> Self {
        Self { context, cached: Mutex::default() }
    }

    fn get(&self) -> Result<Credentials, CredentialsError> {
        let mut cached = self.cached.lock();
        let credential = match &*cached {
            Some(credential) if credential.is_valid() => credential.clone(),
            _ => self.look_up()?,
        };

        // Credentials without an expiration time aren't cached, because they can be replaced at any time, for
        // example by a program that rewrites the profile.
        *cached = if credential.expires_in.is_some() { Some(credential.clone()) } else { None };
        Ok(into_credentials(credential))
    }

    fn invalidate(&self) {
        *self.cached.lock() = None;
    }

    fn look_up(&self) -> Result<Credential, CredentialsError> {
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        match runtime.block_on(query_providers(&self.context)) {
            Ok(Some(credential)) => Ok(credential),
            Ok(None) => Err(CredentialsError::Missing),
            Err(error) => Err(CredentialsError::Unreadable(Box::new(error))),
        }
    }
}

/// Returns the credentials in the configuration, completed from the environment.
fn configured_credentials(config: &BucketConfig) -> Result<Credentials, CredentialsError> {
    let key = config.access_key_id.clone().or_else(|| process_env_var("AWS_ACCESS_KEY_ID"));
    let secret =
        config.secret_access_key.clone().or_else(|| process_env_var("AWS_SECRET_ACCESS_KEY").map(Into::into));
    let (Some(key), Some(secret)) = (key, secret) else { return Err(CredentialsError::Incomplete) };

    // Use the environment's session token only with the environment's key ID, because a token is valid for
    // that key ID alone.
    let token = match config.access_key_id {
        Some(_) => None,
        None => process_env_var("AWS_SESSION_TOKEN").map(Into::into),
    };
    Ok(Credentials { key, secret, token })
}

/// Returns an environment variable of this process, unless it's unset or empty.
fn process_env_var(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns a variable of the context's environment, unless it's unset or empty.
fn context_env_var(context: &Context, name: &str) -> Option<String> {
    context.env_var(name).filter(|value| !value.is_empty())
}

/// Returns whether any source in the default chain exists, even a file that has no credentials yet.
fn has_source(context: &Context) -> bool {
    context_env_var(context, "AWS_ACCESS_KEY_ID").is_some()
        || context_env_var(context, "AWS_WEB_IDENTITY_TOKEN_FILE").is_some()
        || file_exists(context, "AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")
        || file_exists(context, "AWS_CONFIG_FILE", "~/.aws/config")
}

/// Returns whether the file that `variable` names exists. Checks `default_path` if the variable is unset.
fn file_exists(context: &Context, variable: &str, default_path: &str) -> bool {
    let path = context_env_var(context, variable).unwrap_or_else(|| default_path.to_owned());
    context.expand_home_dir(&path).is_some_and(|path| Path::new(&path).exists())
}

/// Returns the credentials of the first provider that has any, in the order that AWS's tools use.
async fn query_providers(context: &Context) -> Result<Option<Credential>, Error> {
    // An empty `AWS_ACCESS_KEY_ID` counts as unset.
    if let Some(credential) = EnvCredentialProvider::new().provide_credential(context).await?
        && !credential.access_key_id.is_empty()
    {
        return Ok(Some(credential));
    }

    let web_identity = AssumeRoleWithWebIdentityCredentialProvider::new();
    if let Some(credential) = web_identity.provide_credential(context).await? {
        return Ok(Some(credential));
    }

    if let Some(credential) = ProfileCredentialProvider::new().provide_credential(context).await? {
        return Ok(Some(credential));
    }

    ProcessCredentialProvider::new().provide_credential(context).await
}

fn into_credentials(mut credential: Credential) -> Credentials {
    // Move the strings instead of copying them, because only `Credentials` wipes its secrets on drop.
    Credentials {
        key: take(&mut credential.access_key_id),
        secret: take(&mut credential.secret_access_key).into(),
        token: credential.session_token.take().map(Into::into),
    }
}

/// Formats an error followed by its chain of causes, separated by colons.
fn with_causes(error: &Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(next) = cause {
        text = format!("{text}: {next}");
        cause = next.source();
    }
    text
}

/// Reads files for the credential providers, up to [`MAX_FILE_MIB`].
#[derive(Debug)]
struct FileReader;

impl FileRead for FileReader {
    async fn file_read(&self, path: &str) -> Result<Vec<u8>, Error> {
        Ok(strongroom_os::files::read_at_most(path.as_ref(), MAX_FILE_MIB)?)
    }
}

/// Runs the program in a profile's `credential_process`.
#[derive(Debug)]
struct ProcessRunner;

impl CommandExecute for ProcessRunner {
    async fn command_execute(&self, program: &str, arguments: &[&str]) -> Result<CommandOutput, Error> {
        let output = Command::new(program).args(arguments).stdin(Stdio::null()).output()?;

        // Build the error here, to include the program's stderr, which explains the failure. The provider
        // would report only the exit status.
        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr);
            let message = format!("credential_process failed ({}): {}", output.status, stderr.trim());
            return Err(Error::unexpected(message));
        }
        Ok(CommandOutput { status: 0, stdout: output.stdout, stderr: output.stderr })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use reqsign_core::StaticEnv;

    use super::super::tests::{CannedResponse, listen};
    use super::*;

    /// Returns a chain with these variables, and with the files `credentials` and `config` in a directory.
    fn sources(folder: &Path, variables: &[(&str, &str)]) -> DefaultChain {
        let file = |name: &str| folder.join(name).display().to_string();
        let mut envs: std::collections::HashMap<_, _> =
            variables.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        envs.insert("AWS_SHARED_CREDENTIALS_FILE".to_owned(), file("credentials"));
        envs.insert("AWS_CONFIG_FILE".to_owned(), file("config"));
        let context = Context::new()
            .with_env(StaticEnv { home_dir: None, envs })
            .with_file_read(FileReader)
            .with_command_execute(ProcessRunner)
            .with_http_send(TokenService::new(None).unwrap());
        DefaultChain::new(context)
    }

    fn key(sources: &DefaultChain) -> String {
        sources.get().unwrap().key
    }

    #[test]
    fn a_profile_is_read_again_each_time() {
        let dir = tempfile::tempdir().unwrap();
        let write = |key: &str| {
            let text = format!(
                "[mine]\naws_access_key_id = {key}\naws_secret_access_key = s\naws_session_token = t\n"
            );
            fs::write(dir.path().join("credentials"), text).unwrap();
        };
        let sources = sources(dir.path(), &[("AWS_PROFILE", "mine"), ("AWS_ACCESS_KEY_ID", "")]);
        assert!(!has_source(&sources.context));
        assert!(matches!(sources.get(), Err(CredentialsError::Missing)));
        write("first");
        assert!(has_source(&sources.context));
        assert_eq!(
            (key(&sources), sources.get().unwrap().token),
            ("first".to_owned(), Some("t".to_owned().into()))
        );
        write("second");
        assert_eq!(key(&sources), "second");
    }

    #[test]
    fn credential_process_runs_again_before_expiry() {
        let dir = tempfile::tempdir().unwrap();
        let answer = dir.path().join("the answer");
        let config = format!("[default]\ncredential_process = cat \"{}\"\n", answer.display());
        fs::write(dir.path().join("config"), config).unwrap();
        let write = |key: &str, expires: &str| {
            let text = format!(
                "{{\"Version\": 1, \"AccessKeyId\": \"{key}\", \"SecretAccessKey\": \"s\", \"SessionToken\": \"t\", \
                 \"Expiration\": \"{expires}\"}}"
            );
            fs::write(&answer, text).unwrap();
        };
        let sources = sources(dir.path(), &[]);
        let failed = sources.get().unwrap_err();
        assert!(matches!(failed, CredentialsError::Unreadable(_)), "{failed}");
        // The message has what the program printed.
        assert!(failed.to_string().contains("No such file"), "{failed}");
        write("old", "2020-01-01T00:00:00Z");
        assert_eq!(key(&sources), "old");
        write("new", "2999-01-01T00:00:00Z");
        assert_eq!(key(&sources), "new");
        write("newer", "2999-01-01T00:00:00Z");
        assert_eq!(key(&sources), "new");
        sources.invalidate();
        assert_eq!(key(&sources), "newer");
    }

    #[test]
    fn web_identity_credentials_are_cached_until_expiry() {
        let dir = tempfile::tempdir().unwrap();
        let token = dir.path().join("token");
        fs::write(&token, "the-token\n").unwrap();
        let answer = |key: &str| -> CannedResponse {
            let lent = format!(
                "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
                 <AccessKeyId>{key}</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>\
                 <SessionToken>token</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration>\
                 </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
            );
            ("200 OK", "", lent)
        };
        let (address, serving) = listen(vec![answer("first"), answer("second")]);
        let variables = [
            ("AWS_WEB_IDENTITY_TOKEN_FILE", token.display().to_string()),
            ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/backups".to_owned()),
            ("AWS_ENDPOINT_URL_STS", format!("http://{address}")),
        ];
        let sources = sources(dir.path(), &variables.each_ref().map(|(name, value)| (*name, value.as_str())));
        assert_eq!((key(&sources), key(&sources)), ("first".to_owned(), "first".to_owned()));
        sources.invalidate();
        assert_eq!(key(&sources), "second");
        let asked = String::from_utf8(serving.join().unwrap().remove(0).body).unwrap();
        assert!(asked.contains("WebIdentityToken=the-token"), "{asked}");
    }
}
