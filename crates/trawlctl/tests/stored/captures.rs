//! Captures with their manifests and annexes.

use std::fs::{self, File};
use std::path::PathBuf;

use serde_json::{Value, json};
use trawl_artifact::alert_match::AlertMatch;
use trawl_artifact::annex::Annex;
use trawl_artifact::keys::{annex_key, capture_key, manifest_key};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::verdict::{Finding, Verdict};
use trawl_fixtures::capture::PUBLIC_KEY;
use trawl_fixtures::stored::{self, assert_whole};
use trawl_pcapng::PacketReader;

use crate::{VERSIONS, run, trawlctl};

const NAMESPACE: &str = "trawl-system";
const UID: &str = "22222222-2222-4222-8222-222222222222";
/// An export with a context, one without the opening of its connection, and one with only the packet that its alert logged.
const EXPORTS: [&str; 3] = [
    "standalone/alert-fc15c8050bf20d7304b8dbb2988c19f4-context.pcapng",
    "exports/alert-459112de0cd80ac272b2e2310f37f180.pcapng",
    "exports/alert-3c8b968e9b6a76386b4efee4045c09d0.pcapng",
];

/// Where today's keys say that an object is.
fn object(version: &str, key: fn(&str, &str) -> String) -> PathBuf {
    stored::path(version).join("store").join(key(NAMESPACE, UID))
}

fn verify_command() -> String {
    format!("capture verify capture.pcapng --manifest manifest.json --manifest-key {PUBLIC_KEY}")
}

#[test]
fn captures_verify_and_have_every_packet() {
    // The cut-off of the history has taken frames 18 and 19 of the second.
    let frames: [Vec<u32>; VERSIONS.len()] = [
        (0..10).collect(),
        (0..18).chain(20..25).collect(),
        (0..10).collect(),
        (0..20).collect(),
    ];
    for (version, numbers) in VERSIONS.into_iter().zip(frames) {
        let file = object(version, capture_key);
        let report = &trawlctl(file.parent().unwrap(), &verify_command())[0];
        let expected = json!({"verified": true, "signatureChecked": true, "packetCount": numbers.len()});
        assert_whole(report, &expected);

        let mut reader = PacketReader::open(File::open(file).unwrap()).unwrap();
        let packets = std::iter::from_fn(|| reader.next_packet().unwrap()).map(|packet| packet.data);
        assert_eq!(
            Vec::from_iter(packets),
            Vec::from_iter(numbers.into_iter().map(stored::frame))
        );
    }
}

#[test]
fn every_field_of_a_manifest_is_read() {
    for version in VERSIONS {
        let bytes = fs::read(object(version, manifest_key)).unwrap();
        let manifest = Manifest::from_json(&bytes).unwrap();
        assert_whole(&json!(manifest), &serde_json::from_slice(&bytes).unwrap());
        assert_eq!(manifest.to_json().unwrap(), bytes);
        assert!(manifest.belongs_to(NAMESPACE, UID));
    }
}

#[test]
fn flow_from_the_archive_verifies_and_keeps_its_manifest() {
    let (directory, file) = (
        "d7bf8c57/standalone",
        "alert-e59a83f072d492eb5117378974746bbb.pcapng",
    );
    let command =
        format!("capture verify {file} --manifest {file}.manifest.json --manifest-key {PUBLIC_KEY}");
    let expected = json!({"verified": true, "signatureChecked": true, "packetCount": 10});
    let report = &trawlctl(&stored::path(directory), &command)[0];
    assert_whole(report, &expected);
    assert!(
        report["warnings"][0]
            .as_str()
            .unwrap()
            .contains("the flow had not ended"),
        "{report}"
    );
    let name = format!("{directory}/{file}.manifest.json");
    let manifest = Manifest::from_json(stored::text(&name).as_bytes()).unwrap();
    assert!(manifest.archive.is_some());
    assert_whole(&json!(manifest), &stored::document(&name));
}

#[test]
fn contexts_omissions_and_excluded_traffic_verify_and_keep_their_manifests() {
    let own = EXPORTS.map(|file| (file, format!("0.4.0/{file}.manifest.json")));
    let variants = [
        ("0.4.0", "idle"),
        ("0.4.0", "unclosed"),
        ("0.5.0", "past"),
        ("0.5.0", "context"),
    ]
    .map(|(version, name)| (EXPORTS[0], format!("{version}/manifest-{name}.json")));
    for (file, name) in own.into_iter().chain(variants) {
        let command = format!("capture verify 0.4.0/{file} --manifest {name} --manifest-key {PUBLIC_KEY}");
        let report = &trawlctl(&stored::path(""), &command)[0];
        assert_whole(report, &json!({"verified": true, "signatureChecked": true}));
        let text = stored::text(&name);
        let manifest = Manifest::from_json(text.as_bytes()).unwrap();
        assert_whole(&json!(manifest), &stored::documents(&text)[0]);
    }
}

#[test]
fn exports_keep_what_their_alerts_matched() {
    for file in EXPORTS {
        let mut verifier = trawl_artifact::Verifier::new();
        verifier.push(&fs::read(stored::path("0.4.0").join(file)).unwrap());
        let comments = verifier.measure().salvageable.comments;
        let written = comments.iter().find_map(|text| text.strip_prefix("trawl match "));
        assert_whole(
            &json!(AlertMatch::of_file(&comments)),
            &stored::documents(written.unwrap())[0],
        );
    }
}

#[test]
fn handover_verifies_and_has_every_part() {
    let expected = json!({
        "verified": true, "packetCount": 12,
        "signedParts": ["capture.pcapng.manifest.json", "capture.pcapng"],
        "unsignedParts": [
            "README.txt", "report.html", "timeline.txt", "records.jsonl", "alerts.rules", "public-key.txt",
            "capture.pcapng.annex.json",
        ],
    });
    let command = format!("capture verify handover.tar --manifest-key {PUBLIC_KEY}");
    assert_whole(&trawlctl(&stored::path("0.4.0"), &command)[0], &expected);
}

