//! The hellos of TLS 1.3 inside QUIC, and records of application data (RFC 8446).

use super::Random;

const APPLICATION_DATA: u8 = 23;
pub(super) const RECORD_HEADER_BYTES: usize = 5;
/// Browsers pad their ClientHello to this size.
const CLIENT_HELLO_BYTES: usize = 512;
const LEGACY_VERSION: &[u8] = &[3, 3];
const AES_128_GCM: &[u8] = &[0x13, 1];
const X25519: &[u8] = &[0, 29];

#[derive(Clone, Copy)]
enum Extension {
    ServerName = 0,
    SupportedGroups = 10,
    SignatureAlgorithms = 13,
    Alpn = 16,
    Padding = 21,
    SupportedVersions = 43,
    KeyShare = 51,
}

impl Extension {
    fn with(self, body: &[u8]) -> Vec<u8> {
        with_length(&[0, self as u8], body)
    }
}

pub(super) fn application_data(body: &[u8]) -> Vec<u8> {
    with_length(&[APPLICATION_DATA, 3, 3], body)
}

/// The ClientHello and the ServerHello, without their records.
pub(super) fn hellos(name: &str, random: &mut Random) -> [Vec<u8>; 2] {
    let list = |items: &[u8]| with_length(&[], items);
    let mut start = || [LEGACY_VERSION, &random.bytes(32), &[0]].concat();
    // Each ends with its cipher suites and its methods of compression.
    let client = [&start()[..], &list(AES_128_GCM), &[1, 0]].concat();
    let server = [&start(), AES_128_GCM, &[0]].concat();
    let mut key = || with_length(X25519, &random.bytes(32));
    let mut offered = [
        Extension::ServerName.with(&list(&with_length(&[0], name.as_bytes()))),
        Extension::SupportedGroups.with(&list(X25519)),
        Extension::SignatureAlgorithms.with(&list(&[4, 3, 8, 4])),
        Extension::Alpn.with(&list(b"\x02h3")),
        Extension::SupportedVersions.with(&[2, 3, 4]),
        Extension::KeyShare.with(&list(&key())),
    ]
    .concat();
    // The headers of the message, of the extensions and of the padding take ten bytes.
    let padding = vec![0; CLIENT_HELLO_BYTES - 10 - client.len() - offered.len()];
    offered.extend(Extension::Padding.with(&padding));
    let chosen = [
        Extension::SupportedVersions.with(&[3, 4]),
        Extension::KeyShare.with(&key()),
    ]
    .concat();
    [
        with_length(&[1, 0], &with_length(&client, &offered)),
        with_length(&[2, 0], &with_length(&server, &chosen)),
    ]
}

/// Joins both parts with the length of the second, in two bytes.
fn with_length(head: &[u8], body: &[u8]) -> Vec<u8> {
    [head, &(body.len() as u16).to_be_bytes(), body].concat()
}
