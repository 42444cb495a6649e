//! `trawl-standalone setup`: makes a sensor of this machine, and proves that the sensor works.

mod change;
mod links;
mod machine;
mod plan;
mod proof;

use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use anyhow::{Context as _, anyhow, ensure};
use trawl_serve::signals::ShutdownSignals;

use crate::cli::{PrepareMirrorArgs, SetupArgs};
use crate::{StatusArgs, print};
use change::Change;
use links::Links;
use plan::Paths;
use proof::TestRule;

/// The services run, but the link has carried nothing to test them with.
const EXIT_UNTESTED: u8 = 3;

/// Sets up the sensor of an interface, or undoes that.
///
/// # Errors
/// The machine lacks a requirement, a change has failed, or the sensor does not work.
pub async fn setup(args: SetupArgs) -> anyhow::Result<ExitCode> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "setup changes services; run it with sudo"
    );
    let name = args.interfaces.first().context("--interface is required")?;
    let (paths, machine) = (Paths::of(name), machine::inspect(name)?);
    let plan = match args.undo {
        true => plan::undo(&paths, &machine)?,
        false => plan::setup(&args, &paths, &machine, machine::check_requirements(&args)?)?,
    };
    print("These are the changes:");
    plan.changes
        .iter()
        .for_each(|change| print(&format!("  {change}")));
    plan.notes.iter().for_each(|note| print(note));
    if args.dry_run {
        return Ok(ExitCode::SUCCESS);
    }
    ensure!(args.yes || is_confirmed()?, "nothing was changed");
    if args.undo {
        apply(&plan.changes).await?;
        print(&format!(
            "Undone. The captures, records and keys stay in {}. Move that directory away, or status reports a stopped sensor.",
            paths.output.display()
        ));
        return Ok(ExitCode::SUCCESS);
    }

    let mut signals = ShutdownSignals::new()?;
    // Before the start, so that Suricata loads its rules only once.
    let rule = TestRule::add(&paths)?;
    apply(&plan.changes).await?;
    let proven = tokio::select! {
        proven = rule.prove(&paths) => proven,
        () = signals.recv() => Err(anyhow!("interrupted")),
    };
    drop(rule);
    let proven = proven.map_err(|error| {
        anyhow!("the test has failed: {error:#}\nThe services keep running. See journalctl -u 'trawl-*@{name}.service', and repeat setup or add --undo.")
    })?;
    match &proven {
        Some(file) => print(&format!(
            "A test alert was raised, stored and verified: {}",
            file.display()
        )),
        None => print(&format!(
            "NOT TESTED: no packet with payload arrives on {name}. The sensor runs; check the cable and the mirror port, and repeat setup."
        )),
    }
    let status = StatusArgs {
        output: Some(paths.output),
        notify_state: None,
        json: false,
    };
    crate::status(status).await?;
    print("Next: sudo trawlctl alerts. To let a user work without sudo: sudo adduser USER trawl-analysts");
    Ok(proven.map_or(EXIT_UNTESTED.into(), |_| ExitCode::SUCCESS))
}

/// `trawl-standalone prepare-mirror`: runs before each start of the service, because a reboot can rename interfaces.
///
/// # Errors
/// One of the interfaces is in use or missing.
pub fn prepare_mirror(args: &PrepareMirrorArgs) -> anyhow::Result<()> {
    let links = Links::read()?;
    for name in &args.interfaces {
        links.check_hardware(name, &args.hardware)?;
        links.check_unused(name)?;
        // Otherwise the machine would take addresses and routes from mirrored router advertisements.
        links::set_ipv6(name, false)?;
        links::set_up(name, true)?;
    }
    Ok(())
}

async fn apply(changes: &[Change]) -> anyhow::Result<()> {
    for change in changes {
        change.apply().await.with_context(|| format!("cannot {change}"))?;
    }
    Ok(())
}

/// A script is not asked.
fn is_confirmed() -> std::io::Result<bool> {
    let mut answer = String::new();
    if !std::io::stdin().is_terminal() {
        return Ok(true);
    }
    write!(std::io::stderr(), "Continue? [Y/n] ")?;
    let has_answer = std::io::stdin().read_line(&mut answer)? > 0;
    Ok(has_answer && ["", "y", "yes"].contains(&answer.trim().to_lowercase().as_str()))
}