/// The key that signed the files of `d096a22f`.
fn key_of_cluster() -> String {
    stored::text("d096a22f/public-key").trim().into()
}

#[test]
fn handover_of_a_cluster_verifies_with_its_context() {
    let command = format!("capture verify handover.tar --manifest-key {}", key_of_cluster());
    let report = &trawlctl(&stored::path("d096a22f"), &command)[0];
    let signed = ["capture.pcapng.manifest.json", "capture.pcapng"];
    assert_whole(
        report,
        &json!({"verified": true, "packetCount": 98, "signedParts": signed}),
    );
    assert_eq!(report["unsignedParts"].as_array().unwrap().len(), 7);
    let warnings = report["warnings"].to_string();
    assert!(
        warnings.contains("the context lacks flows of 192.0.2.11 for 549.0 s"),
        "{warnings}"
    );
}

#[test]
fn handover_of_several_captures_verifies_and_states_its_exclusion() {
    let command = "capture verify handover.tar --manifest-key public-key";
    let report = &trawlctl(&stored::path("handover-v2"), command)[0];
    let packets = (0..3).map(|number| &report["captures"][number]["packetCount"]);
    assert_eq!(
        (&report["verified"], json!(Vec::from_iter(packets))),
        (&json!(true), json!([21, 21, 1]))
    );
    assert_eq!(
        report["notes"][1],
        "capture-2.pcapng: on request, the context leaves out the flows that match \"port 44444\": 1 packet"
    );
}

#[test]
fn capture_of_a_policy_keeps_its_manifest_annex_and_verdict() {
    let uid = "f28394d1-d182-4aea-b832-769118400751";
    let path = |key: fn(&str, &str) -> String| stored::path("d096a22f/store").join(key(NAMESPACE, uid));
    let command = verify_command().replace(PUBLIC_KEY, &key_of_cluster());
    let report = &trawlctl(path(capture_key).parent().unwrap(), &command)[0];
    assert_whole(report, &json!({"verified": true, "signatureChecked": true}));

    let [capture, manifest_json, annex_json] =
        [capture_key, manifest_key, annex_key].map(|key| fs::read(path(key)).unwrap());
    let manifest = Manifest::from_json(&manifest_json).unwrap();
    assert_eq!(manifest.to_json().unwrap(), manifest_json);
    let annex = Annex::from_json(&annex_json, &manifest.sha256).unwrap();
    assert_whole(&json!(annex), &serde_json::from_slice(&annex_json).unwrap());
    let mut verifier = trawl_artifact::Verifier::new();
    verifier.push(&capture);
    let verdict = Verdict::of_file(
        &verifier.measure().salvageable.comments,
        manifest.packet_count,
        None,
    );
    assert_eq!(verdict.unwrap().finding, Finding::TriggerPacketFound);
}

#[test]
fn changed_manifests_do_not_verify() {
    for version in VERSIONS {
        let directory = tempfile::tempdir().unwrap();
        fs::copy(
            object(version, capture_key),
            directory.path().join("capture.pcapng"),
        )
        .unwrap();
        let text = fs::read_to_string(object(version, manifest_key)).unwrap();
        for changed in [
            text.replace("sensor-1", "sensor-2"),
            text.replacen('{', "{\"later\": 1,", 1),
        ] {
            fs::write(directory.path().join("manifest.json"), changed).unwrap();
            let output = run(directory.path(), &verify_command());
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert!(
                !output.status.success() && stderr.contains("changed after it was signed"),
                "{stderr}"
            );
        }
    }
}

#[test]
fn capture_of_an_event_has_its_verdict() {
    let mut verifier = trawl_artifact::Verifier::new();
    verifier.push(&fs::read(object("801334b0", capture_key)).unwrap());
    let verdict = Verdict::of_file(&verifier.measure().salvageable.comments, 10, None);
    assert_eq!(verdict.unwrap().finding, Finding::TriggerPacketFound);
}

#[test]
fn every_verdict_keeps_its_reason_message_and_meaning() {
    let mut meanings = Vec::new();
    for comment in stored::text("801334b0/verdicts.txt").lines() {
        let verdict = Verdict::of_file(&[comment.into()], 10, None).unwrap();
        assert_eq!(verdict.message, "a stored message: with a colon");
        assert_eq!(comment.split([' ', ':']).nth(2), Some(verdict.finding.as_str()));
        assert_eq!(verdict.to_comment().len(), comment.len());
        meanings.push(verdict.finding.is_captured());
    }
    assert_eq!(meanings[..3], [Some(true), Some(true), None]);
    assert_eq!(meanings[3..], [Some(false); 8]);
}

#[test]
fn every_field_of_an_annex_is_read() {
    let manifest = Manifest::from_json(&fs::read(object("b9d0b08", manifest_key)).unwrap()).unwrap();
    for (file, meaning) in [
        (object("b9d0b08", annex_key), "oversubscribed: 12 % of the frames"),
        (stored::path("b9d0b08/annex-complete.json"), "counted no loss"),
        (
            stored::path("b9d0b08/annex-not-measured.json"),
            "not measured: the counters",
        ),
    ] {
        let bytes = fs::read(file).unwrap();
        let annex = Annex::from_json(&bytes, &manifest.sha256).unwrap();
        assert_whole(&json!(annex), &serde_json::from_slice::<Value>(&bytes).unwrap());
        assert!(annex.mirror_loss.to_string().contains(meaning), "{annex:?}");
    }
}
