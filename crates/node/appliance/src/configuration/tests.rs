use serde_json::{Value, json};

use super::*;

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

/// A valid file for a sensor that joins, with these other fields; `null` leaves one out.
pub fn file(fields: &Value) -> Vec<u8> {
    let mut file = json!({"name": "sensor-1", "management": {"interface": "enp1s0"}, "server": "https://k3s.example:6443", "token": "hunter2"});
    for (field, value) in fields.as_object().expect("object") {
        file[field] = value.clone();
    }
    file.as_object_mut()
        .expect("object")
        .retain(|_, value| !value.is_null());
    file.to_string().into()
}

pub fn joining(fields: &Value) -> Configuration {
    Configuration::parse(&file(fields), Some(Mode::Join)).expect("valid")
}

/// The same for a sensor with a control plane.
fn embedded_file(fields: &Value) -> Vec<u8> {
    let mut all = json!({"server": null, "token": null, "publicName": "sensor-1.example", "sshKeys": [KEY]});
    for (field, value) in fields.as_object().expect("object") {
        all[field] = value.clone();
    }
    file(&all)
}

pub fn embedded(fields: &Value) -> Configuration {
    Configuration::parse(&embedded_file(fields), Some(Mode::Embedded)).expect("valid")
}

fn problems(bytes: &[u8], mode: Mode) -> String {
    Configuration::parse(bytes, Some(mode))
        .err()
        .unwrap_or_default()
        .join("\n")
}

#[test]
fn each_mistake_is_named_by_field_without_its_value() {
    let management = |field: &str, value: Value| json!({"management": {"interface": "a", field: value}});
    let gateway =
        |gateway| json!({"management": {"interface": "a", "address": "192.0.2.5/24", "gateway": gateway}});
    for (fields, words) in [
        (gateway("192.0.3.1"), "management.gateway: must be"),
        (gateway("192.0.2.5"), "management.gateway: must be"),
        (gateway("fe80::1"), "management.gateway: must be"),
        (
            json!({"token": format!("K10{}::server:hunter2", "a".repeat(64))}),
            "token: is the k3s server token",
        ),
        (json!({"name": null}), "missing field `name`"),
        (json!({"name": "Sensor_1"}), "name: must be"),
        (json!({"name": "a".repeat(64)}), "name: must be 1 to 63"),
        (json!({"nmae": "a"}), "unknown field `nmae`"),
        (json!({"management": "hunter2"}), "management: expected"),
        (
            management("interface", json!("a\nDHCP=no")),
            "management.interface: must be",
        ),
        (
            management("interface", json!("lo")),
            "management.interface: must be a NIC",
        ),
        (
            management("address", json!("192.0.2.5")),
            "management.address: must be",
        ),
        (
            management("address", json!("192.0.2.5/33")),
            "management.address: must be",
        ),
        (
            management("address", json!("192.0.2.5/24")),
            "management.gateway: set both",
        ),
        (
            management("dns", json!(["hunter2"])),
            "management.dns[0]: invalid IP",
        ),
        (management("ntp", json!(["a b"])), "management.ntp: must be"),
        (json!({"server": null}), "server: is missing"),
        (json!({"server": "k3s.example:6443"}), "server: must be"),
        (json!({"server": "http://k3s.example"}), "server: must be"),
        (
            json!({"server": "https://a:hunter2@k3s.example"}),
            "server: must be",
        ),
        (json!({"server": "https://k3s.example/v1"}), "server: must be"),
        (json!({"token": null}), "token: is missing"),
        (json!({"token": 2222}), "token: expected a string"),
        (json!({"token": "K10abc::node:hunter2"}), "token: is not"),
        (json!({"publicName": "a.example"}), "publicName: only"),
        (json!({"sshKeys": "ssh-rsa AAAAhunter2"}), "sshKeys: expected"),
        (json!({"sshKeys": [format!("{KEY} a\nhunter2")]}), "sshKeys: each"),
        (json!({"sshKeys": [KEY[..KEY.len() - 4]]}), "sshKeys: each"),
        (
            json!({"sshKeys": [KEY.replace("ssh-ed25519", "ssh-rsa")]}),
            "sshKeys: each",
        ),
    ] {
        let found = problems(&file(&fields), Mode::Join);
        assert!(found.contains(words), "{fields}: {found}");
        assert!(!found.contains("hunter2") && !found.contains("2222"), "{found}");
    }
}

