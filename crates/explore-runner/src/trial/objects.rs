//! Lists the token objects and AWS resources that a run leaves behind.

use strongroom_daemon_control::{ControlRequest, ObjectSummary, call};
use strongroom_explore::Object;
use strongroom_model::ObjectClass;

use crate::job::Job;
use crate::{Context, RunnerError, softhsm};

/// Returns the objects in the cluster and the SoftHSM tokens of a job's current run. With `--aws`, the list
/// also has the AWS resources.
pub(crate) fn list_objects(context: &Context, job: &Job) -> Result<Vec<Object>, RunnerError> {
    let request = ControlRequest::Objects { cluster: context.options.cluster.clone() };
    let mut summaries: Vec<ObjectSummary> = call(&job.home, request)?;
    summaries.extend(softhsm::token_objects(context, job));

    let mut objects: Vec<_> = summaries
        .into_iter()
        .map(|object| Object {
            class: class_noun(object.class).to_owned(),
            label: object.label,
            is_aws: false,
        })
        .collect();

    if context.options.aws {
        let resources: Vec<(String, String)> = call(&job.home, ControlRequest::AwsResources)?;
        objects.extend(resources.into_iter().map(|(class, label)| Object { class, label, is_aws: true }));
    }
    Ok(objects)
}

const fn class_noun(class: ObjectClass) -> &'static str {
    match class {
        ObjectClass::PrivateKey => "private key",
        ObjectClass::PublicKey => "public key",
        ObjectClass::SecretKey => "secret key",
        ObjectClass::Certificate => "certificate",
        ObjectClass::Data => "data object",
        _ => "token object",
    }
}
