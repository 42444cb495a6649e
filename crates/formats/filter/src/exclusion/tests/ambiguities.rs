use super::*;

fn suggestions(text: &str) -> Vec<String> {
    let message = Ambiguity::of(text).expect(text).to_string();
    assert!(!Ambiguity::without_suggestion(&message).contains(|c: char| c.is_ascii_digit()));
    Vec::from_iter(message.split('`').skip(1).step_by(2).map(String::from))
}

#[test]
fn suggests_a_clear_filter_for_an_ambiguous_one() {
    for (text, expected) in [
        (
            "host 10.9.0.5 and port 104 or host 10.9.0.6 and port 2575",
            &["(host 10.9.0.5 and port 104) or (host 10.9.0.6 and port 2575)"][..],
        ),
        (
            "host 10.9.0.5 && port 104 || 105",
            &["host 10.9.0.5 and (port 104 or port 105)"],
        ),
        (
            "udp and (port 1 or port 2 and ip)",
            &["udp and (port 1 or (port 2 and ip))"],
        ),
        ("src net 10.9.0.0/24", &["net 10.9.0.0/24"]),
        (
            "dst 10.9.0.5 and tcp dst port 104",
            &["host 10.9.0.5 and tcp port 104"],
        ),
        ("ether src 02:00:00:00:00:01", &["ether host 02:00:00:00:00:01"]),
        ("ip[12:4] = 7", &["(ip[12:4] = 7) or (ip[16:4] = 7)"]),
        (
            "src port 1 and not dst port 1",
            &["(src port 1 and not dst port 1) or (dst port 1 and not src port 1)"],
        ),
        (
            "not host 10.9.0.5 && not host 10.9.0.6",
            &[
                "host 10.9.0.5 or host 10.9.0.6",
                "(ip or ip6) and not (host 10.9.0.5 or host 10.9.0.6)",
            ],
        ),
        (
            "not (src port 1 or vlan 2)",
            &["port 1 or vlan 2", "(ip or ip6) and not (port 1 or vlan 2)"],
        ),
        ("port 104 and port 2575", &["port 104 or port 2575"]),
        ("port 104 and 2575", &["port 104 or port 2575"]),
        ("src port 104 and dst port 2575", &["port 104 or port 2575"]),
        (
            "portrange 104-106 and port 2575",
            &["portrange 104-106 or port 2575"],
        ),
        (
            "tcp and port 104 and port 2575 and not host 10.9.0.5",
            &["tcp and (port 104 or port 2575) and not host 10.9.0.5"],
        ),
        (
            "vlan 30 and port 104 and port 2575",
            &["vlan 30 and (port 104 or port 2575)"],
        ),
        ("tcp and udp", &["tcp or udp"]),
        ("icmp and port 104", &["icmp or port 104"]),
        ("(tcp and udp) or vlan 30", &["tcp or udp or vlan 30"]),
        (
            "host 10.9.0.5 and host 10.9.0.6 and host 10.9.0.7",
            &["host 10.9.0.5 or host 10.9.0.6 or host 10.9.0.7"],
        ),
        (
            "host 10.9.0.5 and host 2001:db8::1",
            &["host 10.9.0.5 or host 2001:db8::1"],
        ),
        (
            "net 10.0.0.0/8 and net 172.16.0.0/12 and net 192.168",
            &["net 10.0.0.0/8 or net 172.16.0.0/12 or net 192.168"],
        ),
        (
            "net fd00::/8 and net 2001:db8::/48 and host ::1",
            &["net fd00::/8 or net 2001:db8::/48 or host ::1"],
        ),
        ("host 10.9.0.5 and not net 10.9.0.0/24", &["host 10.9.0.5"]),
    ] {
        compile(text).unwrap();
        assert_eq!(suggestions(text), expected);
        for suggestion in expected {
            assert_eq!(Ambiguity::of(suggestion), None, "{suggestion}");
            compile(suggestion).unwrap();
        }
    }
}

#[test]
fn accepts_a_filter_that_means_what_it_says() {
    for text in [
        "net 10.9.0.0/24 and not port 53",
        "host 10.9.0.5 or 10.9.0.6 or port 104",
        "src or dst net 10.9.0.0/24 and tcp",
        "src and dst net 10.9.0.0/24 or port 1",
        "src net 10.9.0.0/24 and dst net 10.9.0.0/24",
        "dst port 1 or udp or src port 1",
        "(src 10.9.0.5 and dst port 1) or (src port 1 and dst 10.9.0.5)",
        "vlan 30 or vlan 40",
        "ip[8] = 1",
        "host 10.9.0.5 and host 10.9.0.6 and port 104",
        "net 10.0.0.0/8 and net 10.9.0.0/24 and host 192.0.2.1",
        "arp and net 10.9.0.0/24",
        "port 104 and portrange 1024-65535",
        "port 104 and portrange 100-200",
        "(src port 67 and dst port 68) or (src port 68 and dst port 67)",
        "tcp and vlan 30 and not vlan 40",
    ] {
        assert_eq!(Ambiguity::of(text), None, "{text}");
        assert_eq!(Exclusion::compile_widened(text).unwrap().unwrap().problem(), None);
    }
}

#[test]
fn stored_ambiguous_filter_excludes_every_reading_and_says_so() {
    let between = |ports| {
        Shape {
            ports,
            ..Shape::tcp()
        }
        .frame()
    };
    let frames = [(50001, 104), (104, 50001), (50002, 2575), (50001, 80)].map(between);
    let too_long_to_widen = format!("src port 104{}", " or 9".repeat(150));
    for (text, expected, words) in [
        (
            "port 50001 and port 104 or port 50002 and port 2575",
            [true, true, true, false],
            "without brackets",
        ),
        (
            "port 104 and port 2575",
            [true, true, true, false],
            "two services",
        ),
        ("src port 104", [true, true, false, false], "two directions"),
        ("not port 104 && not port 2575", [true; 4], "records nothing"),
        (&too_long_to_widen, [true; 4], "records nothing"),
    ] {
        let mut widened = Exclusion::compile_widened(text).unwrap().unwrap();
        assert_eq!(
            frames.each_ref().map(|frame| widened.excludes(frame, 100)),
            expected,
            "{text}"
        );
        assert!(widened.problem().unwrap().contains(words), "{text}");
        // Manifests have this text.
        assert_eq!(verdicts(widened.text(), &frames), expected, "{text}");
    }
}
