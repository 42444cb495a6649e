//! The addresses, the packet and the time of alerts that a real Suricata wrote.

use base64::prelude::{BASE64_STANDARD, Engine};
use trawl_artifact::trigger_packet::digest;

use super::*;
use crate::details::Details;

fn recorded(name: &str) -> Vec<Value> {
    let parse = |line: &String| serde_json::from_str(line).unwrap();
    lines(&format!("eve/{name}.json")).iter().map(parse).collect()
}

/// The flow and the body of the observation.
fn observe(record: &Value) -> (Value, Value) {
    let mut found = normalize(&mut Format::Eve, record.to_string()).unwrap();
    (found["flow"].take(), found["details"]["signature"].take())
}

fn packet(record: &Value) -> Vec<u8> {
    BASE64_STANDARD
        .decode(record["packet"].as_str().unwrap())
        .unwrap()
}

/// The names of the client's end in a record and in a flow.
fn client(record: &Value) -> (&'static str, &'static str) {
    match record["direction"] == "to_server" {
        true => ("src_ip", "source"),
        false => ("dest_ip", "destination"),
    }
}

#[test]
fn overwritten_address_is_replaced_by_that_of_the_packet() {
    let records = recorded("xff-overwrite");
    assert_eq!(records.len(), 17);
    for record in records {
        let ((flow, alert), (stated, end)) = (observe(&record), client(&record));
        assert_eq!(flow[end]["ip"], "192.0.2.1", "{record}");
        assert_eq!(alert["forwarded_for"], record[stated]);
        assert_eq!(alert["unverified_ip"], Value::Null);
    }
}

#[test]
fn overwritten_address_without_a_packet_is_unverified() {
    for mut record in recorded("xff-overwrite") {
        record["packet"].take();
        let stated = record[client(&record).0].clone();
        assert_eq!(observe(&record).1["unverified_ip"], stated, "{record}");
        record["direction"].take();
        assert_eq!(observe(&record).1["unverified_ip"], stated, "{record}");
        record["xff"] = stated;
        assert_eq!(observe(&record).1["unverified_ip"], Value::Null, "extra-data");
    }
    let mut record = recorded("xff-overwrite").remove(0);
    record["packet"].take();
    for (header, is_unverified) in [("10.0.0.1, 203.0.113.9:4711", true), ("203.0.113.90", false)] {
        record["http"]["xff"] = header.into();
        assert_eq!(observe(&record).1["unverified_ip"].is_string(), is_unverified);
    }
}

#[test]
fn packet_is_found_behind_any_link_header() {
    let mut record = recorded("xff-overwrite").remove(0);
    let frame = packet(&record);
    let erspan = [&[0x10, 0, 0, 1, 0, 0, 0, 0], &frame[..14]].concat();
    for header in [&[][..], &[2, 0, 0, 0], &[0; 16], &[0; 20], &erspan] {
        record["packet"] = BASE64_STANDARD.encode([header, &frame[14..]].concat()).into();
        let (flow, alert) = observe(&record);
        assert_eq!(flow["source"]["ip"], "192.0.2.1", "{header:?}");
        assert_eq!(alert["packet_digest"], digest(&frame[14..]));
    }
}

#[test]
fn packet_of_another_flow_or_cut_off_changes_no_address() {
    let mut record = recorded("xff-overwrite").remove(0);
    let mut frame = packet(&record);
    let cut_off: Vec<_> = (0..38).map(|length| frame[..length].to_vec()).collect();
    frame[35] ^= 2;
    for bytes in cut_off.into_iter().chain([frame]) {
        record["packet"] = BASE64_STANDARD.encode(bytes).into();
        let (flow, alert) = observe(&record);
        assert_eq!(
            [&flow["source"]["ip"], &alert["unverified_ip"]],
            ["203.0.113.9"; 2]
        );
    }
}

