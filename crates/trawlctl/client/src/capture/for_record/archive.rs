//! Chooses between the archive and the history, and plans the export of an archived flow.

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::ByteSize;
use trawl_api::limits::DEFAULT_FLOW_SIZE;
use trawl_search::answer::Context;
use trawl_view::table::bytes;

use super::{FlowSize, NetworkTap, Overrides, Plan, Reach};
use crate::Failure;
use crate::cli::PacketSource;
use crate::search::packets::{Judgement, Presence, archive};
use crate::tap::report_of;

/// The most that the daemon exports of one flow.
const MAX_EXPORT: &str = "64Mi";

/// The tap that has reported an outcome for the event.
pub fn archiving_tap(context: &Context) -> Option<&str> {
    Some(
        context
            .packets
            .get(&context.observation.id)?
            .archive
            .as_ref()?
            .tap
            .as_str(),
    )
}

/// Turns a plan for the history into an export, if the archive is the better source or the user asks for it.
pub fn prefer(
    mut history: Plan,
    context: &Context,
    tap: &NetworkTap,
    overrides: Overrides<'_>,
    size: Option<FlowSize>,
    now: Timestamp,
) -> Result<Plan, Failure> {
    let record = &context.observation;
    let node = record.target.node.as_str();
    let own_tap = archiving_tap(context).unwrap_or(record.tap.name.as_str());
    let is_own_sensor =
        (own_tap.is_empty() || own_tap == tap.name_any()) && overrides.node.is_none_or(|named| named == node);
    let may_export = is_own_sensor && history.job.spec.for_event.is_some();
    // Such a job has no filter. An outcome shows that the installation will not take it for a capture of all traffic.
    let needs_archive = record.flow.is_none();
    if needs_archive
        && !(may_export
            && archiving_tap(context).is_some()
            && overrides.source != Some(PacketSource::History))
    {
        return Err(Failure::new("this alert has no addresses, so its frame can only come from the archive of its own sensor")
            .hint("a policy that archives flows must have matched it; otherwise use --tap NAME --from TIME --filter 'EXPRESSION'"));
    }
    if !may_export {
        return match overrides.source {
            Some(PacketSource::Archive) => Err(Failure::usage(
                "--source archive needs an alert or a drop, on its own tap and node",
            )),
            _ => Ok(history),
        };
    }
    let stored = context.packets.get(&record.id).cloned().unwrap_or_default();
    let found = archive::judge(record, &stored, Some(std::slice::from_ref(tap)), now);
    let has_outcome = stored.archive.is_some();
    let has_archive = report_of(tap, node).is_some_and(|report| report.archive.is_some());
    let is_better = match reach(found.presence) {
        Reach::Whole | Reach::Part => true,
        Reach::Unknown if has_outcome => history.reach != Reach::Whole,
        // Without an outcome, the policies may archive other events only.
        Reach::Unknown => has_archive && history.reach == Reach::Gone,
        Reach::Gone => false,
    };
    if overrides.source.map_or(is_better || needs_archive, |source| {
        source == PacketSource::Archive
    }) {
        return Ok(export(history, found, overrides.max_size, size));
    }
    if (has_outcome || has_archive) && history.reach != Reach::Whole {
        history.verdict = format!("{}; {}", history.verdict, found.reason);
    }
    Ok(history)
}

fn reach(presence: Presence) -> Reach {
    match presence {
        Presence::Archived => Reach::Whole,
        Presence::Partial => Reach::Part,
        Presence::Pending | Presence::MaybeGone | Presence::Unknown => Reach::Unknown,
        _ => Reach::Gone,
    }
}

/// The job keeps its filter. Without one, an installation that ignores `fromArchive` would capture all traffic.
fn export(mut plan: Plan, found: Judgement, max_size: Option<&ByteSize>, size: Option<FlowSize>) -> Plan {
    let spec = &mut plan.job.spec;
    (spec.from_archive, spec.pre_trigger) = (Some(true), None);
    spec.max_size = max_size
        .cloned()
        .unwrap_or_else(|| ByteSize::parse(MAX_EXPORT).expect("a valid size"));
    let large = size
        .filter(|size| size.least > u64::from(DEFAULT_FLOW_SIZE))
        .map(|size| {
            format!(
                "the flow has at least {}, and the archive keeps only the maxFlowSize of its policy",
                bytes(size.least)
            )
        });
    Plan {
        reach: reach(found.presence),
        verdict: found.reason,
        caveats: Vec::from_iter(large),
        ..plan
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::{plan, plan_with, tap_of};
    use super::*;
    use trawl_testbed::reports::{ago, archive, archived, stored_alert, tap};

    const DAYS: i64 = 3 * 86_400;

    #[test]
    fn archive_is_chosen_when_it_has_or_may_have_the_flow() {
        let healthy = || archive(json!({}));
        for (seconds, stored, report, expected) in [
            (100, archived("Whole"), healthy(), (true, Reach::Whole)),
            (DAYS, archived("Partial"), healthy(), (true, Reach::Part)),
            (
                DAYS,
                archived("Whole"),
                json!({"heartbeatTime": ago(900)}),
                (true, Reach::Unknown),
            ),
            (DAYS, json!({}), healthy(), (true, Reach::Unknown)),
            (100, json!({}), healthy(), (false, Reach::Unknown)),
            (100, archived("Missing"), healthy(), (false, Reach::Unknown)),
            (DAYS, json!({"matched": false}), healthy(), (false, Reach::Gone)),
            (DAYS, json!({}), json!({}), (false, Reach::Gone)),
            (
                DAYS,
                archived("Whole"),
                archive(json!({"oldestEventTime": ago(9)})),
                (false, Reach::Gone),
            ),
        ] {
            let plan = plan(&stored_alert(seconds, stored), &tap(report), ago(0)).unwrap();
            assert_eq!(
                (plan.job.spec.is_from_archive(), plan.reach),
                expected,
                "{}",
                plan.verdict
            );
            assert_eq!(plan.job.spec.validate(), []);
        }
    }

    #[test]
    fn alert_without_addresses_comes_only_from_the_archive() {
        let planned = |stored| {
            let mut context = stored_alert(100, stored);
            let alert = json!({"signature_id": 7, "signature": "", "category": "", "severity": 3});
            let details = json!({"log": {"name": "alert", "fields": {"alert": alert}}});
            context.observation.details = serde_json::from_value(details).unwrap();
            context.observation.flow = None;
            plan(&context, &tap(archive(json!({}))), ago(0))
        };
        let spec = planned(archived("Whole")).unwrap().job.spec;
        assert!(spec.is_from_archive() && spec.filter.is_none());
        assert_eq!(spec.validate(), []);
        assert!(planned(json!({})).is_err());
    }

    #[test]
    fn another_node_has_only_its_history() {
        let on_other = |source| {
            let overrides = Overrides {
                node: Some("other"),
                max_size: None,
                source,
            };
            plan_with(
                &stored_alert(100, archived("Whole")),
                &tap(archive(json!({}))),
                overrides,
                ago(0),
            )
        };
        assert!(!on_other(None).unwrap().job.spec.is_from_archive());
        assert!(on_other(Some(PacketSource::Archive)).is_err());
    }

    #[test]
    fn event_without_a_tap_takes_the_tap_that_archived_it() {
        let (mut event, mut taps) = (
            stored_alert(100, archived("Whole")),
            [tap(json!({})), tap(json!({}))],
        );
        (event.observation.tap.name, taps[0].metadata.name) = ("".into(), Some("other".into()));
        assert_eq!(tap_of(&event, &taps, None).unwrap().name_any(), "north-south");
    }
}
