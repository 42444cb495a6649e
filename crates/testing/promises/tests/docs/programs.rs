//! The commands and flags that the built programs show in `--help`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use regex::Regex;

use crate::source;

const BUILD: &str = "run `cargo build --workspace --bins` first";

/// The visible long flags, such as `--output`, of each visible command, such as `trawlctl capture list`.
pub type Commands = BTreeMap<String, BTreeSet<String>>;

/// The name of every crate that has a `main.rs`.
pub fn names() -> Result<Vec<String>> {
    let mut crates = source::crates()?;
    crates.retain(|_, directory| source::root().join(directory).join("src/main.rs").exists());
    Ok(crates.into_keys().collect())
}

/// A program and its subcommands at any depth, without aliases. A global flag is listed for each subcommand.
pub fn commands(program: &str) -> Result<Commands> {
    let test = env::current_exe()?;
    let directory = test.ancestors().nth(2).context("no target directory")?;
    let path = directory.join(program);
    ensure_up_to_date(&path)?;
    let (mut commands, mut unread) = (Commands::new(), vec![program.to_owned()]);
    while let Some(command) = unread.pop() {
        let output = Command::new(&path)
            .args(command.split(' ').skip(1))
            .arg("--help")
            .env_clear()
            .stdin(Stdio::null())
            .output()?;
        let help = String::from_utf8(output.stdout)?;
        let flags = flags(&help);
        ensure!(
            flags.contains("--help"),
            "found no flags in the help of {command}:\n{help}{}",
            String::from_utf8_lossy(&output.stderr)
        );
        unread.extend(subcommands(&help).map(|name| format!("{command} {name}")));
        commands.insert(command, flags);
    }
    Ok(commands)
}

/// `cargo test --test docs` builds no program of another crate, and a stale build would hide a change.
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

fn subcommands(help: &str) -> impl Iterator<Item = &str> {
    let lines = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    lines
        .map_while(|line| line.strip_prefix("  "))
        .filter_map(|line| line.split(' ').next())
        .filter(|name| !["", "help"].contains(name))
}

fn flags(help: &str) -> BTreeSet<String> {
    // Descriptions, which may name other flags, are indented further.
    static FLAG: LazyLock<Regex> = LazyLock::new(|| source::regex(r"^  (?:-\w, |    )(--[\w-]+)"));
    let lines = help.lines().skip_while(|line| !line.starts_with("Usage: "));
    lines
        .take_while(|line| !line.starts_with("Example"))
        .filter_map(|line| Some(FLAG.captures(line)?[1].to_owned()))
        .collect()
}

#[test]
fn finds_nested_commands_with_their_own_flags() -> Result<()> {
    let commands = commands("trawlctl")?;
    let download = &commands["trawlctl capture download"];
    assert!(download.contains("--output") && download.contains("--gateway-ca"));
    assert!(!commands["trawlctl capture"].contains("--gateway-ca"));
    assert!(!commands.contains_key("trawlctl help"));
    Ok(())
}
