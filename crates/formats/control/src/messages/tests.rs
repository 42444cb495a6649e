use super::*;

#[test]
fn overflowing_balance_does_not_add_up_or_panic() {
    let wrong = LossBalance {
        seen: 0,
        matched: u64::MAX,
        filtered: 1,
        written: u64::MAX,
        lost_writer: 1,
        ..LossBalance::default()
    };
    assert!(!wrong.adds_up());
    assert!(LossBalance::default().adds_up());
}

#[test]
fn balance_text_names_every_loss_and_what_was_not_measured() {
    let mut balance = LossBalance {
        seen: 12,
        matched: 7,
        filtered: 3,
        written: 6,
        duplicates: None,
        lost_writer: 1,
        lost_history: 2,
        lost_ring: Some(0),
        lost_nic: None,
    };
    assert_eq!(
        balance.to_string(),
        "seen 12 = matched 7 + filtered 3 + lost in history 2; matched 7 = written 6 + lost by the writer 1; \
         before that lost in the ring: 0, in the NIC: not measured"
    );
    balance.duplicates = Some(0);
    let text = balance.to_string();
    assert!(
        text.contains("matched 7 = written 6 + duplicates 0 + lost by the writer 1"),
        "{text}"
    );
}

/// A request of the first release of the runner.
const OLD_REQUEST: &str = r#"{"version":1,"body":{"type":"Capture","value":{
    "tap":{"namespace":"trawl-system","name":"north","uid":"6f1c"},"filter":"udp port 53","durationMs":300,
    "maxSizeBytes":1048576,"snaplen":0,"preTriggerMs":0,"comments":["trawl node node-1"]}}}"#;
/// Replies of the first release of captured.
const OLD_STATUS: &str = r#"{"type":"Status","value":{"daemonVersion":"0.1.0","startedAtNs":1800000000000000000,
    "attachments":[]}}"#;
const OLD_ENDED: &str = r#"{"type":"Ended","value":{"stopReason":"Duration","startedAtNs":1,"endedAtNs":2,"packets":1,
    "bytes":2,"sha256":"9f86","firstPacketNs":null,"lastPacketNs":null,"truncatedPackets":0,"balance":{"seen":0,
    "matched":0,"filtered":0,"written":0,"lostWriter":0,"lostHistory":0,"lostRing":null,"lostNic":null},
    "clockSource":"kernel-realtime","message":null}}"#;

fn json(text: &str) -> serde_json::Value {
    serde_json::from_str(text).unwrap()
}

