//! The objects that a run leaves.

use strongroom_daemon_control::{ControlRequest, ObjectSummary, call};
use strongroom_explore::Object;
use strongroom_model::ObjectClass;

use crate::job::Job;
use crate::{Context, RunnerError, softhsm};

/// Returns the token objects and the AWS resources of a job's daemon.
pub(crate) fn objects(context: &Context, job: &Job) -> Result<Vec<Object>, RunnerError> {
    let request = ControlRequest::Objects { cluster: context.options.cluster.clone() };
    let objects: Vec<ObjectSummary> = call(&job.home, request)?;
    let objects = objects.into_iter().chain(softhsm::objects(context, job)).map(|object| Object {
        class: noun(object.class).to_owned(),
        label: object.label,
        is_aws: false,
    });
    let resources: Vec<(String, String)> =
        if context.options.aws { call(&job.home, ControlRequest::AwsResources)? } else { Vec::new() };
    Ok(objects
        .chain(resources.into_iter().map(|(class, label)| Object { class, label, is_aws: true }))
        .collect())
}

const fn noun(class: ObjectClass) -> &'static str {
    match class {
        ObjectClass::PrivateKey => "private key",
        ObjectClass::PublicKey => "public key",
        ObjectClass::SecretKey => "secret key",
        ObjectClass::Certificate => "certificate",
        ObjectClass::Data => "data object",
        _ => "token object",
    }
}
