//! Reboots into a version that systemd-sysupdate has installed, when the captures have ended and it is this sensor's turn.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use self::turn::Turn;
use crate::boot_entries::{self, State};
use crate::configuration::{Configuration, Mode};
use crate::notes::{self, REBOOT};
use crate::settings::Settings;
use crate::{applied, facts, files, objects, state, update};

pub mod turn;

/// The last version that caused a reboot.
const REBOOTED_FOR: &str = "rebooted-for";
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A capture ends before its file is stored.
const UPLOAD_TIME: Duration = Duration::from_secs(120);

/// A turn, and its origin in the words of the status.
struct Assignment {
    turn: Turn,
    origin: String,
}

pub async fn run(settings: &Settings) -> Result<()> {
    let assignment = assignment(settings).await;
    println!(
        "this sensor reboots for an update {}",
        describe(assignment.as_ref())
    );
    let (start, mut last_capture, mut shown) = (Instant::now(), Instant::now(), String::new());
    // The version may be replaced or marked as bad during the wait.
    while let Some(version) = new_version(settings)? {
        let assignment = assignment.as_ref().filter(|_| !manual_marker().exists());
        let text = format!("pending for version {version}, {}", describe(assignment));
        if text != shown {
            notes::put(REBOOT, &Ok(text.clone()));
            shown = text;
        }
        let attachments = facts::attachments().await.unwrap_or_default();
        if attachments.iter().any(|found| found.active_captures > 0) {
            last_capture = Instant::now();
        }
        let is_capturing = !attachments.is_empty() && last_capture.elapsed() < UPLOAD_TIME;
        let turn = assignment.map(|assignment| assignment.turn);
        if turn::is_due(turn, Timestamp::now(), start.elapsed(), is_capturing) {
            // A mirror may have gone silent during the wait.
            update::refresh_traffic().await?;
            state::save(REBOOTED_FOR, &version)?;
            println!("rebooting into version {version}");
            return settings.reboot();
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// For an update from a file, whose time the owner has chosen.
pub fn start_without_turn(settings: &Settings) -> Result<()> {
    files::write(&manual_marker(), 0o600, b"")?;
    settings
        .run("systemctl", ["start", "--no-block", "trawl-reboot"])
        .map(drop)
}

fn manual_marker() -> PathBuf {
    Path::new(applied::DIRECTORY).join("manual-update")
}

/// A version causes one reboot only, in case the boot loader does not choose it.
fn new_version(settings: &Settings) -> Result<Option<String>> {
    let entries = boot_entries::list(&settings.image()?.id).context("cannot list the kernel images")?;
    let new = entries.into_iter().filter(|entry| entry.state == State::New);
    Ok(new
        .map(|entry| entry.version)
        .find(|version| *version != state::load(REBOOTED_FOR)))
}

async fn assignment(settings: &Settings) -> Option<Assignment> {
    let file = applied::configuration(settings)?.ok()?;
    let sensors = match &file.server {
        Some(server) => Some(objects::appliance_nodes(server).await),
        None => None,
    };
    assign(&file, settings.mode, sensors)
}

/// `sensors` are the appliances of the cluster that this one has joined.
fn assign(
    file: &Configuration,
    mode: Option<Mode>,
    sensors: Option<Result<Vec<String>>>,
) -> Option<Assignment> {
    let (turn, origin) = match (file.update.reboot_turn, sensors) {
        (Some(number), _) => (Turn::nth(number - 1), "update.rebootTurn".into()),
        _ if mode.is_none() => return None,
        (_, Some(Ok(sensors))) => (
            Turn::among(&sensors, &file.name),
            "its position in the cluster".into(),
        ),
        (_, Some(Err(error))) => (
            Turn::of_name(&file.name),
            format!(
                "its name, because it cannot list the nodes: {}",
                error.root_cause()
            ),
        ),
        (_, None) => (Turn::of_name(&file.name), "its name".into()),
    };
    Some(Assignment { turn, origin })
}

fn describe(assignment: Option<&Assignment>) -> String {
    match assignment {
        None => "two minutes after the last capture, and within an hour".into(),
        Some(Assignment { turn, origin }) => format!(
            "at minute {:02} of the hour (UTC), and within two hours; the turn comes from {origin}",
            turn.minute()
        ),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::configuration::tests::{file, joining};

    #[test]
    fn turn_comes_from_the_file_the_cluster_or_the_name() {
        let text = |update, mode, sensors| {
            describe(assign(&joining(&json!({"update": update})), mode, sensors).as_ref())
        };
        let (join, sensors) = (Some(Mode::Join), || {
            Some(Ok(vec!["sensor-1".into(), "dmz".into()]))
        });
        let refused = Some(Err(anyhow::anyhow!("refused")));
        for (text, words) in [
            (text(json!({"rebootTurn": 6}), join, sensors()), "minute 50"),
            (text(json!({"rebootTurn": 1}), None, None), "minute 00"),
            (text(json!({}), join, sensors()), "minute 10"),
            (text(json!({}), join, refused), "cannot list the nodes: refused"),
            (text(json!({}), Some(Mode::Embedded), None), "from its name"),
            (text(json!({}), None, None), "after the last capture"),
        ] {
            assert!(text.contains(words), "{words}: {text}");
        }
    }

    #[test]
    fn turn_outside_the_hour_is_refused() {
        for number in [0, 7] {
            let parsed = Configuration::parse(
                &file(&json!({"update": {"rebootTurn": number}})),
                Some(Mode::Join),
            );
            assert_eq!(parsed.err().unwrap(), ["update.rebootTurn: must be 1 to 6"]);
        }
    }
}