#[test]
fn reservations_keep_their_released_names_on_the_wire() {
    let capture = &json(OLD_REQUEST)["body"]["value"];
    let sent = serde_json::json!({"type": "Hold", "value": {"capture": capture, "lifetimeMs": 1000}});
    let request: RequestBody = serde_json::from_value(sent).unwrap();
    assert!(matches!(request, RequestBody::Reserve(_)), "{request:?}");
    assert_eq!(serde_json::to_value(request).unwrap()["type"], "Hold");
    assert_eq!(
        serde_json::to_value(Reply::Reserved).unwrap(),
        json(r#"{"type":"Held"}"#)
    );
}

#[test]
fn request_without_checksum_field_gets_the_reply_of_the_first_release() {
    let request: Request = serde_json::from_str(OLD_REQUEST).unwrap();
    let RequestBody::Capture(capture) = request.body else {
        panic!("{request:?}")
    };
    assert_eq!(capture.checksum, ChecksumAlgorithm::Sha256);
    let Reply::Ended(ended) = serde_json::from_str(OLD_ENDED).unwrap() else {
        panic!("not the end")
    };
    assert_eq!(ended.checksum, Checksum::Sha256("9f86".into()));
    assert_eq!(
        serde_json::to_value(Reply::Ended(ended)).unwrap(),
        json(OLD_ENDED)
    );
}

#[test]
fn daemon_without_features_is_sent_the_request_of_the_first_release() {
    let Reply::Status(status) = serde_json::from_str(OLD_STATUS).unwrap() else {
        panic!("not a status")
    };
    let mut request: Request = serde_json::from_str(OLD_REQUEST).unwrap();
    if let RequestBody::Capture(capture) = &mut request.body {
        capture.drop_duplicates = true;
        *capture = status.adapt(capture.clone());
    }
    assert_eq!(serde_json::to_value(request).unwrap(), json(OLD_REQUEST));
}

#[test]
fn daemon_with_later_features_is_understood() {
    let status = r#"{"daemonVersion":"2","startedAtNs":1,"attachments":[],"features":["laterFeature","crc32","dropDuplicates"]}"#;
    let status: DaemonStatus = serde_json::from_str(status).unwrap();
    assert_eq!(
        status.features,
        [Feature::Unknown, Feature::Crc32, Feature::DropDuplicates]
    );
    let request: Request = serde_json::from_str(OLD_REQUEST).unwrap();
    let RequestBody::Capture(mut capture) = request.body else {
        panic!("not a capture")
    };
    capture.drop_duplicates = true;
    let capture = status.adapt(capture);
    assert!(capture.drop_duplicates && capture.checksum == ChecksumAlgorithm::Crc32);
}

fn attach() -> Attach {
    let tap = serde_json::json!({"namespace": "n", "name": "t", "uid": "u"});
    let source =
        serde_json::json!({"type": "MirrorInterface", "value": {"interface": "a", "promiscuous": true}});
    serde_json::from_value(serde_json::json!({"tap": tap, "source": source})).unwrap()
}

#[test]
fn older_daemon_is_never_asked_for_a_part_of_a_tap() {
    let older = DaemonStatus::default();
    let both = Attach {
        additional_interfaces: vec!["b".into()],
        ..attach()
    };
    let refusal = older.adapt_attach(both).unwrap_err();
    assert!(
        refusal.message.contains("cannot merge several interfaces"),
        "{refusal:?}"
    );
    assert!(
        older
            .adapt_attach(Attach {
                history_ms: Some(5000),
                ..attach()
            })
            .is_err()
    );
    let adapted = older.adapt_attach(Attach {
        history_from_memory: true,
        ..attach()
    });
    let sent = serde_json::to_value(adapted.unwrap()).unwrap();
    assert_eq!(sent.as_object().unwrap().len(), 2, "{sent}");
}

#[test]
fn reach_is_unknown_while_memory_or_disk_have_room() {
    let reach = |is_full: bool, disk_bytes: Option<u64>| {
        let disk = disk_bytes.map(|bytes| DiskHistoryStatus {
            bytes,
            budget_bytes: 100,
            is_recording: true,
            recorded: Some(Period {
                from_ns: 2,
                until_ns: 9,
            }),
            ..DiskHistoryStatus::default()
        });
        let status = serde_json::json!({
            "tap": attach().tap, "source": attach().source, "ifindex": 3, "mode": "copy", "modeProved": true,
            "modeRefusals": [], "linkUp": true, "attachedAtNs": 1, "activeCaptures": 0, "diskHistory": disk,
            "counters": Counters::default(),
            "history": {"packets": 7, "budgetBytes": 64, "completeFromNs": 7, "isFull": is_full},
        });
        serde_json::from_value::<AttachmentStatus>(status)
            .unwrap()
            .history_reach_ns(10)
    };
    assert_eq!([reach(false, None), reach(true, None)], [None, Some(3)]);
    assert_eq!([reach(true, Some(10)), reach(true, Some(95))], [None, Some(8)]);
}

#[test]
fn older_daemon_gets_only_the_selection_that_it_knows() {
    let sent = |features: &[Feature]| {
        let wanted = FeedSelection {
            filter: None,
            cut_off_bytes: Some(4096),
            cut_encrypted: true,
        };
        serde_json::to_string(&wanted.supported_by(features)).unwrap()
    };
    assert_eq!(sent(&[]), "{}");
    assert_eq!(sent(&[Feature::SharedFeed]), r#"{"cutOffBytes":4096}"#);
    assert_eq!(
        sent(&[Feature::SharedFeed, Feature::CutEncrypted]),
        r#"{"cutOffBytes":4096,"cutEncrypted":true}"#
    );
}

#[test]
fn disk_part_names_encrypted_bulk_apart_from_losses() {
    let text = |encrypted| {
        DiskPart {
            encrypted,
            ..DiskPart::default()
        }
        .to_string()
    };
    assert_eq!(text(None), "from disk: 0 packets, 0 lost");
    assert_eq!(text(Some(7)), "from disk: 0 packets, 0 lost, 7 cut as encrypted");
}