#[test]
fn all_wrong_values_are_reported_at_once() {
    let found = problems(
        &file(&json!({"name": "", "publicName": "300.0.0.1"})),
        Mode::Embedded,
    );
    let fields = Vec::from_iter(found.lines().filter_map(|line| line.split(':').next()));
    assert_eq!(fields, ["name", "server", "token", "publicName", "sshKeys"]);
}

#[test]
fn files_of_other_editors_are_read_or_explained() {
    let valid = String::from_utf8(file(&json!({}))).expect("UTF-8");
    let windows = format!("\u{feff}{}\r\n", valid.replace(',', ",\r\n"));
    assert!(Configuration::parse(windows.as_bytes(), Some(Mode::Join)).is_ok());
    let utf16 = Vec::from_iter(valid.encode_utf16().flat_map(u16::to_le_bytes));
    assert!(problems(&utf16, Mode::Join).contains("save it as UTF-8"));
    for text in [
        valid.replace('"', "\u{201c}"),
        format!("{valid}}}"),
        "[]".into(),
        String::new(),
    ] {
        assert!(problems(text.as_bytes(), Mode::Join).contains("not a JSON object; see line 1"));
    }
    assert!(problems(&[b' '; MAX_BYTES + 1], Mode::Join).contains("65536 bytes"));
}

#[test]
fn examples_of_the_images_lack_only_their_placeholders() {
    let join = include_str!("../../../../../images/examples/join.json");
    assert!(problems(join.as_bytes(), Mode::Join).starts_with("token: is not"));
    let filled = join
        .replace("the output of k3s token create", "a")
        .replace("ssh-ed25519 AAAA...", KEY);
    assert!(Configuration::parse(filled.as_bytes(), Some(Mode::Join)).is_ok());

    let embedded = include_str!("../../../../../images/examples/embedded.json");
    assert!(problems(embedded.as_bytes(), Mode::Embedded).starts_with("sshKeys: each"));
    let filled = embedded.replace("ssh-ed25519 AAAA...", KEY);
    assert!(Configuration::parse(filled.as_bytes(), Some(Mode::Embedded)).is_ok());
}

#[test]
fn control_plane_with_dhcp_needs_a_public_name() {
    let file = file(&json!({"server": null, "token": null, "sshKeys": [KEY]}));
    assert!(problems(&file, Mode::Embedded).starts_with("publicName: is missing"));
}

#[test]
fn public_name_is_the_static_address_or_else_the_name() {
    assert_eq!(joining(&json!({})).public_name(), "sensor-1");
    let management = json!({"interface": "a", "address": "2001:db8::5/64", "gateway": "fe80::1"});
    assert_eq!(
        joining(&json!({"management": management})).public_name(),
        "2001:db8::5"
    );
}

