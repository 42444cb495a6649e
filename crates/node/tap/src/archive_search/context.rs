//! Which context an alert has, and of which periods it is complete.

use jiff::Timestamp;
use trawl_control::{ContextPart, ContextRequest};
use trawl_events::Observation;
use trawl_events::details::Details;
use trawl_policy::Address;
use trawl_proof::Periods;
use trawl_search::answer::HostPeriod;
use trawl_search::timeline::context_middle;

/// What an export of the event asks for. `None` for an event without addresses.
pub fn request(record: &Observation) -> Option<ContextRequest> {
    let flow = record.flow.as_ref()?;
    let time_ns = u64::try_from(context_middle(record).as_nanosecond()).ok()?;
    let unverified = match &record.details {
        Details::Signature(alert) => alert.unverified_ip,
        _ => None,
    };
    let ends = [flow.source.ip, flow.destination.ip].into_iter();
    let mut hosts = Vec::from_iter(ends.filter(|ip| Some(*ip) != unverified).map(Address::get));
    hosts.dedup();
    (!hosts.is_empty()).then_some(ContextRequest { hosts, time_ns })
}

/// The window of each host, without its gaps.
pub fn complete_periods(context: &ContextPart) -> Vec<HostPeriod> {
    let time = |ns: u64| Timestamp::from_nanosecond(ns.into()).unwrap_or(Timestamp::MAX);
    let of_host = |&host| {
        let gaps = context.gaps.iter().filter(|gap| gap.host == host);
        let gaps = Periods::from_iter(gaps.map(|gap| gap.from_ns..gap.until_ns));
        let complete = gaps.missing_in(&(context.from_ns..context.until_ns));
        complete.into_iter().map(move |period| HostPeriod {
            host,
            since: time(period.start),
            until: time(period.end),
        })
    };
    context.hosts.iter().flat_map(of_host).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn gaps_of_one_host_leave_the_other_whole() {
        let gap = |from, until| json!({"host": "10.0.0.1", "cause": trawl_control::OmissionCause::NotRecorded, "fromNs": from, "untilNs": until});
        let part = json!({"hosts": ["10.0.0.1", "10.0.0.2"], "fromNs": 10, "untilNs": 90, "requestedUntilNs": 99,
            "flowFromNs": 0, "packets": 0, "gaps": [gap(50, 70), gap(10, 20), gap(55, 60)]});
        let periods = complete_periods(&from_value(part).unwrap());
        let found = periods.iter().map(|period| {
            format!(
                "{} {}..{}",
                period.host,
                period.since.as_nanosecond(),
                period.until.as_nanosecond()
            )
        });
        assert_eq!(
            Vec::from_iter(found),
            ["10.0.0.1 20..50", "10.0.0.1 70..90", "10.0.0.2 10..90"]
        );
    }

    #[test]
    fn late_alert_asks_for_the_start_of_its_flow_and_for_no_forwarded_address() {
        let mut alert = trawl_fixtures::observations::alert(1, "1970-01-01T00:10:00Z");
        let client = alert["flow"]["source"]["ip"].clone();
        let signature = &mut alert["details"]["signature"];
        (signature["late"], signature["flow_start"]) = (true.into(), "1970-01-01T00:00:01Z".into());
        signature["unverified_ip"] = client;
        let asked = request(&from_value(alert).unwrap()).unwrap();
        assert_eq!((asked.hosts.len(), asked.time_ns), (1, 1_000_000_000));
    }
}