#[test]
fn alert_at_a_timeout_is_late_and_names_no_packet() {
    for record in recorded("xff-overwrite") {
        let (alert, port) = (observe(&record).1, &record["flow"]["src_port"]);
        let is_late = port == 2 || port == 3;
        assert_eq!(
            (alert["late"] == true, alert["packet_digest"].is_null()),
            (is_late, is_late)
        );
        let time = |value: &Value| time::from_iso(value.as_str().unwrap()).unwrap();
        assert_eq!(time(&alert["flow_start"]), time(&record["flow"]["start"]));
    }
}

#[test]
fn encapsulated_alert_names_the_inner_flow_and_its_packet() {
    // Where the digest begins: PPTP leaves a PPP header before the packet.
    let offsets = [0, 0, 0, 0, 4, 0, 0, 0, 0];
    let records = recorded("encapsulations");
    assert_eq!(records.len(), offsets.len());
    for (number, (record, offset)) in records.iter().zip(offsets).enumerate() {
        let (flow, alert) = observe(record);
        let source = if number == 0 { "2001:db8:1::1" } else { "192.0.2.1" };
        assert_eq!(flow["source"], json!({"ip": source, "port": 40000}));
        assert_eq!(
            alert["packet_digest"],
            digest(&packet(record)[offset..]),
            "{record}"
        );
        assert_eq!(alert["ipv4_mapped"] == true, number == 8);
        assert_eq!(alert["forwarded_for"], Value::Null);
    }
}

#[test]
fn packet_decides_whether_mapped_addresses_are_ipv6() {
    let mut records = recorded("encapsulations");
    records[8]["packet"].take();
    assert_eq!(observe(&records[8]).1["ipv4_mapped"], true);
    records[8]["packet"] = records[2]["packet"].take();
    assert_eq!(observe(&records[8]).1["ipv4_mapped"], Value::Null);
}

#[test]
fn prefix_of_syslog_or_cee_is_skipped() {
    for prefix in [
        "@cee: ",
        "\u{feff}",
        "Mar  1 12:00:00 sensor suricata[812]: ",
        "<174>1 2026-03-01T12:00:00Z sensor suricata 812 - [origin x=\"{y}\"] \u{feff}@cee:",
    ] {
        let found = alert_with("{", &format!("{prefix}{{")).unwrap();
        assert_eq!(found["details"], json!(alert().details), "{prefix}");
    }
    let line = &lines("eve/eve.json")[0];
    assert_eq!(normalize(&mut Format::Eve, &line[9..]), Err(Rejection::Syntax));
}

#[test]
fn alert_names_the_port_of_a_udp_tunnel_only() {
    let records = recorded("encapsulations");
    let ports = records
        .iter()
        .filter_map(|record| observe(record).1["tunnel_port"].as_u64());
    assert_eq!(Vec::from_iter(ports), [4789]);
}

#[test]
fn alert_keeps_a_bounded_list_of_vlans() {
    let mut record = recorded("xff-overwrite").remove(0);
    assert_eq!(observe(&record).1.get("vlan"), None);
    record["vlan"] = json!([30, 20, 10, 5]);
    assert_eq!(observe(&record).1["vlan"], json!([30, 20, 10]));
}

#[test]
fn ambiguous_protocol_name_is_resolved_by_the_packet() {
    let mut frame = trawl_fixtures::evidence::frames("erspan-outer.pcap").remove(0);
    frame[23] = 99;
    let mut record = recorded("encapsulations").remove(1);
    record["packet"] = BASE64_STANDARD.encode(frame).into();
    for (field, value) in [
        ("proto", "Any"),
        ("src_ip", "203.0.113.66"),
        ("dest_ip", "203.0.113.2"),
    ] {
        record[field] = value.into();
    }
    assert_eq!(observe(&record).0["protocol"], "99");
}

fn logged_frame(record: &Value) -> Option<Vec<u8>> {
    let mut normalizer = normalizer();
    normalizer
        .normalize(&mut Format::Eve, record.to_string().as_bytes(), NOW)
        .unwrap();
    normalizer.take_payload().frame.map(LoggedFrame::into_bytes)
}

