//! `chinwag completions` and `chinwag man`: made from the declaration of the arguments.

use std::path::PathBuf;

use clap::{Args, Command};

use crate::{
    options::values,
    verbs::client::{Failure, write},
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag completions bash > ~/.local/share/bash-completion/completions/chinwag
  chinwag completions fish > ~/.config/fish/completions/chinwag.fish
  chinwag completions zsh > ~/.zfunc/_chinwag")]
pub(super) struct CompletionsArgs {
    /// Shell
    shell: clap_complete::Shell,
}

/// Prints the script that completes commands in a shell.
pub(super) fn completions(args: &CompletionsArgs, mut declaration: Command) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut declaration, "chinwag", &mut script);
    write(&String::from_utf8_lossy(&script))
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag man | man -l -
  chinwag man --folder /usr/local/share/man/man1")]
pub(super) struct ManArgs {
    /// Write a page for each command to this folder
    #[arg(long, value_name = "DIR", value_parser = values::path())]
    folder: Option<PathBuf>,
}

/// Prints the manual page of the program, or writes the pages of all commands.
pub(super) fn man(args: &ManArgs, declaration: Command) -> Result<(), Failure> {
    if let Some(folder) = &args.folder {
        let written = std::fs::create_dir_all(folder).and_then(|()| clap_mangen::generate_to(declaration, folder));
        return written.map_err(|why| Failure::Refused(format!("cannot write to {}: {why}", folder.display())));
    }
    let mut page = Vec::new();
    let rendered = clap_mangen::Man::new(declaration).render(&mut page);
    rendered.map_err(|why| Failure::Refused(format!("cannot write the page: {why}")))?;
    write(&String::from_utf8_lossy(&page))
}
