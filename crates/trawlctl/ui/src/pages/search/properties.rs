//! Each value that a page or a table shows of a record finds that record again.

use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use regex::Regex;
use serde_json::{Value, json};
use trawl_client::search::describe::visible;
use trawl_client::search::packets::PacketJudge;
use trawl_events::Observation;
use trawl_events::details::Details;
use trawl_fixtures::observations::observation;
use trawl_search::answer::PacketIndex;
use trawl_search::row::{ObservationFields, host_name};
use trawl_search::timeline::Entry;

use super::observation as rows;
use crate::search_form::{Input, SearchForm, SearchPage};

const NOW: Timestamp = Timestamp::constant(1_800_000_000, 0);
/// Plain text, or what separates, defangs, quotes, hides or is syntax somewhere.
const WORD: &str = r#"[a-zA-Z0-9-]{1,9}|x([a-z ,;*"'<>&%\\|(ü恶\u{a0}\u{202e}\u{200b}]|\[\.\]|\.\.\.){1,8}y"#;

fn details() -> impl Strategy<Value = Value> {
    let name = || (WORD, WORD).prop_map(|(host, domain)| format!("{host}.{domain}.example"));
    // Records have no query, and a long path is shown cut.
    let path =
        (WORD, 1..60_usize).prop_map(|(part, count)| format!("/{}", part.replace(';', "")).repeat(count));
    prop_oneof![
        (1..u32::MAX, 1..9, WORD, WORD).prop_map(|(rule, severity, a, b)| {
            json!({"signature": {"rule_id": rule, "severity": severity, "category": "", "message": format!("{a} {b}")}})
        }),
        (1..u32::MAX, WORD).prop_map(|(rule, message)| {
            let alert = json!({"signature_id": rule, "severity": 3, "category": "", "signature": message});
            json!({"log": {"name": "alert", "fields": {"alert": alert}}})
        }),
        name().prop_map(|name| json!({"dns": {"query": name}})),
        (name(), any::<IpAddr>()).prop_map(|(name, address)| json!({"dns": {"answers": [name, address.to_canonical()]}})),
        name().prop_map(|name| json!({"log": {"name": "dns", "fields": {"dns": {"rrname": name}}}})),
        (name(), "(:8080)?", path).prop_map(|(name, port, path)| json!({"http": {"host": name.replace(';', "") + &port, "path": path}})),
        (name(), "t13d1516(h2|00|C1)_[0-9a-f]{12}_[0-9a-f]{12}").prop_map(|(name, ja4)| json!({"tls": {"server_name": name, "ja4": ja4}})),
        "[0-9a-f]{64}".prop_map(|hash| json!({"file": {"file_id": "F1", "sha256": hash}})),
        WORD.prop_map(|message| json!({"notice": {"name": "Scan::Port_Scan", "message": message}})),
        Just(json!({"connection": {}})),
    ]
}

prop_compose! {
    fn record()(
        id: u128,
        age in 1..80_000_000_000_000_i64,
        details in details(),
        ends: [(IpAddr, u16); 2],
        has_pod: bool,
    ) -> Observation {
        let mut record = observation(id, NOW - SignedDuration::from_nanos(age), details);
        let [source, destination] = ends.map(|(ip, port)| json!({"ip": ip.to_canonical(), "port": (port > 9000).then_some(port)}));
        let pods = has_pod.then(|| json!({"lookup": "Complete", "source": {"namespace": "shop", "name": "db-0"}}));
        record["source"]["kind"] = "Suricata".into();
        record["flow"] = match record["details"]["log"]["name"] == "alert" {
            true => Value::Null,
            false => json!({"source": source, "destination": destination, "protocol": "tcp", "pods": pods}),
        };
        serde_json::from_value(record).unwrap()
    }
}

fn finds(form: &SearchForm, record: &Observation) -> bool {
    let search = form
        .search(NOW)
        .unwrap_or_else(|error| panic!("{error}: {form:?}"));
    search
        .filter()
        .unwrap()
        .predicate()
        .matches(&ObservationFields::new(record))
}

