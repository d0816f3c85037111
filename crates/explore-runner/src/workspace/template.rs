//! The *template*: the cluster and the files that every run starts from. Each run gets a copy, so handles,
//! keys and PINs are the same in all runs.

use std::fs;
use std::path::PathBuf;

use strongroom_daemon_control::Status;
use strongroom_explore::Object;
use strongroom_os::files::remove_in_parallel;

use super::tree;
use super::workdir::Snapshot;
use crate::cancellation::Cancellation;
use crate::error::RunnerError;
use crate::exploration::diagnosis;
use crate::job::{self, Job};
use crate::supervisor::Request;
use crate::{Context, file_error, trial};

/// The data directory of a stopped daemon and a snapshot of the working directory, both as `--setup` left
/// them. They are stored in the directory of the first job.
#[derive(Debug)]
pub(crate) struct Template {
    home: PathBuf,
    /// `None` with `--in-place`.
    workdir: Option<Snapshot>,
    /// The size of the working directory, in bytes.
    pub(crate) size: u64,
    /// The token objects and AWS resources.
    pub(crate) objects: Vec<Object>,
    /// Whether `--check` passes before the command has run. If so, it must also pass after the command fails.
    pub(crate) passes_check: bool,
}

impl Template {
    /// Creates the cluster, runs `--setup`, and saves the resulting files.
    pub(crate) fn create(context: &Context, job: &mut Job) -> Result<Self, RunnerError> {
        let options = &context.options;
        context.progress.set_activity(job.number, "setup");

        if !options.in_place {
            job.workdir.copy_from(
                &options.directory,
                &context.output.written_paths(),
                &context.cancellation,
            )?;
        }
        clear_temp_directory(job)?;
        mark_home_temporary(job)?;

        context.host.prepare_home(&job.home)?;
        let status: Status = job.request(&Request::StartDaemon { aws: options.aws, keeps_home: true })?;
        let environment = context.host.create_cluster(&job.home, &job.directory, status)?;

        if let Some(line) = &options.setup {
            job.set_environment(context, environment)?;
            let size = tree::size(&job.workdir.path);
            let time_limit = context.time_left() / 2;
            let setup = job.program(context, &job::shell_argv(line), time_limit, size);
            diagnosis::check_setup(context, &job.run(setup)?)?;
        }

        Self::save(context, job)
    }

    /// Stops the job's daemon, and turns the job's current files into the template.
    fn save(context: &Context, job: &mut Job) -> Result<Self, RunnerError> {
        let workdir = if context.options.in_place {
            None
        } else {
            Some(job.workdir.snapshot(job.directory.join("template-work"))?)
        };
        // Listing the objects fails if `--setup` has stopped all nodes. That is allowed, so use an empty
        // list.
        let objects = trial::list_objects(context, job).unwrap_or_default();

        context.host.stop_daemon(&job.home)?;
        job.request::<()>(&Request::KillDaemon)?;
        let home = job.directory.join("template-home");
        fs::rename(job.home.path(), &home).map_err(file_error("moved", job.home.path()))?;

        let size = workdir.as_ref().map_or(0, Snapshot::size);
        Ok(Self { home, workdir, size, objects, passes_check: false })
    }

    /// Resets a job's data directory, temporary directory and working directory for a new run.
    pub(crate) fn copy_to(&self, job: &mut Job, cancellation: &Cancellation) -> Result<(), RunnerError> {
        let home = job.home.path();
        remove_in_parallel(home, tree::remove)
            .and_then(|()| tree::copy_all(&self.home, home))
            .map_err(file_error("copied", &self.home))?;
        mark_home_temporary(job)?;
        clear_temp_directory(job)?;

        if let Some(snapshot) = &self.workdir {
            job.workdir.restore(snapshot, cancellation)?;
        }
        Ok(())
    }
}

/// Marks the job's data directory as temporary, so that its files aren't flushed to disk.
fn mark_home_temporary(job: &Job) -> Result<(), RunnerError> {
    job.home.prepare_temporary().map_err(|error| RunnerError::File(error.to_string()))
}

fn clear_temp_directory(job: &Job) -> Result<(), RunnerError> {
    let directory = job.temp_directory();
    tree::recreate_directory(&directory).map_err(file_error("made", &directory))
}
