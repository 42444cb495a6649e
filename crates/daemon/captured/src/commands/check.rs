//! `trawl-captured check`: checks whether a NIC is set up for capture.

use std::fmt::Write;
use std::process::ExitCode;

use serde::Serialize;
use trawl_control::{NicState, NicVerdict};
use trawl_dataplane::nic::{self, Purpose};
use trawl_dataplane::sys::device;

use crate::cli::CheckArgs;
use crate::output::message;
use crate::{output, privileges};

const WRONG: u8 = 1;
const CANNOT_CHECK: u8 = 2;
const SOME_UNKNOWN: u8 = 3;

/// What `--json` prints.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Report<'a> {
    interface: &'a str,
    purpose: &'static str,
    items: &'a [NicVerdict],
    wrong: usize,
    unknown: usize,
}

pub(crate) fn run(args: &CheckArgs) -> anyhow::Result<ExitCode> {
    let _ = privileges::drop_unneeded();
    let name = &args.interface;
    match device::link(name) {
        Ok(Some(_)) => {}
        Ok(None) => {
            message!(
                "trawl-captured: interface {name} not found in this network namespace; check the name with `ip link`"
            );
            return Ok(ExitCode::from(CANNOT_CHECK));
        }
        Err(e) => {
            message!(
                "trawl-captured: cannot read the state of {name}: {e}{}",
                privileges::missing_hint()
            );
            return Ok(ExitCode::from(CANNOT_CHECK));
        }
    }
    let (purpose, word) = match args.node {
        true => (Purpose::Node, "node"),
        false => (Purpose::Mirror, "mirror"),
    };
    let mut items = nic::check(name, purpose);
    if !args.node
        && let Some(reason) = nic::mirror_conflict(name)
    {
        items.insert(0, refused(reason));
    }
    let (wrong, unknown) = (count(&items, NicState::Wrong), count(&items, NicState::Unknown));
    let text = if args.json {
        let report = Report {
            interface: name.as_str(),
            purpose: word,
            items: &items,
            wrong,
            unknown,
        };
        format!("{}\n", serde_json::to_string_pretty(&report)?)
    } else {
        lines(&format!("{name}, as a {word} interface"), &items)
    };
    output::print(text.as_bytes())?;
    Ok(ExitCode::from(exit_code(&items)))
}

fn exit_code(items: &[NicVerdict]) -> u8 {
    match (count(items, NicState::Wrong), count(items, NicState::Unknown)) {
        (0, 0) => 0,
        (0, _) => SOME_UNKNOWN,
        _ => WRONG,
    }
}

/// Counts settings. Unmeasured losses are none: nothing changes that on virtio or a bridge, where scripts expect success.
fn count(items: &[NicVerdict], state: NicState) -> usize {
    let settings = items.iter().filter(|v| v.item != NicVerdict::LOSSES);
    settings.filter(|v| v.state == state).count()
}

/// The verdict on an interface that captured would refuse as a mirror interface.
fn refused(reason: String) -> NicVerdict {
    NicVerdict {
        item: "mirror".into(),
        found: Some("must not be taken".into()),
        wanted: Some("an interface that only receives mirrored traffic".into()),
        state: NicState::Wrong,
        consequence: reason,
    }
}

/// A state as the output shows it; what is wrong stands out.
fn word(state: NicState) -> &'static str {
    match state {
        NicState::Good => "good",
        NicState::Repaired => "repaired",
        NicState::Wrong => "WRONG",
        NicState::Unknown => "unknown",
    }
}

/// The value that was found, followed by the right one when they differ.
pub(crate) fn found_value(verdict: &NicVerdict) -> String {
    let found = verdict.found.as_deref().unwrap_or("not known");
    match (&verdict.wanted, verdict.state) {
        (Some(wanted), NicState::Wrong | NicState::Unknown) => format!("{found} (right: {wanted})"),
        _ => found.into(),
    }
}

pub(crate) fn lines(title: &str, items: &[NicVerdict]) -> String {
    let mut text = format!("{title}\n");
    let width = items.iter().map(|v| v.item.len()).max().unwrap_or_default();
    for verdict in items {
        let _ = writeln!(
            text,
            "  {:<8}  {:<width$}  {}",
            word(verdict.state),
            verdict.item,
            found_value(verdict)
        );
        if !matches!(verdict.state, NicState::Good) && !verdict.consequence.is_empty() {
            let _ = writeln!(text, "  {:<8}  {:<width$}  {}", "", "", verdict.consequence);
        }
    }
    let (wrong, unknown) = (count(items, NicState::Wrong), count(items, NicState::Unknown));
    let _ = match (wrong, unknown) {
        (0, 0) if items.iter().any(NicVerdict::needs_attention) => {
            writeln!(text, "the settings are good; losses in the NIC are not measured")
        }
        (0, 0) => writeln!(text, "all good"),
        (0, unknown) => writeln!(text, "nothing wrong was found; {unknown} could not be read"),
        (wrong, unknown) => writeln!(text, "{wrong} wrong, {unknown} could not be read"),
    };
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(state: NicState, found: Option<&str>, wanted: Option<&str>) -> NicVerdict {
        NicVerdict {
            item: "gro".into(),
            found: found.map(Into::into),
            wanted: wanted.map(Into::into),
            state,
            consequence: "It merges packets.".into(),
        }
    }

    #[test]
    fn wrong_settings_show_the_right_value_and_the_consequence() {
        let text = lines("eth1", &[verdict(NicState::Wrong, Some("on"), Some("off"))]);
        assert!(text.contains("WRONG     gro  on (right: off)"), "{text}");
        assert!(text.contains("It merges packets."), "{text}");
        assert!(text.contains("1 wrong, 0 could not be read"), "{text}");
    }

    #[test]
    fn unknown_settings_are_never_shown_as_good() {
        let text = lines("eth1", &[verdict(NicState::Unknown, None, Some("off"))]);
        assert!(text.contains("unknown   gro  not known (right: off)"), "{text}");
        assert!(!text.contains("all good"), "{text}");
        let text = lines("eth1", &[verdict(NicState::Good, Some("off"), Some("off"))]);
        assert!(text.ends_with("all good\n") && !text.contains("merges"), "{text}");
    }

    #[test]
    fn unmeasured_losses_are_named_and_leave_the_exit_code_alone() {
        let losses = NicVerdict {
            item: NicVerdict::LOSSES.into(),
            ..verdict(NicState::Unknown, None, None)
        };
        let with = |state| [verdict(state, None, None), losses.clone()];
        let states = [NicState::Good, NicState::Unknown, NicState::Wrong];
        assert_eq!(states.map(|state| exit_code(&with(state))), [0, 3, 1]);
        let text = lines("eth1", &with(NicState::Good));
        assert!(
            text.ends_with("the settings are good; losses in the NIC are not measured\n"),
            "{text}"
        );
    }
}
