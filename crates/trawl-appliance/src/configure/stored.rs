//! What a flashed sensor keeps through an update still works. The files are in `trawl-fixtures/stored`.

use trawl_fixtures::stored;

use super::*;

fn parse(name: &str, mode: Mode) -> Configuration {
    Configuration::parse(stored::text(name).as_bytes(), Some(mode)).unwrap()
}

#[test]
fn file_of_a_joining_sensor_has_the_same_effect() {
    let configuration = parse("b9d0b08/trawl-join.json", Mode::Join);
    assert_eq!(
        network(&configuration.management),
        "[Match]\nName=enp1s0\n[Network]\nDHCP=yes\n[DHCPv4]\nClientIdentifier=mac\nUseHostname=no\n"
    );
    assert_eq!(
        k3s(&configuration, &configuration.name, Some(Mode::Join)),
        r#"{"node-name":"sensor-1","server":"https://k3s.example:6443","token":"test00.0000000000000000"}"#
    );
}

#[test]
fn file_of_an_embedded_sensor_has_the_same_effect() {
    let configuration = parse("b9d0b08/trawl-embedded.json", Mode::Embedded);
    assert_eq!(
        network(&configuration.management),
        "[Match]\nPermanentMACAddress=02:00:00:00:00:ab\n[Network]\nDNS=192.0.2.2\nNTP=time.example\nAddress=192.0.2.5/24\nGateway=192.0.2.1\n"
    );
    assert_eq!(
        k3s(&configuration, &configuration.name, Some(Mode::Embedded)),
        r#"{"node-name":"sensor-1","tls-san":["sensor-1.example"]}"#
    );
    assert_eq!(
        configuration.ssh_keys,
        ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA test"]
    );
}

/// An update does not partition the disk again, so it must find the partitions by the same labels and types, and fit.
#[test]
fn image_keeps_the_labels_types_and_sizes_of_its_partitions() {
    let today = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../images/disk.nix")).unwrap();
    let mut lines = today.lines().map(str::trim);
    for line in stored::text("b9d0b08/partitions.txt").lines() {
        assert!(
            lines.any(|found| found == line),
            "images/disk.nix has lost or moved `{line}`"
        );
    }
}
