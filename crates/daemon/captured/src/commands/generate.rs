//! Generates completion scripts and manual pages from the command line definition.

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use clap::CommandFactory;

use crate::cli::Cli;
use crate::output::print;

/// Prints the completion script of a shell.
pub(crate) fn completion(shell: clap_complete::Shell) -> anyhow::Result<ExitCode> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "trawl-captured", &mut script);
    print(&script)
}

/// Prints the manual page, or writes the page of every command into `directory`.
pub(crate) fn man(directory: Option<&Path>) -> anyhow::Result<ExitCode> {
    let Some(directory) = directory else {
        let mut page = Vec::new();
        clap_mangen::Man::new(Cli::command())
            .render(&mut page)
            .context("cannot render the manual page")?;
        return print(&page);
    };
    clap_mangen::generate_to(Cli::command(), directory).with_context(|| {
        format!(
            "--directory: cannot write to {}; give a directory that exists and is writable",
            directory.display()
        )
    })?;
    Ok(ExitCode::SUCCESS)
}
