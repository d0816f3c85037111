//! Errors that keep the AWS APIs from starting.

use std::io;
use std::path::{Path, PathBuf};

use strongroom_aws::https;
use strongroom_store::{RecordsError, StoreError};

use crate::manager::StartError;

/// Why the AWS APIs can't be served.
#[derive(Debug, thiserror::Error)]
pub enum AwsError {
    /// An API can't start.
    #[error("the AWS API with records in {}: {problem}", path.display())]
    Api {
        /// The directory of the API's records.
        path: PathBuf,
        /// The cause, whose message also says what to do.
        problem: Box<ApiError>,
    },
    /// The clusters or the records of the APIs can't be moved to etcd.
    #[error(transparent)]
    Start(#[from] StartError),
}

impl AwsError {
    /// Creates the error for the API whose records are at `path`.
    pub(super) fn new(path: &Path, problem: impl Into<ApiError>) -> Self {
        Self::Api { path: path.to_owned(), problem: Box::new(problem.into()) }
    }
}

/// Why one API can't start.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Records(#[from] RecordsError),
    #[error(transparent)]
    Server(#[from] strongroom_aws::StartError),
    /// The CA file of an external key store (XKS) proxy can't be read.
    #[error(transparent)]
    ProxyAuthorities(#[from] https::CaFileError),
    /// A background thread can't be started.
    #[error(transparent)]
    Thread(#[from] io::Error),
}
