//! Finds the alert under which the archive has the flow of another record.

use trawl_events::details::Details;
use trawl_search::answer::{Context, Join};

use trawl_search::filter::Id;

use super::archive::archiving_tap;
use super::{Plan, Reach};
use crate::Failure;
use crate::cli::PacketSource;

/// Each one costs a request.
const MAX_ALERTS: usize = 3;

/// The IDs of the newest alerts on the same connection. None if the archive knows the record itself.
pub fn alerts_of_flow(context: &Context) -> impl Iterator<Item = &str> {
    let exact = context
        .related
        .iter()
        .rev()
        .filter(|related| related.join == Join::Exact);
    exact
        .map(|related| &related.observation)
        .filter(|record| matches!(record.details, Details::Signature(_)) && archiving_tap(context).is_none())
        .map(|alert| alert.id.as_str())
        .take(MAX_ALERTS)
}

/// Plans the capture of a record. If that would not get the whole flow, it plans the export of an alert on the same
/// connection, which `fetch` looks up.
///
/// # Errors
/// A lookup has failed, or the record has no plan and no such alert.
pub async fn best_plan<F: Future<Output = Result<Option<Context>, Failure>>>(
    context: &Context,
    source: Option<PacketSource>,
    plan: impl Fn(&Context) -> Result<Plan, Failure>,
    fetch: impl Fn(Id) -> F,
) -> Result<Plan, Failure> {
    let own = plan(context);
    if source == Some(PacketSource::History) || own.as_ref().is_ok_and(|own| own.reach == Reach::Whole) {
        return own;
    }
    let alerts = Vec::from_iter(alerts_of_flow(context).filter_map(|alert| alert.parse::<Id>().ok()));
    for alert in alerts {
        if let Some(Ok(mut export)) = fetch(alert).await?.as_ref().map(&plan)
            && export.is_known_to_be_archived()
        {
            export.verdict = format!("{}; it was archived for the alert {alert}", export.verdict);
            return Ok(export);
        }
    }
    own
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_fixtures::observations::alert;
    use trawl_testbed::reports::{ago, archive, archived, context, stored_alert, tap};

    use super::*;

    #[tokio::test]
    async fn record_whose_flow_has_left_the_history_gets_it_from_the_archive_of_its_alert() {
        const DAYS: i64 = 3 * 86_400;
        let record = Context {
            related: context(alert(1, ago(DAYS)), &[alert(2, ago(DAYS))]).related,
            ..stored_alert(DAYS, json!({"matched": false}))
        };
        let tap = tap(archive(json!({})));
        for (outcome, source, is_exported) in [
            ("Whole", None, true),
            ("Missing", None, false),
            ("Whole", Some(PacketSource::History), false),
        ] {
            let plan = |context: &Context| super::super::plan(context, &tap, ago(0));
            let fetch = |_| async { Ok(Some(stored_alert(DAYS, archived(outcome)))) };
            let best = best_plan(&record, source, plan, fetch).await.unwrap();
            assert_eq!(best.job.spec.is_from_archive(), is_exported, "{}", best.verdict);
        }
    }

    #[test]
    fn only_an_exact_match_stands_for_a_record_that_is_not_archived() {
        let mut record = context(alert(1, ago(9)), &[alert(2, ago(8)), alert(3, ago(7))]);
        record.related[1].join = Join::Approximate;
        assert_eq!(
            Vec::from_iter(alerts_of_flow(&record)),
            [&record.related[0].observation.id]
        );
        let own = Context {
            related: record.related,
            ..stored_alert(9, archived("Whole"))
        };
        assert_eq!(alerts_of_flow(&own).count(), 0);
    }
}
