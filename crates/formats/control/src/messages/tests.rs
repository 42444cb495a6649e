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

const CAPTURE: &str = r#"{"tap":{"namespace":"trawl-system","name":"north","uid":"6f1c"},"filter":"udp port 53",
    "durationMs":300,"maxSizeBytes":1048576,"snaplen":0,"preTriggerMs":0,"comments":["trawl node node-1"]}"#;

fn json(text: &str) -> serde_json::Value {
    serde_json::from_str(text).unwrap()
}

#[test]
fn reservations_keep_their_released_names_on_the_wire() {
    let capture = json(CAPTURE);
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
fn status_lists_every_feature_that_released_clients_ask_for() {
    let released = concat!(
        r#"{"daemonVersion":"","startedAtNs":0,"attachments":[],"features":["crc32","dropDuplicates","hold","#,
        r#""longPreTrigger","sharedFeed","sampleAddresses","additionalInterfaces","historySizing","eventFlow","#,
        r#""priority","flowHistory","cutEncrypted","archive","maxSilence","flowHints","flowsOnDisk","neverRecord","#,
        r#""archiveSearch","shareDisk"]}"#
    );
    let status = DaemonStatus::default();
    assert_eq!(serde_json::to_string(&status).unwrap(), released);
    assert_eq!(serde_json::from_str::<DaemonStatus>(released).unwrap(), status);
}

fn attach() -> Attach {
    let tap = serde_json::json!({"namespace": "n", "name": "t", "uid": "u"});
    let source =
        serde_json::json!({"type": "MirrorInterface", "value": {"interface": "a", "promiscuous": true}});
    serde_json::from_value(serde_json::json!({"tap": tap, "source": source})).unwrap()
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
