//! Disk space that is allocated ahead of the writes.

use std::os::unix::fs::MetadataExt;

use trawl_control::Capture;

use crate::support::*;

#[tokio::test(flavor = "multi_thread")]
async fn space_is_allocated_within_the_size_limit_and_freed() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    // Unlike /tmp, this is never in memory.
    let disk = tempfile::tempdir_in("/var/tmp").unwrap();
    let (path, far) = (disk.path().join("f"), host.sender(FAR));
    let request = Capture {
        max_size_bytes: 7 << 20,
        ..capture("t", "", 60_000)
    };
    let running = start(&client, request, path.clone()).await.unwrap();
    (0..3600).for_each(|number| far.send(&frame(number, 53, 1500)).unwrap());
    let size_and_space_mib = || {
        let file = path.metadata().unwrap();
        (file.len() >> 20, (file.blocks() * 512) >> 20)
    };
    blocking::until_true("the packets are written", || size_and_space_mib().0 >= 5);
    assert_eq!(size_and_space_mib(), (5, 7));
    running.cancel.cancel().unwrap();
    assert_eq!(running.ended().await.1.len(), 3600);
    assert_eq!(size_and_space_mib(), (5, 5));
}
