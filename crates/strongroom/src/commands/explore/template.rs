//! The cluster and the files with which all runs begin. So handles, keys and PINs are the same in each.

use std::fs;
use std::path::PathBuf;

use strongroom_daemon_control::Status;
use strongroom_explore::Object;

use super::job::{self, Job};
use super::stop::Stop;
use super::supervisor::Request;
use super::{Context, diagnosis, file_failure, tree, trial, workdir};
use crate::commands::{run, up};
use crate::daemon;
use crate::error::CliError;

/// A stopped home directory and a working directory, in the folder of the first job.
#[derive(Debug)]
pub(super) struct Template {
    home: PathBuf,
    /// `None` with `--in-place`.
    work: Option<workdir::Template>,
    /// The bytes in the working directory.
    pub(super) size: u64,
    /// The token objects and AWS resources.
    pub(super) objects: Vec<Object>,
    /// Whether `--check` succeeds before the command. Then it must also succeed after a failed one.
    pub(super) passes_check: bool,
}

impl Template {
    /// Creates the cluster and runs `--setup`.
    pub(super) fn create(context: &Context, job: &mut Job) -> Result<Self, CliError> {
        let arguments = &context.arguments;
        context.progress.begin(job.number, "setup");
        if !arguments.in_place {
            job.workdir.fill(&context.directory, &context.out.reports(), &context.stop)?;
        }
        empty_temporary(job)?;
        daemon::configure_fast_password_hashes(&job.home)?;
        let status: Status =
            job.ask(&Request::StartDaemon { aws: arguments.aws_address(), keeps_home: true })?;
        let described = up::bring_up(&job.home, &context.module, &arguments.new, status)?;
        run::configure(&job.home, &arguments.new.cluster, &arguments.client)?;
        if let Some(line) = &arguments.setup {
            job.set_environment(context, &described)?;
            let size = tree::size(&job.workdir.path);
            let ended = job.run(job.program(context, &job::shell(line), context.time_left() / 2, size))?;
            diagnosis::check_setup(context, &ended)?;
        }
        let work =
            (!arguments.in_place).then(|| job.workdir.save(job.folder.join("template-work"))).transpose()?;
        // `--setup` may have stopped all nodes.
        let objects = trial::objects(context, job).unwrap_or_default();
        daemon::end(&job.home)?;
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
    pub(super) fn copy_to(&self, job: &mut Job, stop: &Stop) -> Result<(), CliError> {
        let home = job.home.path();
        tree::remove(home)
            .and_then(|()| tree::copy_all(&self.home, home))
            .map_err(file_failure("copied", &self.home))?;
        empty_temporary(job)?;
        self.work.as_ref().map_or(Ok(()), |work| job.workdir.restore(work, stop))
    }
}

fn empty_temporary(job: &Job) -> Result<(), CliError> {
    let folder = job.temporary();
    tree::remove(&folder).and_then(|()| fs::create_dir(&folder)).map_err(file_failure("made", &folder))
}
