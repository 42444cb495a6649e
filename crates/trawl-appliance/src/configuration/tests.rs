use serde_json::{Value, json};

use super::*;

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

/// A valid file for a sensor that joins, with these other fields; `null` leaves one out.
fn file(fields: &Value) -> Vec<u8> {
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
            "token: is that of the server",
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
    let join = include_str!("../../../../images/examples/join.json");
    assert!(problems(join.as_bytes(), Mode::Join).starts_with("token: is not"));
    let filled = join
        .replace("the output of k3s token create", "a")
        .replace("ssh-ed25519 AAAA...", KEY);
    assert!(Configuration::parse(filled.as_bytes(), Some(Mode::Join)).is_ok());

    let embedded = include_str!("../../../../images/examples/embedded.json");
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
