//! Finds the crypto user's name and password, in the environment or in the Windows Credential Manager.

use std::fmt;

use strongroom_client::pin::split_pin;
use strongroom_model::{Blob, ReturnCode, Role};
use strongroom_text::Encoding;
use strongroom_wire::Login;

use crate::error::{KspError, Result};

/// The places where one version of AWS's client looks for credentials.
struct Source {
    /// The name of an environment variable.
    variable: &'static str,
    /// The target name of a generic credential.
    target: &'static str,
}

/// The sources in search order: that of AWS's Client SDK 5, then that of Client SDK 3.
const SOURCES: [Source; 2] = [
    Source { variable: "CLOUDHSM_PIN", target: "CLOUDHSM_PIN" },
    Source { variable: "n3fips_password", target: "cloudhsm_client" },
];

/// A generic credential from the Windows Credential Manager.
pub struct GenericCredential {
    /// The name of the crypto user.
    pub user: String,
    /// The password in UTF-16, as the Credential Manager and `cmdkey` store it.
    pub password: Blob,
}

/// The credentials of a crypto user.
#[derive(Debug)]
pub struct Credentials {
    pub(crate) login: Login,
    /// A description of where the credentials were found, for error messages.
    pub(crate) source: String,
}

/// The reason why the credentials in a variable or in the Credential Manager are malformed.
#[derive(Debug)]
enum ParseError {
    Pin(strongroom_model::Error),
    UserName,
    PasswordEncoding,
}

impl Credentials {
    /// Returns the first credentials that exist, or an error if those are malformed. `read_variable` looks up
    /// an environment variable, and `read_stored` a generic credential.
    pub fn find(
        read_variable: impl Fn(&str) -> Option<Blob>,
        read_stored: impl Fn(&str) -> Option<GenericCredential>,
    ) -> Result<Self> {
        for Source { variable, target } in SOURCES {
            if let Some(pin) = read_variable(variable) {
                return Self::from_parsed(format!("the variable {variable}"), parse_pin(&pin));
            }
            if let Some(credential) = read_stored(target) {
                return Self::from_parsed(
                    format!("the generic credential {target}"),
                    parse_stored(&credential),
                );
            }
        }

        Err(KspError::Fail(
            "there are no credentials: set CLOUDHSM_PIN to user:password of a crypto user, or run \
             `cmdkey /generic:CLOUDHSM_PIN /user:USER /pass`"
                .to_owned(),
        ))
    }

    fn from_parsed(source: String, login: std::result::Result<Login, ParseError>) -> Result<Self> {
        let login = login.map_err(|error| KspError::Fail(format!("{source} is wrong: {error}")))?;
        Ok(Self { login, source })
    }
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Pin(error) => &error.message,
            Self::UserName => "it needs the name of a crypto user",
            Self::PasswordEncoding => "its password isn't in UTF-16, as `cmdkey` stores it",
        })
    }
}

fn parse_pin(pin: &[u8]) -> std::result::Result<Login, ParseError> {
    let (user, password) = split_pin(pin, ReturnCode::PIN_INCORRECT).map_err(ParseError::Pin)?;
    Ok(Login { role: Role::CryptoUser, user, password })
}

fn parse_stored(credential: &GenericCredential) -> std::result::Result<Login, ParseError> {
    let user = credential.user.parse().map_err(|_| ParseError::UserName)?;
    let password =
        Encoding::Utf16Le.decode(&credential.password).map_err(|_| ParseError::PasswordEncoding)?;
    Ok(Login { role: Role::CryptoUser, user: Some(user), password: password.as_bytes().into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(variables: &[&str], targets: &[&str]) -> Result<Credentials> {
        let password = || Blob::from(*b"\xe4\0:\0b\0");
        Credentials::find(
            |name| variables.contains(&name).then(|| Blob::from("app:ä:b".as_bytes())),
            |name| {
                targets
                    .contains(&name)
                    .then(|| GenericCredential { user: "app".into(), password: password() })
            },
        )
    }

    #[test]
    fn sdk_5_comes_before_sdk_3_and_a_variable_before_a_credential() {
        let variables = ["CLOUDHSM_PIN", "n3fips_password"];
        let targets = ["CLOUDHSM_PIN", "cloudhsm_client"];
        for (found, source) in [
            (find(&variables, &targets), "the variable CLOUDHSM_PIN"),
            (find(&variables[1..], &targets), "the generic credential CLOUDHSM_PIN"),
            (find(&variables[1..], &targets[1..]), "the variable n3fips_password"),
            (find(&[], &targets[1..]), "the generic credential cloudhsm_client"),
        ] {
            let found = found.unwrap();
            assert_eq!(found.source, source);
            assert_eq!(found.login.user, Some("app".parse().unwrap()));
            assert_eq!(found.login.password.as_slice(), "ä:b".as_bytes());
        }
        assert!(find(&[], &[]).is_err());
    }

    #[test]
    fn malformed_credential_is_named_without_its_content() {
        for (user, password) in [("", &b"s\0e\0"[..]), ("app", b"secrets")] {
            let stored = |_: &str| Some(GenericCredential { user: user.into(), password: password.into() });
            let said = Credentials::find(|_| None, stored).unwrap_err().to_string();
            assert!(said.contains("credential CLOUDHSM_PIN is wrong") && !said.contains("secrets"), "{said}");
        }
    }
}
