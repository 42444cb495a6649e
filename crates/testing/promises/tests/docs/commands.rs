//! Parses each example of a Trawl program with the program's own definition of its command line.

use anyhow::{Context, Result, bail, ensure};
use clap::error::{ContextKind, ErrorKind};
use clap::{ArgMatches, Command, CommandFactory};
use trawl_fixtures::capture::PUBLIC_KEY;

use crate::manual::{self, Example, INLINE, assert_refused, check_all};
use crate::{programs, shell};

/// Values for the placeholders that a program would refuse. The others are passed as they are.
const PLACEHOLDERS: [(&str, &str); 7] = [
    ("$user", "runner"),
    ("COMMAND", "capture"),
    ("ID", "5f0c9a7e1b2d4c6e8a0b1c2d3e4f5a6b"),
    ("KEY", PUBLIC_KEY),
    ("SERVER", "minio"),
    ("SHELL", "bash"),
    ("SID", "2019401"),
];

/// The arguments that are packet filters.
const FILTERS: [&str; 3] = ["expression", "feed_filter", "filter"];

/// A script that only the appliance has.
const KEY_SCRIPT: &str = "trawl-archive-key";

/// The programs that people run.
fn programs() -> [Command; 7] {
    [
        trawl_appliance::Cli::command(),
        trawl_captured::Cli::command(),
        trawl_notify::cli::Cli::command(),
        trawl_operator::cli::Cli::command(),
        trawl_standalone::Args::command(),
        trawl_traffic::Cli::command(),
        trawlctl::cli::Cli::command(),
    ]
}

fn check(example: &Example) -> Result<usize> {
    let is_inline = example.language == INLINE;
    shell::check_commands(example, |words| {
        let name = words[0].rsplit('/').next().unwrap_or_default();
        if !name.starts_with("trawl")
            || name == KEY_SCRIPT
            || name.contains('.')
            || is_inline && words.len() == 1
        {
            return Ok(false);
        }
        match programs().into_iter().find(|program| program.get_name() == name) {
            Some(program) => parse(program, words, is_inline).map(|()| true),
            None if is_inline => Ok(false),
            None => check_against_help(name, &words[1..]).map(|()| true),
        }
    })
}

/// A sentence may name a command or a flag without the arguments that it needs.
fn parse(program: Command, words: &[String], may_be_partial: bool) -> Result<()> {
    let words = words.iter().map(|word| {
        let placeholder = PLACEHOLDERS.iter().find(|(name, _)| name == word);
        placeholder.map_or(word.as_str(), |(_, value)| value)
    });
    let error = match program.try_get_matches_from(words) {
        Ok(matches) => return compile_filters(&matches),
        Err(error) => error,
    };
    let value = error.get(ContextKind::InvalidValue).map(ToString::to_string);
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Ok(()),
        ErrorKind::MissingRequiredArgument
        | ErrorKind::MissingSubcommand
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
            if may_be_partial =>
        {
            Ok(())
        }
        ErrorKind::InvalidValue if may_be_partial && value.as_deref() == Some("") => Ok(()),
        _ if value.as_deref().is_some_and(shell::is_placeholder) => {
            bail!("{error}Give this placeholder a value in {}", file!())
        }
        _ => bail!("{error}"),
    }
}

fn compile_filters(matches: &ArgMatches) -> Result<()> {
    let filters = FILTERS.map(|id| matches.try_get_one::<String>(id).ok().flatten());
    for filter in filters
        .into_iter()
        .flatten()
        .filter(|text| !shell::is_placeholder(text))
    {
        trawl_filter::compile(filter)?;
    }
    matches
        .subcommand()
        .map_or(Ok(()), |(_, inner)| compile_filters(inner))
}

/// For the other programs, compares the subcommand and the long flags with `--help`.
fn check_against_help(name: &str, arguments: &[String]) -> Result<()> {
    ensure!(
        programs::names()?.iter().any(|program| program == name),
        "no such command"
    );
    let subcommands = arguments.iter().take_while(|word| !word.starts_with('-'));
    let command = subcommands.fold(name.to_owned(), |command, word| format!("{command} {word}"));
    let commands = programs::commands(name)?;
    let flags = commands.get(&command).context("no such command")?;
    for word in arguments.iter().filter(|word| word.starts_with("--")) {
        let flag = word.split('=').next().unwrap_or_default();
        ensure!(flags.contains(flag), "no flag {flag}");
    }
    Ok(())
}

/// The indented lines below `Examples:` in the help of a command and of its subcommands.
fn help_examples(command: &Command, parent: &str) -> Vec<Example> {
    let name = format!("{parent}{} ", command.get_name());
    let mut examples = vec![];
    for help in [command.get_after_help(), command.get_after_long_help()]
        .into_iter()
        .flatten()
    {
        let help = help.to_string();
        let lines = help
            .lines()
            .skip_while(|line| !line.starts_with("Example"))
            .skip(1);
        let lines = lines.take_while(|line| line.is_empty() || line.starts_with(' '));
        let text = Vec::from_iter(lines).join("\n");
        examples.push(Example::new(&format!("{name}--help"), "sh", &text));
    }
    examples.extend(
        command
            .get_subcommands()
            .flat_map(|inner| help_examples(inner, &name)),
    );
    examples
}

#[test]
fn programs_accept_the_commands_of_the_manual() {
    check_all(&manual::examples(), 200, check);
}

#[test]
fn programs_accept_the_examples_in_their_help() {
    let examples = Vec::from_iter(programs().iter().flat_map(|program| help_examples(program, "")));
    check_all(&examples, 100, check);
}

#[test]
fn wrong_commands_flags_values_and_filters_are_noticed() {
    for (language, text, reason) in [
        ("sh", "trawlcl doctor", "no such command"),
        ("sh", "trawl-testbed scenario reboot", "no such command"),
        ("sh", "trawl-testbed routeros --folder x", "no flag --folder"),
        ("sh", "trawlctl capture describe", "required arguments"),
        ("sh", "trawlctl alerts --since soon", "invalid value"),
        ("sh", "trawlctl alerts --limit MANY", "this placeholder"),
        ("sh", "trawlctl filter explain 'prot 53'", "filter, byte"),
        (
            "sh",
            "sudo /usr/bin/trawl-captured record -i eth0 -o x -f 'host'",
            "filter, byte",
        ),
        (
            "sh",
            "trawl-standalone -f p -i eth0 -o x --feed-filter 'prot 53' -- suricata",
            "filter, byte",
        ),
        (
            "console",
            "$ trawlctl tap list --wide\nNAME",
            "unexpected argument",
        ),
        (INLINE, "trawlctl tap show", "unrecognized subcommand"),
    ] {
        assert_refused(check, language, text, reason);
    }
}
