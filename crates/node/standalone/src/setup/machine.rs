//! Gathers the facts about this machine for a plan.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use anyhow::{Context as _, anyhow, ensure};
use clap::Parser;
use trawl_policy::ResolvedTap;

use super::change::run;
use super::links::Links;
use super::plan::{Earlier, Machine, Paths, SURICATA_SERVICE, SuricataService};
use crate::cli::{Args, SetupArgs};
use crate::managed::{find_program, require_program};
use crate::policies;

const POLICY: &str = "/etc/trawl/policy.yaml";
/// Where `suricata-update` writes the rules for Suricata's own service.
const UPDATED_RULES: &str = "/var/lib/suricata/rules/suricata.rules";

pub fn inspect(name: &str) -> anyhow::Result<Machine> {
    ensure!(
        Path::new("/run/systemd/system").is_dir(),
        "setup needs systemd; without it, run trawl-standalone with --suricata"
    );
    let paths = Paths::of(name);
    let earlier = match fs::read_to_string(&paths.drop_in) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        text => Some(Earlier::parse(&text?).with_context(|| {
            format!(
                "{} was edited; delete it, and repeat setup",
                paths.drop_in.display()
            )
        })?),
    };
    Ok(Machine {
        links: Links::read()?,
        earlier,
        is_enabled: is_enabled(&paths.unit),
        has_rules_copy: paths.rules_copy.exists(),
        suricata: suricata_service(name),
    })
}

fn is_enabled(unit: &str) -> bool {
    run("systemctl", ["is-enabled", unit]).is_ok_and(|state| state.trim() == "enabled")
}

fn suricata_service(name: &str) -> SuricataService {
    if find_program("suricata").is_none() {
        return SuricataService::Removed;
    }
    if !is_enabled(SURICATA_SERVICE) {
        return SuricataService::Disabled;
    }
    let is_packaged = run("dpkg", ["--verify", "suricata"]).is_ok_and(|changed| !changed.contains(" /etc/"));
    let overrides = run(
        "systemctl",
        ["show", "--value", "-pDropInPaths,FragmentPath", SURICATA_SERVICE],
    );
    let has_overrides = overrides.is_ok_and(|paths| paths.contains("/etc/"));
    let mut sensors = glob::glob("/etc/systemd/system/*.wants/trawl-standalone@*.service")
        .into_iter()
        .flatten()
        .flatten();
    let has_other_sensor = sensors.any(|link| !link.ends_with(&Paths::of(name).unit));
    match is_packaged && !has_overrides && !has_other_sensor && !Path::new(UPDATED_RULES).exists() {
        true => SuricataService::AsPackaged,
        false => SuricataService::Configured,
    }
}

/// Fails before any change if the services could not start. Returns the content of `--rules`.
pub fn check_requirements(args: &SetupArgs) -> anyhow::Result<Option<Vec<u8>>> {
    run("systemctl", ["cat", "trawl-suricata@.service"])
        .context("the systemd units of Trawl are not installed")?;
    for program in ["suricata"]
        .into_iter()
        .chain(args.fetches_rules().then_some("suricata-update"))
    {
        require_program(program)?;
    }
    let options = format!("/etc/trawl/standalone-{}", args.interfaces[0]);
    check_options(&fs::read_to_string(&options).unwrap_or_default(), args.mirror).context(options)?;
    policies::load(POLICY.as_ref(), &ResolvedTap::on_node("setup", "localhost")).context(POLICY)?;
    let read = |file: &Path| read_rules(file).with_context(|| format!("--rules {}", file.display()));
    args.rules.as_deref().map(read).transpose()
}

/// Fails if the service could not start with its own `OPTIONS` and the flags of setup, or would take the interface.
fn check_options(environment: &str, is_mirror: bool) -> anyhow::Result<()> {
    let value = environment
        .lines()
        .rev()
        .find_map(|line| line.trim().strip_prefix("OPTIONS="));
    let value = value.unwrap_or_default();
    let unquoted = ['"', '\'']
        .iter()
        .find_map(|quote| value.strip_prefix(*quote)?.strip_suffix(*quote));
    let options = shlex::split(unquoted.unwrap_or(value)).unwrap_or_default();
    let own =
        "trawl-standalone -f policy -i interface -o output --suricata directory --rules rules".split(' ');
    let parsed = Args::try_parse_from(own.chain(options.iter().map(String::as_str))).map_err(|error| {
        let cause = error.to_string();
        anyhow!(
            "OPTIONS do not fit a sensor that runs Suricata: {}",
            cause
                .lines()
                .next()
                .unwrap_or_default()
                .trim_start_matches("error: ")
        )
    })?;
    ensure!(
        is_mirror || !parsed.mirror,
        "OPTIONS have --mirror; remove it there, and give it to setup"
    );
    Ok(())
}

fn read_rules(file: &Path) -> anyhow::Result<Vec<u8>> {
    ensure!(fs::metadata(file)?.is_file(), "is not a regular file");
    let (bytes, mut has_rule) = (fs::read(file)?, false);
    ensure!(
        !trawl_content::layer::is_archive(&bytes),
        "is an archive; unpack it, and join its rules into one file"
    );
    trawl_content::rules::filter(&bytes[..], io::sink(), |rule| {
        has_rule |= rule.sid().is_some();
        true
    })?;
    ensure!(has_rule, "has no rule with a sid");
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_that_conflict_with_setup_are_refused() {
        for text in [
            "",
            "# OPTIONS=--eve x",
            "OPTIONS=\"--history=512Mi --never-record 'port 104'\"",
        ] {
            check_options(text, false).unwrap();
        }
        for (text, words) in [
            ("OPTIONS=--eve /var/log/eve.json", "--eve"),
            ("OPTIONS='--mirror'", "--mirror"),
        ] {
            assert!(
                check_options(text, false)
                    .unwrap_err()
                    .to_string()
                    .contains(words),
                "{text}"
            );
        }
    }
}
