//! Finds the alert under which the archive has the flow of another record.

use trawl_events::details::Details;
use trawl_search::answer::{Context, Join};

use super::archive::archiving_tap;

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

#[cfg(test)]
mod tests {
    use trawl_fixtures::observations::alert;
    use trawl_testbed::reports::{ago, archived, context, stored_alert};

    use super::*;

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
