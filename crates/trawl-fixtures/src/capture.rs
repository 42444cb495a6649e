//! Capture files, and the signed manifests that a runner leaves beside them.

pub mod link_types;

use trawl_artifact::manifest::{
    Bounds, LossBalance, MANIFEST_SCHEMA, Manifest, ObjectIdentity, StoredText, Versions,
};
use trawl_artifact::outcome::{Outcome, StopReason};
use trawl_artifact::signature::SigningKey;
use trawl_artifact::verify::{Verifier, timestamp};

/// Signs the manifests of tests and nothing else (`openssl genpkey -algorithm ed25519`).
pub const PRIVATE_KEY: &str = "-----BEGIN PRIVATE KEY-----
MC4CAQAwBQYDK2VwBCIEIP13aGx74e+Xcoz+MFFKrWpXr9vc7euBtMYCZMlVteh0
-----END PRIVATE KEY-----
";
/// The public half of [`PRIVATE_KEY`].
pub const PUBLIC_KEY: &str = "UyhsTJ6AQz9yPYBIDBsMxadfwAGL6TNALoUIX13i+28=";

/// Time of the first packet, in nanoseconds since the epoch.
pub const FIRST_PACKET_NS: u64 = 1_700_000_000_000_000_000;

/// A pcapng file of `packets` Ethernet frames of 60 bytes, one every microsecond.
pub fn pcapng(packets: u32) -> Vec<u8> {
    let mut file = Vec::new();
    let mut section = 0x1A2B_3C4D_u32.to_le_bytes().to_vec();
    section.extend([1, 0, 0, 0]);
    section.extend(u64::MAX.to_le_bytes());
    push_block(&mut file, 0x0A0D_0D0A, &section);
    // LINKTYPE_ETHERNET, no snaplen, if_tsresol 9.
    push_block(
        &mut file,
        1,
        &[1, 0, 0, 0, 0, 0, 0, 0, 9, 0, 1, 0, 9, 0, 0, 0, 0, 0, 0, 0],
    );
    for number in 0..packets {
        push_block(&mut file, 6, &enhanced_packet(number));
    }
    file
}

fn enhanced_packet(number: u32) -> Vec<u8> {
    let stamp = FIRST_PACKET_NS + u64::from(number) * 1000;
    let mut frame = [0_u8; 60];
    frame[12..14].copy_from_slice(&[0x08, 0x00]);
    frame[20..24].copy_from_slice(&number.to_be_bytes());
    let length = frame.len() as u32;
    let head = [0, (stamp >> 32) as u32, stamp as u32, length, length];
    let mut body: Vec<u8> = head.iter().flat_map(|word| word.to_le_bytes()).collect();
    body.extend(frame);
    body
}

fn push_block(file: &mut Vec<u8>, kind: u32, body: &[u8]) {
    let length = (12 + body.len() as u32).to_le_bytes();
    file.extend([&kind.to_le_bytes()[..], &length, body, &length].concat());
}

/// The manifest that a runner writes for `file`, which it captured for the CaptureJob of this name.
pub fn manifest(namespace: &str, name: &str, uid: &str, file: &[u8]) -> Manifest {
    let mut verifier = Verifier::new();
    verifier.push(file);
    let measured = verifier.measure();
    let packets = measured.salvageable;
    let first_packet = packets.first_packet_ns.and_then(timestamp);
    let last_packet = packets.last_packet_ns.and_then(timestamp);
    let started_at = first_packet
        .or_else(|| timestamp(FIRST_PACKET_NS))
        .unwrap_or_default();
    let identity = |name: &str, uid: &str| ObjectIdentity {
        namespace: namespace.into(),
        name: name.into(),
        uid: uid.into(),
    };
    Manifest {
        schema: MANIFEST_SCHEMA.into(),
        job: identity(name, uid),
        tap: identity("north-south", "tap-uid"),
        node: "sensor-1".into(),
        interface: "enp5s0".into(),
        mode: "zero-copy".into(),
        filter: Some("host 10.0.0.50".into()),
        expansion: None,
        snaplen: 0,
        bounds: Bounds {
            duration_ms: 60_000,
            max_size_bytes: 64 << 20,
            pre_trigger_ms: 0,
            lead_ms: 0,
            other_flows_pre_trigger_ms: None,
        },
        requested_from: started_at,
        covered_from: started_at,
        started_at,
        ended_at: last_packet.unwrap_or(started_at),
        outcome: Outcome::Succeeded,
        stop_reason: StopReason::Duration,
        packet_count: packets.packets,
        size_bytes: measured.size_bytes,
        sha256: measured.sha256,
        truncated: false,
        truncated_packets: packets.truncated_packets,
        first_packet,
        last_packet,
        loss_balance: Some(LossBalance {
            seen: packets.packets + 100,
            matched: packets.packets,
            filtered: 100,
            written: packets.packets,
            duplicates: None,
            lost_writer: 0,
            lost_history: 0,
            lost_ring: Some(0),
            lost_nic: None,
        }),
        disk: None,
        clock_source: "kernel-realtime".into(),
        versions: Versions {
            runner: "0.1.0".into(),
            captured: "0.1.0".into(),
        },
        signature: None,
        stored: StoredText::default(),
        archive: None,
        omissions: Vec::new(),
    }
}

/// The manifest with a signature that [`PUBLIC_KEY`] verifies.
pub fn sign(mut manifest: Manifest) -> Manifest {
    let key = SigningKey::from_pem(PRIVATE_KEY).expect("the key of the tests");
    key.sign(&mut manifest).expect("a manifest that can be signed");
    manifest
}

/// The signed manifest as it is stored.
pub fn signed_json(manifest: Manifest) -> Vec<u8> {
    sign(manifest).to_json().expect("a manifest is JSON")
}
