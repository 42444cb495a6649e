//! Commands, flags and arguments, from the `-h` of the built programs.

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use regex::Regex;

use crate::list::Entries;
use crate::source::{self, regex};

const BUILD: &str = "run `cargo build --workspace --bins` first";

/// The entries of every crate that has a `main.rs`.
pub fn entries(recorded: &Entries) -> Result<Entries> {
    let mut entries = Entries::new();
    for (name, directory) in source::crates()? {
        if source::root().join(directory).join("src/main.rs").exists() {
            add_command(&mut entries, recorded, &name)?;
        }
    }
    Ok(entries)
}

/// Runs a program of the target directory of this test, and returns its output.
pub fn output(command_line: &str) -> Result<String> {
    let mut words = command_line.split(' ');
    let test = env::current_exe()?;
    let directory = test.ancestors().nth(2).context("a target directory")?;
    let program = directory.join(words.next().context("a program")?);
    ensure_up_to_date(&program)?;
    // Help shows the values of environment variables.
    let output = Command::new(program)
        .args(words)
        .env_clear()
        .stdin(Stdio::null())
        .output()?;
    ensure!(
        output.status.success(),
        "{command_line}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?)
}

/// `cargo test --test surface` builds no program of another crate, and an old build would hide a removal.
fn ensure_up_to_date(program: &Path) -> Result<()> {
    let modified = |path: &Path| fs::metadata(path).and_then(|metadata| metadata.modified());
    let built = modified(program).with_context(|| format!("{} not found; {BUILD}", program.display()))?;
    let dep_info = fs::read_to_string(program.with_extension("d")).unwrap_or_default();
    for file in dep_info.split_whitespace().filter(|file| file.ends_with(".rs")) {
        let is_newer = modified(Path::new(file)).is_ok_and(|changed| changed > built);
        ensure!(!is_newer, "{} is older than {file}; {BUILD}", program.display());
    }
    Ok(())
}

fn add_command(entries: &mut Entries, recorded: &Entries, command: &str) -> Result<()> {
    let help = output(&format!("{command} -h"))?;
    entries.insert(format!("{command}: command"));
    entries.insert(format!(
        "{command}: requires {}",
        required(&help).context(command.to_owned())?
    ));
    let mut position = 0;
    for (heading, item) in items(&help) {
        let (names, description) = item.split_once("  ").unwrap_or((&item, ""));
        if heading == "Commands:" && names != "help" {
            add_command(entries, recorded, &format!("{command} {names}"))?;
            for alias in aliases(description) {
                let alias = format!("{command} {alias}");
                entries.insert(format!("{alias}: command"));
                // The former name of a renamed command has recorded flags.
                if recorded.contains(&format!("{alias} --help: flag")) {
                    add_command(entries, recorded, &alias)?;
                }
            }
        } else if names.starts_with('-') {
            add_flag(entries, command, names, description);
        } else if names.starts_with(['<', '[']) {
            position += 1;
            add_facts(
                entries,
                &format!("{command} ${position}"),
                "argument",
                names,
                description,
            );
        }
    }
    ensure!(
        entries.contains(&format!("{command} --help: flag")),
        "found no flags in the help of {command}:\n{help}"
    );
    Ok(())
}

/// The usage line without its optional parts, with `_` for each value.
fn required(help: &str) -> Result<String> {
    static OPTIONAL: LazyLock<Regex> = LazyLock::new(|| regex(r"\[[^\]]*\](\.\.\.)?"));
    static VALUE: LazyLock<Regex> = LazyLock::new(|| regex(r"<[^<>]*>(\.\.\.)?"));
    let usage = help.lines().find_map(|line| line.strip_prefix("Usage: "));
    let usage = OPTIONAL.replace_all(usage.context("no usage line")?, "");
    let usage = VALUE.replace_all(&usage, "_");
    let words = usage.split_whitespace();
    let words: Vec<_> = words
        .skip_while(|word| word.starts_with(char::is_alphabetic))
        .collect();
    Ok(if words.is_empty() {
        "nothing".into()
    } else {
        words.join(" ")
    })
}

/// Each item with its heading, on one line: names, two spaces, description.
fn items(help: &str) -> Vec<(&str, String)> {
    let (mut heading, mut items) = ("", Vec::<(&str, String)>::new());
    let lines = help.lines().skip_while(|line| !line.starts_with("Usage: "));
    for line in lines.take_while(|line| !line.starts_with("Example")) {
        let text = line.trim_start();
        match (line.len() - text.len(), items.last_mut()) {
            _ if text.is_empty() => {}
            (0, _) => heading = text,
            (2, _) => items.push((heading, text.into())),
            (6, _) if text.starts_with("--") => items.push((heading, text.into())),
            (_, Some((_, item))) => {
                item.push_str(if item.contains("  ") { " " } else { "  " });
                item.push_str(text);
            }
            (_, None) => {}
        }
    }
    items
}

/// Gives every long name all facts, so that a flag can be renamed if its old name stays as an alias.
fn add_flag(entries: &mut Entries, command: &str, names: &str, description: &str) {
    let words = names
        .split([' ', ',', '[', '.'])
        .filter(|word| word.starts_with('-'));
    let (mut long, short): (Vec<_>, Vec<_>) = words
        .chain(aliases(description))
        .partition(|name| name.starts_with("--"));
    if long.is_empty() {
        long.clone_from(&short);
    }
    let kind = if names.contains('<') {
        "flag with a value"
    } else {
        "flag"
    };
    for name in long {
        let subject = format!("{command} {name}");
        entries.extend(short.iter().map(|short| format!("{subject}: short {short}")));
        add_facts(entries, &subject, kind, names, description);
    }
}

fn add_facts(entries: &mut Entries, subject: &str, kind: &str, names: &str, description: &str) {
    let mut add = |fact: String| entries.insert(format!("{subject}: {fact}"));
    add(kind.into());
    if names.ends_with("...") {
        add("repeatable".into());
    }
    if let Some(variable) = note(description, "env") {
        add(format!("env {}", variable.trim_end_matches('=')));
    }
    if let Some(default) = note(description, "default") {
        add(format!("default {default}"));
    }
    for value in note(description, "possible values")
        .into_iter()
        .flat_map(|values| values.split(", "))
    {
        add(format!("value {value}"));
    }
}

fn aliases(description: &str) -> impl Iterator<Item = &str> {
    let aliases = note(description, "aliases").or_else(|| note(description, "alias"));
    aliases.into_iter().flat_map(|aliases| aliases.split(", "))
}

/// The text of `[name: text]`, which may itself have brackets, as in `[::]:80`.
fn note<'a>(description: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = description.rsplit_once(&format!("[{name}: "))?;
    rest.split_once("] ")
        .map(|(text, _)| text)
        .or_else(|| rest.strip_suffix(']'))
}
