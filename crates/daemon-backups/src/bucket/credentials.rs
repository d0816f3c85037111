//! The credentials for a bucket: those in the configuration, or else those that Amazon's tools would use.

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

/// What to do without credentials.
const CURE: &str = "give access_key_id and secret_access_key, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AWS_PROFILE, or \
                    AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE in the daemon's environment. EC2 instance \
                    roles, ECS task roles and EKS Pod Identity aren't supported";

/// Where the credentials come from.
pub(super) enum CredentialSource {
    /// The configuration. The environment may add the missing half.
    Configured(Credentials),
    /// The sources of Amazon's tools.
    Usual(UsualSources),
}

/// The environment, a file with the token of a web identity, and profiles with credentials or a program that
/// prints them.
pub(super) struct UsualSources {
    context: Context,
    /// Temporary credentials, until shortly before they expire.
    temporary: Mutex<Option<Credential>>,
}

/// Why there are no credentials.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    #[error("backups.bucket has no credentials: {CURE}")]
    Missing,
    #[error("backups.bucket has only half of its credentials: {CURE}")]
    Half,
    #[error("the credentials for the bucket can't be read: {}", with_causes(.0))]
    Unreadable(Box<Error>),
    /// The runtime in which the sources are asked can't start.
    #[error(transparent)]
    Runtime(#[from] io::Error),
}

impl CredentialSource {
    /// Reads the configuration. Credentials that aren't in it are looked for at their first use.
    pub(super) fn new(config: &BucketConfig) -> Result<Self, BucketError> {
        if config.access_key_id.is_none() && config.secret_access_key.is_none() {
            let context = Context::new()
                .with_env(OsEnv)
                .with_file_read(Files)
                .with_command_execute(Programs)
                .with_http_send(TokenService::new(config.ca_file.as_deref())?);
            return match has_source(&context) {
                true => Ok(Self::Usual(UsualSources::new(context))),
                false => Err(CredentialsError::Missing.into()),
            };
        }
        let environment = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let key = config.access_key_id.clone().or_else(|| environment("AWS_ACCESS_KEY_ID"));
        let secret = config.secret_access_key.clone();
        let token =
            environment("AWS_SESSION_TOKEN").filter(|_| config.access_key_id.is_none()).map(Into::into);
        match (key, secret.or_else(|| environment("AWS_SECRET_ACCESS_KEY").map(Into::into))) {
            (Some(key), Some(secret)) => Ok(Self::Configured(Credentials { key, secret, token })),
            _ => Err(CredentialsError::Half.into()),
        }
    }

    pub(super) fn get(&self) -> Result<Credentials, CredentialsError> {
        match self {
            Self::Configured(credentials) => Ok(credentials.clone()),
            Self::Usual(sources) => sources.get(),
        }
    }

    /// Has the next call look for other credentials.
    pub(super) fn forget(&self) {
        if let Self::Usual(sources) = self {
            sources.forget();
        }
    }
}

impl UsualSources {
    fn new(context: Context) -> Self {
        Self { context, temporary: Mutex::default() }
    }

    fn get(&self) -> Result<Credentials, CredentialsError> {
        let mut temporary = self.temporary.lock();
        let credential = match temporary.as_ref().filter(|known| known.is_valid()) {
            Some(known) => known.clone(),
            None => self.find()?,
        };
        // Others may be replaced at any time, as in a profile that a program rewrites.
        *temporary = credential.expires_in.is_some().then(|| credential.clone());
        Ok(convert(credential))
    }

    fn forget(&self) {
        *self.temporary.lock() = None;
    }

    fn find(&self) -> Result<Credential, CredentialsError> {
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        let found = runtime.block_on(find(&self.context));
        found.map_err(|error| CredentialsError::Unreadable(Box::new(error)))?.ok_or(CredentialsError::Missing)
    }
}

/// Returns whether there is a source. It may get its credentials later.
fn has_source(context: &Context) -> bool {
    let variable = |name: &str| context.env_var(name).filter(|value| !value.is_empty());
    let is_file = |name: &str, usual: &str| {
        let path = variable(name).unwrap_or_else(|| usual.to_owned());
        context.expand_home_dir(&path).is_some_and(|path| Path::new(&path).exists())
    };
    variable("AWS_ACCESS_KEY_ID").is_some()
        || variable("AWS_WEB_IDENTITY_TOKEN_FILE").is_some()
        || is_file("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")
        || is_file("AWS_CONFIG_FILE", "~/.aws/config")
}

/// Returns the credentials of the first source that has some, in the order of Amazon's tools.
async fn find(context: &Context) -> Result<Option<Credential>, Error> {
    let is_set = |found: &Credential| !found.access_key_id.is_empty();
    if let Some(found) = EnvCredentialProvider::new().provide_credential(context).await?.filter(is_set) {
        return Ok(Some(found));
    }
    let web_identity = AssumeRoleWithWebIdentityCredentialProvider::new();
    if let Some(found) = web_identity.provide_credential(context).await? {
        return Ok(Some(found));
    }
    if let Some(found) = ProfileCredentialProvider::new().provide_credential(context).await? {
        return Ok(Some(found));
    }
    ProcessCredentialProvider::new().provide_credential(context).await
}

fn convert(mut credential: Credential) -> Credentials {
    // Taken and not copied, since only the result wipes its secret.
    Credentials {
        key: take(&mut credential.access_key_id),
        secret: take(&mut credential.secret_access_key).into(),
        token: credential.session_token.take().map(Into::into),
    }
}

fn with_causes(error: &Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(next) = cause {
        text = format!("{text}: {next}");
        cause = next.source();
    }
    text
}

/// The largest file with credentials or profiles, in MiB.
const MAX_FILE_MIB: u64 = 16;

/// Reads files for the sources.
#[derive(Debug)]
struct Files;

impl FileRead for Files {
    async fn file_read(&self, path: &str) -> Result<Vec<u8>, Error> {
        Ok(strongroom_os::files::read_at_most(path.as_ref(), MAX_FILE_MIB)?)
    }
}

/// Runs the program of a profile's `credential_process`.
#[derive(Debug)]
struct Programs;

impl CommandExecute for Programs {
    async fn command_execute(&self, program: &str, arguments: &[&str]) -> Result<CommandOutput, Error> {
        let output = Command::new(program).args(arguments).stdin(Stdio::null()).output()?;
        if !output.status.success() {
            // The caller would report only the status, but the program's message says what to do.
            let message = String::from_utf8_lossy(&output.stderr);
            return Err(Error::unexpected(format!(
                "credential_process failed ({}): {}",
                output.status,
                message.trim()
            )));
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

    /// The sources with these variables, and the files `credentials` and `config` in a folder.
    fn sources(folder: &Path, variables: &[(&str, &str)]) -> UsualSources {
        let file = |name: &str| folder.join(name).display().to_string();
        let mut envs: std::collections::HashMap<_, _> =
            variables.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        envs.insert("AWS_SHARED_CREDENTIALS_FILE".to_owned(), file("credentials"));
        envs.insert("AWS_CONFIG_FILE".to_owned(), file("config"));
        let context = Context::new()
            .with_env(StaticEnv { home_dir: None, envs })
            .with_file_read(Files)
            .with_command_execute(Programs)
            .with_http_send(TokenService::new(None).unwrap());
        UsualSources::new(context)
    }

    fn key(sources: &UsualSources) -> String {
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
        sources.forget();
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
        sources.forget();
        assert_eq!(key(&sources), "second");
        let asked = String::from_utf8(serving.join().unwrap().remove(0).body).unwrap();
        assert!(asked.contains("WebIdentityToken=the-token"), "{asked}");
    }
}
