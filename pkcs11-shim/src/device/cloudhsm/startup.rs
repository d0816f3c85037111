//! AWS's library connects in `C_Initialize`, and fails there if no HSM answers.

use strongroom_client::Client;
use strongroom_model::{Error, Profile, ProfileSettings, Quirk, Result, ReturnCode};

/// What `C_Initialize` has learned about a cluster.
pub(crate) struct Startup {
    /// The profile, as far as it's known.
    pub(crate) profile_settings: ProfileSettings,
    /// Why no node could be reached, if one had to.
    failure: Option<Error>,
}

impl Startup {
    /// Connects to the cluster if its configuration or its quirks ask for that.
    pub(crate) fn probe(client: &Client) -> Self {
        let config = client.config();
        let mut expected = config.local_profile();
        if config.connect_at_initialize && expected.profile != Profile::CloudHsm {
            expected = ProfileSettings::of(Profile::CloudHsm);
        }
        if !expected.has(Quirk::ConnectAtInitialize) {
            return Self { profile_settings: expected, failure: None };
        }
        match client.probe() {
            Ok(cluster) => Self { profile_settings: cluster.profile_settings(), failure: None },
            Err(error) if config.connect_at_initialize => {
                let message =
                    format!("{error}; the client's option connect_at_initialize can be set to false");
                Self {
                    profile_settings: expected,
                    failure: Some(Error::new(ReturnCode::GENERAL_ERROR, message)),
                }
            }
            Err(error) => {
                let failure = Quirk::ConnectAtInitialize.refusal(ReturnCode::GENERAL_ERROR, error);
                Self { profile_settings: expected, failure: Some(failure) }
            }
        }
    }

    /// Fails if all clusters have failed. One that is down doesn't keep applications from the others.
    ///
    /// # Errors
    ///
    /// `GENERAL_ERROR`.
    pub(crate) fn check_any_reachable(all: &[Self]) -> Result<()> {
        match all.first().and_then(|first| first.failure.as_ref()) {
            Some(failure) if all.iter().all(|each| each.failure.is_some()) => Err(failure.clone()),
            _ => Ok(()),
        }
    }
}
