//! Suricata's flows and transactions as records of their own types.

use super::*;

fn read(mut normalizer: Normalizer, file: &str) -> Vec<Observation> {
    let now = Timestamp::constant(1_800_000_000, 0);
    let observe = |line: String| match normalizer.normalize(&mut Format::Eve, line.as_bytes(), now) {
        Ok(Normalized::Observation(found)) => Some(found),
        _ => None,
    };
    lines(file).into_iter().filter_map(observe).collect()
}

fn with_protocols(file: &str) -> Vec<Observation> {
    read(Normalizer::with_protocols(Origin::local("t", "n")), file)
}

#[test]
fn transactions_equal_their_converted_logs() {
    for file in ["eve/suricata7-web.json", "eve/suricata8-web.json"] {
        let all_logs = Retained {
            logs: Some(vec!["*".into()]),
            sensitive: false,
        };
        let mut logs = read(Normalizer::new(Origin::local("t", "n")).retaining(all_logs), file);
        logs.iter_mut().for_each(Observation::convert_to_own_type);
        assert_eq!((logs.len(), with_protocols(file)), (8, logs), "{file}");
    }
}

#[test]
fn flow_is_a_connection_with_the_time_of_its_start() {
    let records = Vec::from_iter(
        with_protocols("eve/protocols.json")
            .iter()
            .map(|record| json!(record)),
    );
    records.iter().for_each(|record| conforms(record).unwrap());
    let is_ssh = |record: &&Value| record["details"]["connection"]["service"] == "ssh";
    let ssh = records.iter().find(is_ssh).unwrap();
    assert_eq!(ssh["event_time"], "2026-12-17T15:05:45.27Z");
    let expected = json!({
        "service": "ssh", "duration_seconds": 0.09, "state": "closed",
        "source_bytes": 342, "destination_bytes": 237, "source_packets": 6, "destination_packets": 4,
    });
    assert_eq!(ssh["details"]["connection"], expected);
}