/// The values in the table of `trawlctl search`, each with the input that searches it.
fn in_table(record: &Observation) -> Vec<(Input, String)> {
    let [time, _, sensor, type_, flow, summary] = trawl_client::search::row(record);
    let mut values = vec![(Input::Since, time), (Input::Tap, sensor), (Input::Type, type_)];
    if let Some(own) = &record.flow {
        values.push((Input::Address, flow));
        for end in [own.source, own.destination] {
            values.extend([
                (Input::Address, end.to_string()),
                (Input::Peer, end.ip.to_string()),
            ]);
            values.extend(end.port.map(|port| (Input::Port, port.get().to_string())));
        }
        values.extend(own.source_pod().map(|pod| (Input::Pod, format!("({pod})"))));
    }
    match &*record.typed_details() {
        Details::Signature(_) => {
            let (rule, rest) = summary.split_once(" severity").unwrap();
            let severity = rest.split_once(' ').unwrap().1.split_once(' ').unwrap().0;
            values.extend([
                (Input::Rule, rule.into()),
                (Input::Severity, severity.into()),
                (Input::Message, summary.clone()),
            ]);
        }
        Details::Notice(_) => values.push((Input::Message, summary)),
        Details::Http(_) => values.push((Input::Url, summary)),
        Details::Dns(dns) if dns.answers.is_some() => {
            let (name, address) = summary.trim_start_matches("-> ").rsplit_once(", ").unwrap();
            values.extend([(Input::Name, name.into()), (Input::Address, address.into())]);
        }
        Details::Dns(_) | Details::Tls(_) => values.push((Input::Name, summary)),
        _ => {}
    }
    values
}

/// The text of the cells of the page Records, and the values on the page of the record.
fn in_pages(record: &Observation) -> Vec<(Input, String)> {
    let judge = PacketJudge {
        files: None,
        index: &PacketIndex::new(),
        taps: None,
        captures: None,
        now: NOW,
    };
    let page = rows::table(
        "",
        std::slice::from_ref(record),
        &judge,
        &SearchForm::new(SearchPage::Records),
    );
    let (cell, tag) = (
        Regex::new("<t[dh][ >].*?</t[dh]>").unwrap(),
        Regex::new("<[^>]*>").unwrap(),
    );
    let body = visible(page.0.split_once("<tbody").unwrap().1).replace("<small>", " ");
    let text = |html: &str| {
        tag.replace_all(html, "")
            .replace("&lt;", "<")
            .replace("&gt;", ">")
            .replace("&quot;", "\"")
            .replace("&amp;", "&")
    };
    let cells = Vec::from_iter(cell.find_iter(&body).map(|cell| text(cell.as_str())));
    let type_ = cells[1].split(' ').next().unwrap();
    let mut values = vec![
        (Input::Since, cells[0].clone()),
        (Input::Type, type_.into()),
        (Input::Tap, cells[4].clone()),
    ];
    values.extend(record.flow.as_ref().map(|_| (Input::Address, cells[3].clone())));
    values.extend(record.alert().map(|_| (Input::Message, cells[2].clone())));
    // A link has the name itself, and the page shows it with escapes.
    let name = host_name(&record.details).into_iter();
    values.extend(name.flat_map(|name| [(Input::Name, name.into()), (Input::Name, visible(name))]));
    let details = json!(record.details);
    for (input, value) in [
        (Input::Hash, &details["file"]["sha256"]),
        (Input::Ja4, &details["tls"]["ja4"]),
    ] {
        values.extend(value.as_str().map(|value| (input, value.into())));
    }
    values
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]
    #[test]
    fn each_shown_value_finds_its_record(record in record()) {
        for (input, value) in in_table(&record).into_iter().chain(in_pages(&record)) {
            prop_assert!(finds(&SearchForm::new(SearchPage::Records).with(input, &value), &record), "{input:?}: {value}");
        }
        let prefix: trawl_search::filter::IdPrefix = record.id[..12].parse().unwrap();
        prop_assert!(prefix.matches(record.id.parse().unwrap()));
        prop_assert!(finds(&SearchForm::of_records(Entry::of(record.clone()).filter()), &record), "the link of its row in a timeline");
    }
}
