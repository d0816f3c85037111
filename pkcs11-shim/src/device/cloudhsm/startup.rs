//! Connects to clusters during `C_Initialize`, as AWS CloudHSM's library does. With that library,
//! `C_Initialize` fails if no HSM responds.

use strongroom_client::Client;
use strongroom_model::{Error, Profile, ProfileSettings, Quirk, Result, ReturnCode};

/// What `C_Initialize` has learned about a cluster.
pub(crate) struct Startup {
    /// The cluster's profile: as a node has reported it, or else as the configuration suggests.
    pub(crate) profile_settings: ProfileSettings,
    /// The error for `C_Initialize`, if the cluster had to be reachable and wasn't.
    failure: Option<Error>,
}

impl Startup {
    /// Connects to the cluster if the client's option `connect_at_initialize` or the cluster's
    /// [`Quirk::ConnectAtInitialize`] requires that.
    pub(crate) fn probe(client: &Client) -> Self {
        let config = client.config();
        let mut expected = config.local_profile();
        // `connect_at_initialize` suggests a configuration file in AWS's format, which sets that option. In
        // that case, assume the `cloudhsm` profile until a node reports the actual one.
        if config.connect_at_initialize && expected.profile != Profile::CloudHsm {
            expected = ProfileSettings::of(Profile::CloudHsm);
        }
        if !expected.has(Quirk::ConnectAtInitialize) {
            return Self { profile_settings: expected, failure: None };
        }

        let error = match client.probe() {
            Ok(cluster) => return Self { profile_settings: cluster.profile_settings(), failure: None },
            Err(error) => error,
        };

        // The message points to the setting that required the connection, so that the user can turn it off.
        let failure = if config.connect_at_initialize {
            let message = format!("{error}; the client's option connect_at_initialize can be set to false");
            Error::new(ReturnCode::GENERAL_ERROR, message)
        } else {
            Quirk::ConnectAtInitialize.refusal(ReturnCode::GENERAL_ERROR, error)
        };
        Self { profile_settings: expected, failure: Some(failure) }
    }

    /// Fails only if every cluster has failed, so that one cluster's outage doesn't block access to the
    /// others.
    ///
    /// # Errors
    ///
    /// The `CKR_GENERAL_ERROR` of the first cluster.
    pub(crate) fn check_any_reachable(startups: &[Self]) -> Result<()> {
        if let Some(first_failure) = startups.first().and_then(|first| first.failure.as_ref())
            && startups.iter().all(|startup| startup.failure.is_some())
        {
            return Err(first_failure.clone());
        }
        Ok(())
    }
}
