//! The cluster and the files with which all runs begin. So handles, keys and PINs are the same in each.

use std::fs;
use std::path::PathBuf;

use strongroom_daemon_control::Status;
use strongroom_explore::Object;
use strongroom_os::files::remove_in_parallel;

use crate::cancellation::Stop;
use crate::error::RunnerError;
use crate::exploration::diagnosis;
use crate::job::{self, Job};
use crate::supervisor::Request;
use crate::workspace::{tree, workdir};
use crate::{Context, file_failure, trial};

/// A stopped home directory and a working directory, in the folder of the first job.
#[derive(Debug)]
pub(crate) struct Template {
    home: PathBuf,
    /// `None` with `--in-place`.
    work: Option<workdir::Template>,
    /// The bytes in the working directory.
    pub(crate) size: u64,
    /// The token objects and AWS resources.
    pub(crate) objects: Vec<Object>,
    /// Whether `--check` succeeds before the command. Then it must also succeed after a failed one.
    pub(crate) passes_check: bool,
}

impl Template {
    /// Creates the cluster and runs `--setup`.
    pub(crate) fn create(context: &Context, job: &mut Job) -> Result<Self, RunnerError> {
        let options = &context.options;
        context.progress.begin(job.number, "setup");
        if !options.in_place {
            job.workdir.fill(&context.options.directory, &context.out.reports(), &context.stop)?;
        }
        empty_temporary(job)?;
        mark_temporary(job)?;
        context.host.prepare_home(&job.home)?;
        let status: Status = job.ask(&Request::StartDaemon { aws: options.aws, keeps_home: true })?;
        let environment = context.host.create_cluster(&job.home, &job.folder, status)?;
        if let Some(line) = &options.setup {
            job.set_environment(context, environment)?;
            let size = tree::size(&job.workdir.path);
            let ended = job.run(job.program(context, &job::shell(line), context.time_left() / 2, size))?;
            diagnosis::check_setup(context, &ended)?;
        }
        let work =
            (!options.in_place).then(|| job.workdir.save(job.folder.join("template-work"))).transpose()?;
        // `--setup` may have stopped all nodes.
        let objects = trial::objects(context, job).unwrap_or_default();
        context.host.stop_daemon(&job.home)?;
        job.ask::<()>(&Request::KillDaemon)?;

        let home = job.folder.join("template-home");
        fs::rename(job.home.path(), &home).map_err(file_failure("moved", job.home.path()))?;
        Ok(Self {
            home,
            size: work.as_ref().map_or(0, workdir::Template::size),
            work,
            objects,
            passes_check: false,
        })
    }

    /// Makes a job's folder ready for a run.
    pub(crate) fn copy_to(&self, job: &mut Job, stop: &Stop) -> Result<(), RunnerError> {
        let home = job.home.path();
        remove_in_parallel(home, tree::remove)
            .and_then(|()| tree::copy_all(&self.home, home))
            .map_err(file_failure("copied", &self.home))?;
        mark_temporary(job)?;
        empty_temporary(job)?;
        self.work.as_ref().map_or(Ok(()), |work| job.workdir.restore(work, stop))
    }
}

fn mark_temporary(job: &Job) -> Result<(), RunnerError> {
    job.home.prepare_temporary().map_err(|error| RunnerError::File(error.to_string()))
}

fn empty_temporary(job: &Job) -> Result<(), RunnerError> {
    let folder = job.temporary();
    tree::remove(&folder).and_then(|()| fs::create_dir(&folder)).map_err(file_failure("made", &folder))
}
