//! The arguments of `strongroom completions`, which provides tab completion for shells.

use clap::Args;
use clap_complete::Shell;

pub(super) const HELP: &str = "\
Examples:
  source <(strongroom completions bash)     in ~/.bashrc
  source <(strongroom completions zsh)      in ~/.zshrc, after compinit
  strongroom completions fish | source      in ~/.config/fish/config.fish";

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Completions {
    /// Name of the shell
    #[arg(value_name = "SHELL")]
    pub(crate) shell: Shell,
    /// Print what can follow the line on standard input; for the scripts
    #[arg(long, hide = true)]
    pub(crate) answer: bool,
}
