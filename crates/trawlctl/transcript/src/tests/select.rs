use jiff::Timestamp;
use trawl_artifact::trigger_packet::digest;

use super::*;

/// Three connections of five packets. The last two have the same ports.
fn frames() -> Vec<Vec<u8>> {
    let each = [(1111, 7, b"ab"), (2222, 7, b"cd"), (2222, 9000, b"ef")].map(|(port, sequence, text)| {
        let mut connection = Connection {
            port,
            next: [sequence; 2],
        };
        [
            connection.handshake(),
            text.map(|letter| connection.send(CLIENT, "A", &[letter])).into(),
        ]
        .concat()
    });
    each.concat()
}

fn file(trigger: u64) -> Vec<u8> {
    let comments = [
        "trawl trigger SuricataAlert at 1970-01-01T00:00:14Z, seen at 1970-01-01T00:00:15Z, fingerprint own",
        "trawl trigger flow TCP 192.0.2.1:2222 -> 198.51.100.1:80, community ID 1:x",
    ];
    pcapng(&frames(), trigger, &comments.map(String::from))
}

#[test]
fn default_is_the_connection_of_the_trigger() {
    assert_eq!(render(&file(14), &Selection::default(), TEXT), ">[e]f");
    assert_eq!(
        render(&file(0), &Selection::default(), TEXT),
        ">ef",
        "its packet was lost"
    );
    assert_eq!(
        render(
            &file(14),
            &Selection {
                connection: Some(1),
                ..Selection::default()
            },
            TEXT
        ),
        ">cd"
    );
}

#[test]
fn syn_of_the_next_connection_is_the_trigger_of_that_connection() {
    let found = Transcript::find(&file(11), &Selection::default()).unwrap();
    assert_eq!((found.connection, found.packets), (2, 5));
}

#[test]
fn another_alert_never_gets_the_trigger_of_the_file() {
    for (port, fingerprint, second, logged, expected) in [
        (2222, "own", 14, None, ">[e]f"),
        // The packet of an alert may belong to another flow than the alert states.
        (3333, "own", 14, None, ">[e]f"),
        (2222, "other", 14, None, ">ef"),
        (2222, "other", 15, Some(15), ">e[f]"),
        (2222, "other", 99, Some(15), ">ef"),
        (2222, "other", 9, None, ">cd"),
        (1111, "other", 4, Some(4), ">[a]b"),
    ] {
        let event = Some(Event {
            alert: None,
            time: Timestamp::constant(second, 0),
            fingerprint: fingerprint.into(),
            digest: logged.map(|number: usize| digest(&frames()[number - 1])),
        });
        let selection = Selection {
            event,
            ..flow(&format!("tcp 192.0.2.1:{port} 198.51.100.1:80"))
        };
        assert_eq!(render(&file(14), &selection, TEXT), expected);
        assert_eq!(
            Transcript::find(&file(14), &selection).unwrap().warnings.len(),
            usize::from(second == 99)
        );
    }
}

#[test]
fn never_guesses_a_flow() {
    let error = |selection| Transcript::find(&pcapng(&frames(), 0, &[]), &selection).unwrap_err();
    assert!(matches!(error(Selection::default()), Error::SeveralFlows(flows) if flows.len() == 2));
    assert!(matches!(
        error(flow("udp 192.0.2.1:1111 198.51.100.1:80")),
        Error::NoFlow(_)
    ));
    assert!(matches!(
        error(Selection {
            connection: Some(3),
            ..flow("192.0.2.1:2222")
        }),
        Error::NoConnection(2)
    ));
}

#[test]
fn same_addresses_in_another_vlan_are_left_out() {
    let tagged = [(10, b"ten"), (20, b"two")].map(|(id, text)| {
        let frame = exchange(&[(CLIENT, text)]).remove(3);
        [&frame[..12], &[0x81, 0, 0, id], &frame[12..]].concat()
    });
    assert_eq!(marked(&tagged, 2), ">[two]");
}

#[test]
fn damaged_file_is_shown_as_far_as_it_goes() {
    let mut file = file(14);
    file.pop();
    assert!(
        Transcript::find(&file, &Selection::default())
            .unwrap()
            .damage
            .is_some()
    );
    assert_eq!(render(&file, &Selection::default(), TEXT), ">[e]");
}

#[test]
fn pattern_reads_what_it_prints_and_refuses_the_rest() {
    for text in [
        "tcp 192.0.2.1:1 192.0.2.2:2",
        "icmp6 ::1 ::2",
        "ip 47 10.0.0.1",
        "udp port 53",
        "[::1]:53",
    ] {
        assert_eq!(text.parse::<FlowPattern>().unwrap().to_string(), text);
    }
    for text in [
        "",
        "tcp udp",
        "::1 ::2 ::3",
        "example.org",
        "10.0.0.1:65536",
        "0",
        "65536",
        "1 2 3",
        "port",
    ] {
        assert!(text.parse::<FlowPattern>().is_err(), "{text}");
    }
}

#[test]
fn port_alone_chooses_a_flow() {
    let file = pcapng(&frames(), 0, &[]);
    for text in [
        "1111",
        "tcp 1111",
        "port 1111",
        "192.0.2[.]1 1111",
        "80 1111",
        "80 192.0.2.1:1111",
    ] {
        assert_eq!(render(&file, &flow(text), TEXT), ">ab", "{text}");
    }
    let error = |text| Transcript::find(&file, &flow(text)).unwrap_err();
    assert!(matches!(error("80"), Error::SeveralFlows(flows) if flows.len() == 2));
    assert_eq!(error("111").to_string(), "has no packet of the flow port 111");
}

#[test]
fn number_is_a_protocol_after_ip_or_before_two_addresses() {
    for text in ["ip 47", "47 10.0.0.1 -> 10.0.0.2"] {
        let pattern: FlowPattern = text.parse().unwrap();
        assert_eq!((pattern.protocol, pattern.ports), (Some(47), [None; 2]), "{text}");
    }
}

#[test]
fn only_the_flow_of_an_event_reports_a_missing_trigger() {
    let trigger = |port| {
        Transcript::find(&file(0), &flow(port))
            .unwrap()
            .describe_trigger()
    };
    assert_eq!(
        trigger("2222").as_deref(),
        Some("not identified in this connection")
    );
    assert_eq!(trigger("1111"), None);
}