#[test]
fn logged_frame_is_ethernet_with_or_without_addresses() {
    let mut record = recorded("xff-overwrite").remove(0);
    let frame = [packet(&record), vec![7; 9000]].concat();
    let wrapped = [&[0; 12], &frame[12..]].concat();
    for source in [record["src_ip"].clone(), json!("")] {
        record["src_ip"] = source;
        for (link_type, bytes, expected) in [
            (1, &frame[..], Some(&frame)),
            (12, &frame[14..], Some(&wrapped)),
            (1, &frame[..13], None),
            (12, &[0xff; 60], None),
        ] {
            record["packet"] = BASE64_STANDARD.encode(bytes).into();
            record["packet_info"]["linktype"] = link_type.into();
            assert_eq!(logged_frame(&record).as_ref(), expected);
        }
    }
}

#[test]
fn made_up_packet_is_no_logged_frame() {
    let mut record = recorded("xff-overwrite").remove(0);
    for source in ["stream (flow timeout)", "stream (detect/log)", "shutdown flush"] {
        record["pkt_src"] = source.into();
        assert_eq!(logged_frame(&record), None, "{source}");
    }
}

#[test]
fn segment_that_the_feed_has_invented_is_no_logged_frame() {
    use trawl_fixtures::encapsulations::Conversation;
    use trawl_inspection::{Cut, Frame, Pipeline, Reader};

    // The request is cut, so the feed replaces the answer and the close.
    let mut frames = Conversation::IP4.frames(&[]);
    frames.remove(3);
    let (mut pipeline, mut given) = (Pipeline::new(Reader::Suricata), Vec::new());
    for (number, bytes) in frames.iter().enumerate() {
        let frame = Frame {
            bytes,
            wire_length: bytes.len() as u32,
            stamp_ns: 1,
        };
        let cut = if number < 3 { Cut::Before } else { Cut::Beyond };
        pipeline.push(frame, cut, (), &mut |frame, ()| {
            given.push(frame.bytes.to_vec());
            true
        });
    }
    assert!(given.len() > 3);
    let mut record = recorded("xff-overwrite").remove(0);
    for (number, frame) in given.iter().enumerate() {
        record["packet"] = BASE64_STANDARD.encode(frame).into();
        assert_eq!(logged_frame(&record).is_some(), number < 3, "{number}");
    }
}

#[test]
fn rule_or_protocol_shows_the_need_for_other_flows() {
    let Details::Signature(mut alert) = alert().details else {
        panic!("no alert")
    };
    for (option, expected) in [
        ("threshold:type both,track by_dst,count 5,seconds 60", true),
        (
            "threshold: count 10, seconds 1, type threshold, track by_rule",
            true,
        ),
        ("detection_filter:track by_src, count 1, seconds 9", true),
        ("xbits:isset,a,track ip_pair", true),
        ("hostbits: isset,a", true),
        ("dataset:isset,seen,type string,state seen.lst", true),
        ("threshold:type limit,track by_src,count 5,seconds 60", false),
        ("threshold:type both,track by_src,count 1,seconds 60", false),
        ("threshold:type both,track by_flow,count 5,seconds 60", false),
        ("xbits:set,isset,track ip_src", false),
        ("xbits:isset,a,track tx", false),
        ("flowbits:isset,a", false),
        ("dataset:isset,bad,type string,load bad.lst", false),
        (r#"msg:"a\; xbits:isset,a""#, false),
    ] {
        alert.rule = Some(format!("alert ip any any -> any any ({option}; sid:1;)").into());
        assert_eq!(alert.needs_other_flows(), Some(expected), "{option}");
    }
    alert.rule_truncated = Some(true);
    assert_eq!(alert.needs_other_flows(), None);
    (alert.rule, alert.rule_truncated) = (None, None);
    assert_eq!(alert.needs_other_flows(), None);
    alert.application_protocol = Some("ftp-data".into());
    assert_eq!(alert.needs_other_flows(), Some(true));
}
