//! Whether the history of a tap reaches as far back as a policy asks.

use std::time::Duration;

use trawl_api::conditions::ConditionStatus::{False, True, Unknown};
use trawl_api::conditions::ObservedCondition;
use trawl_api::{CaptureBounds, ConditionType, NetworkTap, Reason, TargetStatus};
use trawl_artifact::trigger_packet::EVENT_DELAY;

/// The condition `HistorySufficient`. `tap` is absent unless it works.
pub(super) fn condition(
    bounds: &CaptureBounds,
    tap: Option<&NetworkTap>,
    is_reporting: impl Fn(&str) -> bool,
) -> ObservedCondition {
    let condition = |status, reason, message| {
        ObservedCondition::new(ConditionType::HistorySufficient, status, reason, message)
    };
    let unknown = |message| condition(Unknown, Reason::HistoryUnknown, message);
    let pre_trigger = bounds.effective_pre_trigger();
    let wanted = pre_trigger.get().max(EVENT_DELAY);
    let targets = tap
        .and_then(|tap| tap.status.as_ref())
        .map_or(&[][..], |status| &status.targets);

    let reporting = targets.iter().filter(|target| is_reporting(&target.node_name));
    let limits = reporting.filter_map(|target| Some((limit(target)?, &target.node_name)));
    if let Some((reach, node)) = limits.min()
        && let Some(short) = too_short(bounds, reach, node)
    {
        return short;
    }
    for target in targets {
        let node = &target.node_name;
        match limit(target)
            .or(current_reach(target))
            .filter(|_| is_reporting(node))
        {
            None => {
                return unknown(format!(
                    "node {node} does not report how far back its history reaches"
                ));
            }
            Some(reach) if reach < wanted => {
                return unknown(format!(
                    "the history on node {node} reaches less than preTrigger ({pre_trigger}) back, and may still be filling"
                ));
            }
            Some(_) => {}
        }
    }
    match targets.is_empty() {
        true => unknown("no node of the tap reports its history".into()),
        false => condition(True, Reason::HistorySufficient, String::new()),
    }
}

/// The unmet condition, if the `reach` of a full history is too short.
pub(super) fn too_short(bounds: &CaptureBounds, reach: Duration, node: &str) -> Option<ObservedCondition> {
    let pre_trigger = bounds.effective_pre_trigger();
    (reach < pre_trigger.get().max(EVENT_DELAY)).then(|| {
        let message = format!(
            "preTrigger is {pre_trigger}, but the history on node {node} reaches only {:.1} s back; enlarge the \
             history, or shorten preTrigger",
            reach.as_secs_f64()
        );
        ObservedCondition::new(ConditionType::HistorySufficient, False, Reason::HistoryTooShort, message)
    })
}

/// The reach of a history that is full.
fn limit(target: &TargetStatus) -> Option<Duration> {
    Some(Duration::from_millis(
        target.history_reach_milliseconds?.try_into().ok()?,
    ))
}

/// How far back a history reaches now. That is short on a tap that has just started.
fn current_reach(target: &TargetStatus) -> Option<Duration> {
    let reach = target
        .heartbeat_time
        .0
        .duration_since(target.history_from.as_ref()?.0);
    Some(reach.try_into().unwrap_or_default())
}
