//! `trawl-standalone status`: shows the problems of running instances.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, ensure};
use trawl_local::SERVICE_OUTPUTS;

use crate::directory::STATE;
use crate::health::socket;
use crate::stores::Stores;
use crate::{StatusArgs, notifications, print, views};

const SENDER_CONFIG: &str = "/etc/trawl/notify.yaml";
const SENDER_STATES: &str = "/var/lib/trawl-notify";
const ENABLED_UNITS: &str = "/etc/systemd/system/multi-user.target.wants";

/// Prints the state of each instance, and returns the exit code of the worst.
///
/// # Errors
/// There is no such instance, or the user may not ask it.
pub async fn status(args: StatusArgs) -> anyhow::Result<ExitCode> {
    let denied = |path: &Path| format!("cannot read {}; run this with sudo", path.display());
    let directories = match args.output {
        Some(output) => {
            ensure!(
                may_be_output(&output),
                "--output {}: not an output directory of trawl-standalone",
                output.display()
            );
            [output].into()
        }
        None => service_directories(SERVICE_OUTPUTS.as_ref(), ENABLED_UNITS.as_ref())
            .with_context(|| denied(SERVICE_OUTPUTS.as_ref()))?,
    };
    ensure!(
        !directories.is_empty(),
        "no service has a directory in {SERVICE_OUTPUTS}; name another one with --output"
    );
    let (mut code, mut instances) = (0, Vec::new());
    for directory in directories {
        let entries = socket::ask(&directory)
            .await
            .with_context(|| denied(&directory))?;
        let problems = Vec::from_iter(entries.into_iter().map(|entry| entry.problem));
        code = code.max(views::exit_code(&problems));
        let sender = args.notify_state.clone().or_else(|| {
            sender_directory(
                &directory,
                ENABLED_UNITS.as_ref(),
                Path::new(SENDER_CONFIG).exists(),
            )
        });
        let delivery = sender.map(|sender| notifications::check_sender(&sender));
        if let Some(Err(_)) = delivery {
            code = code.max(views::WARNING_EXIT_CODE);
        }
        let delivery = delivery.map(|found| found.unwrap_or_else(|problems| format!("failing: {problems}")));
        let stores = Stores::read(&directory).await;
        if args.json {
            let mut instance = views::json(&problems);
            instance["directory"] = directory.to_string_lossy().into();
            instance["notifications"] = delivery.into();
            instance["flowsOnDiskFrom"] =
                serde_json::json!(stores.flow_history.as_ref().and_then(|reach| reach.from));
            instance["stores"] = serde_json::json!(stores);
            instances.push(instance);
        } else {
            let mut text = format!("{}: {}", directory.display(), views::text(&problems));
            text.extend(stores.lines().map(|line| format!("\n  {line}")));
            text.extend(delivery.map(|line| format!("\n  notifications: {line}")));
            text.lines()
                .for_each(|line| print(&line.replace(char::is_control, " ")));
        }
    }
    if args.json {
        print(&serde_json::json!({"instances": instances}).to_string());
    }
    Ok(code.into())
}

/// The directory of the `trawl-notify` service that should run for this output directory.
fn sender_directory(output: &Path, enabled_units: &Path, has_config: bool) -> Option<PathBuf> {
    let name = output.strip_prefix(SERVICE_OUTPUTS).ok()?;
    let unit = enabled_units.join(format!("trawl-notify@{}.service", name.display()));
    (has_config || unit.is_symlink()).then(|| Path::new(SENDER_STATES).join(name))
}

fn may_be_output(directory: &Path) -> bool {
    let state = directory.join(STATE).try_exists();
    state.unwrap_or_else(|error| error.kind() == ErrorKind::PermissionDenied)
}

/// Includes the enabled services that have never got as far as creating their state.
fn service_directories(outputs: &Path, enabled_units: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let used = match fs::read_dir(outputs) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        entries => Some(entries?),
    };
    let used = used.into_iter().flatten().flatten().map(|entry| entry.path());
    let enabled = fs::read_dir(enabled_units)
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|unit| {
            let name = unit.file_name().into_string().ok()?;
            Some(outputs.join(name.strip_prefix("trawl-standalone@")?.strip_suffix(".service")?))
        });
    Ok(used.filter(|path| may_be_output(path)).chain(enabled).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_include_one_that_has_never_started() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        for name in [
            "lib/eth0/.state",
            "lib/archive",
            "wants/trawl-standalone@eth1.service",
            "wants/trawl-attach@eth2.service",
        ] {
            fs::create_dir_all(path(name)).unwrap();
        }
        let found = service_directories(&path("lib"), &path("wants")).unwrap();
        assert_eq!(Vec::from_iter(found), ["lib/eth0", "lib/eth1"].map(path));
    }

    #[test]
    fn enabled_or_configured_sender_is_checked() {
        let units = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("unit", units.path().join("trawl-notify@eth0.service")).unwrap();
        let found = ["/var/lib/trawl/eth0/", "/var/lib/trawl/eth1", "eth0"]
            .map(|output| sender_directory(output.as_ref(), units.path(), false));
        assert!(sender_directory("/var/lib/trawl/eth1".as_ref(), units.path(), true).is_some());
        assert_eq!(found, [Some("/var/lib/trawl-notify/eth0".into()), None, None]);
    }
}
