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

#[test]
fn transactions_keep_no_credential() {
    let token = "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJTRUNSRVQifQ.c2VjcmV0c2lnbmF0dXJl";
    let http = json!({"url": format!("/a/{token}/b"), "http_user_agent": "app https://user:secret@proxy/"});
    for type_ in ["http", "fileinfo"] {
        let line = json!({
            "timestamp": "2026-12-17T15:05:45Z", "event_type": type_, "src_ip": "10.0.0.1", "dest_ip": "10.0.0.2",
            "http": http, "fileinfo": {"filename": format!("/{token}")},
        });
        let now = Timestamp::constant(1_800_000_000, 0);
        let read = Normalizer::with_protocols(Origin::local("t", "n")).normalize(
            &mut Format::Eve,
            line.to_string().as_bytes(),
            now,
        );
        let text = format!("{:?}", read.unwrap());
        assert!(!text.contains(token) && !text.contains("secret"), "{text}");
    }
}

fn on_tap(extra_logs: &[&str]) -> Normalizer {
    let retained = Retained {
        logs: Some(extra_logs.iter().map(ToString::to_string).collect()),
        sensitive: false,
    };
    let normalizer = Normalizer::new(Origin::local("t", "n"));
    normalizer.retaining(retained).adding_protocols()
}

#[test]
fn log_that_a_tap_names_stays_one_log_record() {
    let types = |extra_logs| {
        let records = read(on_tap(extra_logs), "eve/suricata8-web.json");
        Vec::from_iter(records.iter().map(|record| record.observation_type.as_str()))
    };
    let typed = types(&["ssh"]);
    assert!(typed.contains(&"dns") && typed.contains(&"http") && !typed.contains(&"log"));
    let expected = typed.iter().map(|name| if *name == "dns" { "log" } else { name });
    assert_eq!(types(&["dns"]), Vec::from_iter(expected));
    let all = types(&["*"]);
    assert!(all.len() == typed.len() && all.iter().all(|name| ["log", "signature"].contains(name)));
}

#[test]
fn dhcp_has_the_name_and_the_address_of_the_client() {
    let records = read(on_tap(&[]), "eve/dhcp.json");
    assert_eq!(records, with_protocols("eve/dhcp.json"));
    let [request, ack] = [0, 1].map(|at| json!(records[at])["details"]["log"].take());
    assert_eq!([&request["name"], &ack["name"]], ["dhcp"; 2]);
    let (request, ack) = (&request["fields"]["dhcp"], &ack["fields"]["dhcp"]);
    assert_eq!([&request["hostname"], &ack["hostname"]], ["desk-11"; 2]);
    assert_eq!([&request["requested_ip"], &ack["assigned_ip"]], ["192.0.2.11"; 2]);
    println!("{}\n{}", json!(records[0]), json!(records[1]));
}

#[test]
fn time_without_parsing_is_that_of_the_record_and_never_of_an_alert() {
    let (mut normalizer, mut found) = (on_tap(&["tls"]), 0);
    let files = ["protocols", "suricata7-web", "suricata8-web", "dhcp", "eve"];
    for line in files.iter().flat_map(|file| lines(&format!("eve/{file}.json"))) {
        let Some(time) = normalizer.time_of_protocol_record(line.as_bytes()) else {
            continue;
        };
        let Ok(Normalized::Observation(record)) =
            normalizer.normalize(&mut Format::Eve, line.as_bytes(), time)
        else {
            continue;
        };
        found += 1;
        assert_eq!(record.event_time, time, "{line}");
        assert!(!["signature", "weird", "tls"].contains(&record.shown_type().as_str()));
    }
    assert!(found > 12, "{found}");
    let imitation = json!({"alert": {"payload": r#""event_type":"dns""#}, "event_type": "alert", "timestamp": "2026-12-17T15:05:45Z"});
    assert_eq!(
        normalizer.time_of_protocol_record(imitation.to_string().as_bytes()),
        None
    );
}

#[test]
fn answers_are_read_from_a_log_without_groups() {
    let answers = json!([{"rrtype": "TXT", "rdata": "secret"}, {"rrtype": "A", "rdata": "192.0.2.1"}]);
    let line = json!({
        "timestamp": "2026-12-17T15:05:45Z", "event_type": "dns", "src_ip": "10.0.0.1", "dest_ip": "10.0.0.2",
        "dns": {"type": "answer", "rrname": "a.example", "answers": answers},
    });
    let now = Timestamp::constant(1_800_000_000, 0);
    let read = on_tap(&[]).normalize(&mut Format::Eve, line.to_string().as_bytes(), now);
    let Ok(Normalized::Observation(record)) = read else {
        panic!("{read:?}")
    };
    assert_eq!(json!(record.details)["dns"]["answers"], json!(["192.0.2.1"]));
}
