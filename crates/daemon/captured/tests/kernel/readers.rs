//! Readers of other projects open the files without warnings.

use std::process::Command;

use trawl_control::Capture;

use crate::support::*;

/// The output of a reader, which must print no warning.
fn read(program: &str, arguments: &[&str]) -> String {
    let out = Command::new(program).args(arguments).output().unwrap();
    let errors = String::from_utf8_lossy(&out.stderr);
    let complaint = errors.lines().find(|line| {
        // tcpdump names the file, tshark warns of root.
        !line.contains("reading from file") && !line.contains("Running as user") && !line.is_empty()
    });
    assert!(out.status.success() && complaint.is_none(), "{program}: {errors}");
    String::from_utf8(out.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn files_open_in_tshark_tcpdump_and_capinfos() {
    for source in both_sources() {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let client = host.client();
        let _attachment = attach(&client, source).await;
        let request = Capture {
            comments: vec!["asked for by a test".into()],
            ..capture("t", "udp", 1_500)
        };
        let running = start(&client, request, host.path("f")).await.unwrap();
        let far = host.sender(FAR);
        for number in 0..50u32 {
            let plain = frame(number, 53, 60 + number as usize * 20);
            let sent = match number % 3 {
                0 => plain,
                1 => tagged(&plain, 7),
                _ => tagged(&tagged(&plain, 9), 8),
            };
            far.send(&sent).unwrap();
        }
        let (ended, packets) = running.ended().await;
        assert_eq!((packets.len(), ended.balance.lost_ring), (50, Some(0)));
        let file = host.path("f");
        let file = file.to_str().unwrap();
        let tags = read("tshark", &["-n", "-r", file, "-T", "fields", "-e", "vlan.id"]);
        let tags: Vec<_> = tags.lines().collect();
        assert_eq!(tags[..3], ["", "7", "8,9"]);
        assert_eq!(tags.len(), 50);
        assert_eq!(read("tcpdump", &["-n", "-r", file]).lines().count(), 50);
        let infos = read("capinfos", &[file]);
        for wanted in [
            "Number of packets:   50",
            "Capture comment:     asked for by a test",
            "nanoseconds (9)",
            "Number of stat entries = 1",
            "Filter string = udp",
        ] {
            assert!(infos.contains(wanted), "{wanted:?} is not in {infos}");
        }
        let blocks = std::fs::read(file).unwrap();
        let words = "seen 50 = matched 50 + filtered 0 + lost in history 0; matched 50 = written 50 + lost by the writer 0";
        let found = blocks.windows(words.len()).any(|w| w == words.as_bytes());
        assert!(found, "the balance stands in the file in words");
    }
}

/// Number and queue of each packet.
fn queues_of(path: &std::path::Path) -> Vec<(u32, u32)> {
    use pcap_file::pcapng::blocks::enhanced_packet::EnhancedPacketOption;
    use pcap_file::pcapng::blocks::opt_common::CommonOption;
    use pcap_file::pcapng::{Block, PcapNgReader};
    let mut reader = PcapNgReader::new(std::fs::File::open(path).unwrap()).unwrap();
    let mut found = Vec::new();
    while let Some(block) = reader.next_block() {
        let Block::EnhancedPacket(packet) = block.unwrap().0 else {
            continue;
        };
        let queue = packet.options.iter().find_map(|option| match option {
            EnhancedPacketOption::Common(CommonOption::Unknown(o)) if o.code == 6 => {
                Some(u32::from_le_bytes(o.value[..].try_into().unwrap()))
            }
            _ => None,
        });
        let number = u32::from_be_bytes(packet.data[42..46].try_into().unwrap());
        let queue = queue.expect("each packet names its queue");
        found.push((number, queue));
    }
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn packets_of_all_queues_are_in_order_and_name_their_queue() {
    const FRAMES: u32 = 5_000;
    let host = TestHost::with_queues(2, 1500);
    let _daemon = host.daemon_with(&["--node-threads", "2"]);
    for (source, name) in both_sources().into_iter().zip(["mirror", "node"]) {
        let client = host.client();
        let attached = attach(&client, source).await;
        assert_eq!(attached.status().queues.len(), 2);
        let running = start(&client, capture("t", "udp", 60_000), host.path(name))
            .await
            .unwrap();
        host.send_flows(FRAMES);
        wait_for(&client, "all packets have arrived", |s| {
            s.counters.packets >= u64::from(FRAMES)
        })
        .await;
        running.cancel.cancel().unwrap();
        let path = running.path.clone();
        let (ended, _) = running.ended().await;
        assert_eq!((ended.packets, ended.balance.lost_ring), (FRAMES.into(), Some(0)));
        let found = queues_of(&path);
        assert!(found.iter().map(|f| f.0).eq(0..FRAMES), "{name}");
        for queue in 0..2 {
            let own = found.iter().filter(|f| f.1 == queue).count();
            assert!(own > 250, "{name}: queue {queue} got {own}");
        }
        let file = path.to_str().unwrap();
        let tcpdump = read("tcpdump", &["-n", "-r", file]);
        let tshark = read(
            "tshark",
            &["-n", "-r", file, "-T", "fields", "-e", "frame.number"],
        );
        assert_eq!(
            [tcpdump, tshark].map(|lines| lines.lines().count()),
            [FRAMES as usize; 2]
        );
        assert!(read("capinfos", &[file]).contains("Number of interfaces in file: 1"));
        drop(attached);
    }
}