#[test]
fn mistakes_in_json_name_their_cause_and_line() {
    for (line, words) in [
        (
            r#""a": "CORP\ana""#,
            "line 2, column 12: a backslash must be written twice",
        ),
        (r#""a": "CORP\user""#, "a backslash must be written twice"),
        (r#""a": [1,]"#, "line 2, column 8: remove the comma"),
        (r#""a": 1,, "b": 2"#, "line 2, column 8: remove this comma"),
        (r#""a": , "b": 2"#, "line 2, column 6: remove this comma"),
        ("\"a\": \"b\u{201d},", "replace the curly"),
        ("\"a\": \"b\u{201d}, \"c\": 1", "replace the curly"),
        (
            "\"a\": \"Ana\u{2019}s\" \"b\": 2",
            "line 2, column 14: a comma or a closing",
        ),
        ("\u{200b}\"a\": 1", "line 2, column 1: remove the invisible"),
        ("/* a */", "no comments"),
        ("\"a\": 1 # b", "no comments"),
        ("\"a\": 'b'", "double quotation marks"),
        ("\"a\": \u{201c}b\u{201d}", "line 2, column 6: replace the curly"),
        ("\u{201c}a\u{201d}: 1", "replace the curly"),
        ("\"a\": \"b\n\"", "line 2, column 8: a line break"),
        ("\"a\": \"b\r\n\"", "line 2, column 8: a line break"),
        ("// a", "no comments"),
        ("'a': 1", "double quotation marks"),
        ("\u{a0}\"a\": 1", "non-breaking space"),
        ("\"a\": 1 \"b\": 2", "a comma or a closing bracket is missing"),
        ("\"a\": {", "ends too early"),
        ("\"a\": yes", "a value must be"),
    ] {
        let found = problems(format!("{{\n{line}\n}}").as_bytes(), Mode::Join);
        assert!(found.contains(words), "{line}: {found}");
    }
}

#[test]
fn each_wrong_setting_is_named_by_field_without_its_value() {
    let policy = |policy| json!({"tap": {"interface": "enp5s0"}, "policy": policy});
    let silence = |time| json!({"tap": {"interface": "enp5s0", "maxSilence": time}});
    let networks = |all| json!({"tap": {"interface": "enp5s0", "homeNetworks": all}});
    let store = |endpoint, key| json!({"store": {"s3": {"endpoint": endpoint, "bucket": "abc", "region": "a"}, "accessKeyId": "a", "secretAccessKey": key}});
    for (fields, words) in [
        (
            json!({"tap": {"interface": "enp1s0"}}),
            "tap.interface: is the management",
        ),
        (
            json!({"tap": {"interface": "hunter2 a"}}),
            "tap.interface: must be",
        ),
        (
            json!({"tap": {"interface": "enp5s0", "disabledRules": [0]}}),
            "tap.disabledRules: must",
        ),
        (
            json!({"tap": {"interface": "enp5s0", "acceptedProblems": ["NoRules"]}}),
            "tap.acceptedProblems: must",
        ),
        (
            json!({"tap": {"interface": "enp5s0", "neverRecord": "10.9.0.0/24"}}),
            "tap.neverRecord: must",
        ),
        (
            json!({"tap": {"interface": "enp5s0", "neverRecord": "hunter2 (("}}),
            "tap.neverRecord: must",
        ),
        (silence("9s"), "tap.maxSilence: must"),
        (silence("8761h"), "tap.maxSilence: must"),
        (silence("hunter2"), "tap.maxSilence: must"),
        (networks(json!(["10.0.0.0/33"])), "tap.homeNetworks"),
        (networks(json!(["10.0.0.0/8", "10.0.0.0/8"])), "item [1]"),
        (networks(json!(["10.0.0.0/8", "::1", "hunter2"])), "item [2]"),
        (json!({"policy": {}}), "policy: needs the field tap"),
        (
            policy(json!({"maxCapturesPerRule": 0})),
            "policy.maxCapturesPerRule: must",
        ),
        (
            policy(json!({"maxCapturesPerSource": 101})),
            "policy.maxCapturesPerSource: must",
        ),
        (policy(json!({"severities": []})), "policy.severities: must"),
        (
            policy(json!({"severities": [2222]})),
            "policy.severities[0]: expected",
        ),
        (policy(json!({"duration": "61m"})), "policy.duration"),
        (
            policy(json!({"maxCapturesPerHour": 0})),
            "policy.maxCapturesPerHour",
        ),
        (json!({"retention": "31d"}), "retention: must"),
        (json!({"history": {"size": "63Mi"}}), "history.size"),
        (json!({"history": {"size": "1Gi\nA=hunter2"}}), "history.size"),
        (json!({"archive": {"size": "1Gi\nA=hunter2"}}), "archive.size"),
        (json!({"archive": {"keepFree": "100%"}}), "archive.keepFree"),
        (
            json!({"archive": {"flowHistoryDailyWrites": "0"}}),
            "archive.flowHistoryDailyWrites: must",
        ),
        (
            json!({"archive": {"flowHistoryDailyWrites": "200%"}}),
            "archive.flowHistoryDailyWrites: must",
        ),
        (json!({"archive": {"key": "hunter2A"}}), "archive.key"),
        (json!({"history": {"maxAgeHours": 0}}), "history.maxAgeHours"),
        (json!({"dataDisk": "hunter2"}), "dataDisk: must be the path"),
        (
            json!({"dataDisk": "/dev/a", "install": {"disk": "/dev/a"}}),
            "dataDisk: must be another",
        ),
        (json!({"install": {"disk": "/dev/../hunter2"}}), "install.disk"),
        (store("https://a:hunter2@s3.example", "a"), "store.s3.endpoint"),
        (store("https://s3.example", "hunter2\n"), "store: accessKeyId and"),
        (
            json!({"proxy": "http://a:hunter2@proxy.example:3128"}),
            "proxy: must",
        ),
        (
            json!({"rules": {"source": "hunter2"}}),
            "rules.source: expected one of",
        ),
        (json!({"rules": {"source": "url"}}), "rules.url: the source"),
        (
            json!({"rules": {"source": "url", "url": "http://hunter2.example"}}),
            "rules.url: must",
        ),
        (
            json!({"rules": {"source": "file", "publicKey": "hunter2"}}),
            "rules.publicKey",
        ),
        (
            json!({"update": {"url": "https://a.example/\nhunter2"}}),
            "update.url",
        ),
        (json!({"update": {"key": "hunter2"}}), "update.key"),
        (json!({"usb": "hunter2"}), "usb: expected"),
    ] {
        let found = problems(&embedded_file(&fields), Mode::Embedded);
        assert!(found.contains(words), "{fields}: {found}");
        assert!(!found.contains("hunter2") && !found.contains("2222"), "{found}");
    }
    let found = problems(
        &file(&json!({"retention": "7d", "history": {"size": "0"}})),
        Mode::Join,
    );
    assert!(
        found.starts_with("retention: only an embedded") && !found.contains('\n'),
        "{found}"
    );
}

#[test]
fn networks_of_the_embedded_cluster_are_refused_but_do_not_lock_the_owner_out() {
    let management = |address| json!({"management": {"interface": "a", "address": address}});
    for (fields, words) in [
        (
            management("10.42.0.5/24"),
            "management.address: lies in 10.42.0.0/16",
        ),
        (management("10.43.9.5/24"), "its Services"),
        (management("10.44.0.1/24"), "its node"),
        (management("2001:db8::5/64"), "over IPv4 only"),
        (
            json!({"management": {"interface": "a", "dns": ["10.43.0.53"]}}),
            "management.dns: lies in",
        ),
        (json!({"proxy": "http://10.42.7.1:3128"}), "proxy: lies in"),
    ] {
        let found = Configuration::check(&embedded_file(&fields), Some(Mode::Embedded)).err();
        assert!(found.unwrap_or_default().join("\n").contains(words), "{fields}");
        assert_eq!(embedded(&fields).name, "sensor-1");
    }
    assert!(embedded(&management("10.44.0.5/8")).conflicts().is_empty());
}

#[test]
fn check_refuses_what_could_not_be_reached_or_is_misread() {
    let management =
        |address, gateway| json!({"management": {"interface": "a", "address": address, "gateway": gateway}});
    for (fields, start) in [
        (
            management("192.0.2.0/24", "192.0.2.1"),
            "management.address: must be the address of a host",
        ),
        (
            management("192.0.2.5/24", "192.0.2.255"),
            "management.gateway: must be the address of a host",
        ),
        (
            management("127.0.0.5/8", "127.0.0.1"),
            "management.address: must be the address of a host",
        ),
        (
            json!({"publicName": "2001:db8::1"}),
            "publicName: must be a name, or an IPv4",
        ),
        (
            json!({"proxy": "http://[2001:db8::1]:3128"}),
            "proxy: must be a name, or an IPv4",
        ),
        (
            json!({"proxy": "http://127.0.0.1:3128"}),
            "proxy: must be a name, or an IPv4",
        ),
        (
            json!({"install": ["/dev/sda", true]}),
            "install: expected an object",
        ),
        (json!({"tap": [{"interface": "b"}]}), "tap: expected an object"),
        (json!({"policy": true}), "policy: expected an object"),
    ] {
        let problems = Configuration::check(&embedded_file(&fields), Some(Mode::Embedded))
            .err()
            .unwrap();
        assert!(problems[0].starts_with(start), "{problems:?}");
    }
    let two_hosts = embedded_file(&management("192.0.2.0/31", "192.0.2.1"));
    assert!(Configuration::check(&two_hosts, Some(Mode::Embedded)).is_ok());
}

#[test]
fn unusable_values_are_refused_but_do_not_lock_the_owner_out() {
    let own = json!({"interface": "a", "address": "192.0.2.5/24", "gateway": "192.0.2.1"});
    for (fields, start) in [
        (
            json!({"management": {"interface": "192.0.2.5"}}),
            "management.interface: is an IP",
        ),
        (
            json!({"management": {"interface": "a", "dns": ["127.0.0.53"]}}),
            "management.dns: names the sensor",
        ),
        (
            json!({"server": "https://127.0.0.1:6443"}),
            "server: names the sensor",
        ),
        (
            json!({"server": "https://192.0.2.5:6443", "management": own}),
            "server: names the sensor",
        ),
        (
            json!({"proxy": "http://localhost:3128"}),
            "proxy: must be a name that",
        ),
        (json!({"dataDisk": "/dev/nvme0n1p1"}), "dataDisk: is a partition"),
        (
            json!({"dataDisk": "/dev/disk/by-id/ata-1-part2"}),
            "dataDisk: is a partition",
        ),
        (
            json!({"install": {"disk": "/dev/sda1"}}),
            "install.disk: is a partition",
        ),
    ] {
        let found = Configuration::check(&file(&fields), Some(Mode::Join)).err();
        assert!(
            found.unwrap_or_default().join("\n").starts_with(start),
            "{fields}"
        );
        assert_eq!(joining(&fields).name, "sensor-1");
    }
    let tap = |filter: &str| embedded_file(&json!({"tap": {"interface": "enp5s0", "neverRecord": filter}}));
    assert!(Configuration::check(&tap("vlan 30\nor vlan 40\n"), Some(Mode::Embedded)).is_ok());
    let found = Configuration::check(&tap("src port 445"), Some(Mode::Embedded)).err();
    assert!(found.unwrap()[0].ends_with("write `port 445`"));
    assert!(Configuration::parse(&tap("src port 445"), Some(Mode::Embedded)).is_ok());
    for disk in [
        "/dev/sdp",
        "/dev/nvme0n1",
        "/dev/mmcblk0",
        "/dev/disk/by-id/ata-1",
    ] {
        assert!(Configuration::check(&file(&json!({"dataDisk": disk})), Some(Mode::Join)).is_ok());
    }
}

#[test]
fn rules_on_loopback_are_refused_by_name_and_by_address() {
    for host in ["localhost", "127.0.0.1"] {
        let bytes =
            embedded_file(&json!({"rules": {"source": "url", "url": format!("https://{host}/a.rules")}}));
        assert_eq!(Configuration::parse(&bytes, Some(Mode::Embedded)).err(), None);
        let found = Configuration::check(&bytes, Some(Mode::Embedded)).err();
        assert!(found.expect(host)[0].starts_with("rules.url: must be a name"));
    }
}

#[test]
fn update_key_is_refused_wherever_it_is_cut_off() {
    let exported = "mDMEazMudBYJKwYBBAHaRw8BAQdAueLW0b34qeEId8uTpE+aVBIWwz9G8aASCPaIlHo15OK0DVRyYXdsIHVwZGF0ZXOIkAQT\
        FggAOBYhBNXRc3nIEBs1x/uW13attA2FBMMGBQJrMy50AhsDBQsJCAcCBhUKCQgLAgQWAgMBAh4BAheAAAoJEHattA2FBMMG\
        jiQBAKrTpUMOGOuv2iyTxqY+emi+uPNsW5CD4yH3X+oxBOu8AP9aevP6zuxzEq3k9yIXcbMF7PnKJ4ynKcNFIqAwc80eDw==";
    let new_format = [
        &[0xc6, 40][..],
        &[0; 40],
        &[0xcd, 255, 0, 0, 0, 1, b'a', 0xc2, 192, 8],
        &[0; 200],
    ];
    for key in [STANDARD.decode(exported).unwrap(), new_format.concat()] {
        for length in 1..=key.len() {
            let file = file(&json!({"update": {"key": STANDARD.encode(&key[..length])}}));
            assert_eq!(
                Configuration::check(&file, Some(Mode::Join)).is_ok(),
                length == key.len(),
                "{length}"
            );
        }
    }
}

#[test]
fn mac_address_is_read_in_every_common_notation() {
    for text in ["3C-EC-EF-00-11-22", "3cec.ef00.1122", "3CECEF001122"] {
        let file = joining(&json!({"management": {"interface": text}}));
        assert_eq!(file.management.interface, "3c:ec:ef:00:11:22");
    }
}

#[test]
fn hand_edited_files_get_place_and_cause_without_their_text() {
    for (file, words) in [
        (
            include_str!("../../tests/data/comma.json.txt"),
            "line 4, column 110: remove the comma",
        ),
        (
            include_str!("../../tests/data/curly.json.txt"),
            "line 2, column 11: replace the curly",
        ),
        (
            include_str!("../../tests/data/backslash.json.txt"),
            "line 4, column 102: a backslash",
        ),
        (
            include_str!("../../tests/data/key-newline.json.txt"),
            "line 4, column 108: a line break",
        ),
    ] {
        let found = problems(file.as_bytes(), Mode::Embedded);
        assert!(found.contains(words), "{words}: {found}");
        assert!(
            !["AAAA", "CORP", "sensor-1"]
                .iter()
                .any(|value| found.contains(value)),
            "{found}"
        );
    }
}

#[test]
fn additional_interfaces_and_the_history_in_memory_are_checked() {
    let tap = |names: &[&str]| json!({"tap": {"interface": "a", "additionalInterfaces": names}});
    for (fields, words) in [
        (tap(&["a"]), "must name each NIC once"),
        (tap(&["b", "b"]), "must name each NIC once"),
        (tap(&["b c"]), "at most 7 names"),
        (tap(&["b", "c", "d", "e", "f", "g", "h", "i"]), "at most 7 names"),
        (tap(&["enp1s0"]), "contains the management interface"),
        (
            json!({"memoryHistory": {"size": "5Gi"}}),
            "memoryHistory.size: must be",
        ),
        (
            json!({"memoryHistory": {"seconds": 0}}),
            "memoryHistory.seconds: must be",
        ),
        (json!({"memoryHistory": []}), "memoryHistory: expected an object"),
        (json!({"captured": []}), "captured: expected an object"),
        (
            json!({"captured": {"busyPollMicroseconds": 1001}}),
            "captured.busyPollMicroseconds: must be",
        ),
        (
            json!({"captured": {"reservedMillicores": 0}}),
            "captured.reservedMillicores: must be",
        ),
    ] {
        let found = problems(&embedded_file(&fields), Mode::Embedded);
        assert!(found.contains(words), "{fields}: {found}");
    }
}

#[test]
fn limits_of_the_search_engine_are_checked() {
    for (search, words) in [
        (json!({"retentionDays": 0}), "search.retentionDays: must be"),
        (json!({"size": "0"}), "search.size: must be"),
        (json!({"size": "10%"}), "search.size: must be"),
        (json!([]), "search: expected an object"),
    ] {
        let found = problems(&embedded_file(&json!({"search": search})), Mode::Embedded);
        assert!(found.contains(words), "{search}: {found}");
    }
    let found = problems(&file(&json!({"search": {}})), Mode::Join);
    assert!(found.starts_with("search: only an embedded"), "{found}");
}

fn refusal(bytes: &[u8], mode: Mode) -> String {
    let problems = Configuration::check(bytes, Some(mode)).err();
    problems.unwrap_or_default().join("\n")
}

#[test]
fn repeated_port_list_is_reported_and_the_first_stays_open() {
    let text = String::from_utf8(file(&json!({"firewall": {"tcpPorts": [1], "udpPorts": [2]}}))).unwrap();
    let bytes = text.replace("udp", "tcp").into_bytes();
    assert!(refusal(&bytes, Mode::Join).contains("firewall: duplicate field `tcpPorts`"));
    let ports = Configuration::parse(&bytes, Some(Mode::Join)).unwrap().firewall;
    assert_eq!(Vec::from_iter(ports.ranges.iter().map(|range| range.first)), [1]);
}

#[test]
fn other_mistakes_do_not_hide_wrong_ports() {
    for queues in [json!(0), json!("many")] {
        let fields = json!({"firewall": {"tcpPorts": [0]}, "captured": {"queues": queues}});
        let found = refusal(&file(&fields), Mode::Join);
        assert!(
            found.contains("captured.queues") && found.contains("tcpPorts[0]"),
            "{found}"
        );
    }
}

#[test]
fn sizes_for_an_absent_zeek_fail_the_check_but_still_boot() {
    let with = |zeek| {
        embedded_file(&json!({"tap": {"interface": "a", "zeek": zeek}, "sizing": {"zeek": {"cpus": 4}}}))
    };
    assert!(refusal(&with(false), Mode::Embedded).starts_with("sizing.zeek: needs tap.zeek"));
    assert_eq!(problems(&with(false), Mode::Embedded), "");
    assert_eq!(refusal(&with(true), Mode::Embedded), "");
}

#[test]
fn only_an_embedded_sensor_is_asked_for_a_tap() {
    for fields in [json!({"sizing": {}}), json!({"policy": {}})] {
        assert!(problems(&embedded_file(&fields), Mode::Embedded).contains("needs the field tap"));
        let found = problems(&file(&fields), Mode::Join);
        assert!(found.ends_with("set it in the cluster"), "{found}");
    }
}

#[test]
fn wrong_types_and_amounts_get_advice() {
    for (fields, words) in [
        (json!({"captured": {"queues": "automatic"}}), "a whole number"),
        (
            json!({"sizing": {"zeek": {"cpus": "4"}}}),
            "without quotation marks",
        ),
        (json!({"sizing": {"zeek": {"cpus": 1.5}}}), "a whole number"),
        (json!({"update": {"rebootTurn": "3"}}), "a whole number"),
        (json!({"update": {"rebootTurn": 300}}), "must be 1 to 6"),
        (
            json!({"tap": {"cutEncrypted": "true"}}),
            "true or false, without quotation marks",
        ),
        (json!({"firewall": {"tcpPorts": vec![1; 65]}}), "into ranges"),
    ] {
        let found = refusal(&embedded_file(&fields), Mode::Embedded);
        assert!(found.contains(words), "{fields}: {found}");
    }
}
