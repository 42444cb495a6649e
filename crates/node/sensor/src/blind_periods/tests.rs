use std::time::Duration;

use tokio::time::sleep;

use super::*;

#[tokio::test(start_paused = true)]
async fn downtime_is_spooled_without_the_api_server() {
    let directory = tempfile::tempdir().unwrap();
    let (file, outbox) = (
        directory.path().join("periods.json"),
        Outbox::open(&directory.path().join("spool"), 16 << 20),
    );
    fs::write(&file, "damaged").unwrap();
    for is_restart in [false, true] {
        let ((_unanswered, previous), stop) = (oneshot::channel(), CancellationToken::new());
        let healthy = || Sample {
            problems: Vec::new(),
            analyzers: Vec::new(),
        };
        tokio::join!(
            run(file.clone(), outbox.clone(), healthy, previous, stop.clone()),
            async {
                sleep(Duration::from_secs(5)).await;
                stop.cancel();
            }
        );
        let state = outbox.state();
        assert_eq!(
            (state.spool_bytes > 0, state.waiting, state.waiting_since),
            (is_restart, 0, None)
        );
    }
}

mod stored {
    use serde_json::json;
    use trawl_fixtures::stored::{assert_whole, copy, document};
    use trawl_tap::blind_periods::Checkpoint;

    use super::*;

    #[test]
    fn checkpoint_is_read_whole() {
        let released = document("d7bf8c57/sensor/blind-periods.json");
        let checkpoint: Checkpoint = serde_json::from_value(released.clone()).unwrap();
        assert_whole(&json!(checkpoint), &released);
    }

    #[test]
    fn checkpoint_is_found_under_the_name_of_its_tap() {
        let root = tempfile::tempdir().unwrap();
        copy("0.4.0/sensor", root.path());
        let tap = ObjectIdentity {
            namespace: "trawl-system".into(),
            name: "north-south".into(),
            uid: "1".into(),
        };
        let bytes = fs::read(checkpoint_file(&root.path().join("1"), &tap)).unwrap();
        let checkpoint: Checkpoint = serde_json::from_slice(&bytes).unwrap();
        assert_whole(&json!(checkpoint), &serde_json::from_slice(&bytes).unwrap());
    }
}

#[test]
fn restored_tap_finds_the_checkpoint_of_its_name() {
    let root = tempfile::tempdir().unwrap();
    let file = |name: &str, uid: &str| {
        let tap = ObjectIdentity {
            namespace: "ns".into(),
            name: name.into(),
            uid: uid.into(),
        };
        checkpoint_file(&root.path().join(uid), &tap)
    };
    fs::create_dir(root.path().join("old")).unwrap();
    fs::write(root.path().join("old/blind-periods.json"), "of 0.3.0").unwrap();
    let before = file("north", "old");
    assert_eq!(fs::read_to_string(file("north", "new")).unwrap(), "of 0.3.0");
    assert_ne!(file("south", "other"), before);
}
