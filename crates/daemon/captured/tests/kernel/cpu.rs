//! CPU time of the daemon: what the manifest requests is enough, and receive threads are not bound to busy CPUs.

use std::time::{Duration, Instant};

use crate::support::*;

/// Packets per second for which the shipped manifest requests CPU. An unoptimized build takes more than twice the time for
/// each.
const RATE: u64 = if cfg!(debug_assertions) { 70_000 } else { 150_000 };
const SIZE: usize = 512;

/// Sends frames as a wire does, which waits for no CPU and leaves it to others between them. Returns their number.
fn send_like_a_wire(host: &TestHost, time: Duration) -> u64 {
    let far = host.sender(FAR);
    let sender = std::thread::spawn(move || {
        let thread = rustix::thread::gettid().as_raw_nonzero().to_string();
        run(&["chrt", "--fifo", "--pid", "1", &thread]);
        let (one, began, mut sent) = (frame(1, 53, SIZE), Instant::now(), 0);
        while began.elapsed() < time {
            let due = (began.elapsed().as_secs_f64() * RATE as f64) as usize;
            far.send_batch(&vec![&one[..]; due - sent]).unwrap();
            sent = due;
            std::thread::sleep(Duration::from_micros(500));
        }
        sent as u64
    });
    sender.join().unwrap()
}

/// The share of packets that a capture of everything loses when the daemon has requested this much CPU, in thousandths,
/// on a node whose CPUs are all requested and all busy.
async fn lost_share(request: u64) -> f64 {
    let host = TestHost::alone();
    let cpus = std::thread::available_parallelism().unwrap().get() as u64;
    let node = Cgroup::node();
    let (pod, others) = (
        node.with_cpu_request(request),
        node.with_cpu_request(cpus * 1000 - request),
    );
    let mut command = host.daemon_command(&[]);
    pod.enter(&mut command);
    let daemon = host.start_daemon(command);
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let all = trawl_control::Capture {
        max_size_bytes: 1 << 30,
        ..capture("t", "", 60_000)
    };
    let mut running = start(&client, all, host.path("all")).await.unwrap();
    let busy = |_| {
        let mut command = host.command("sh");
        command.args(["-c", "while :; do :; done"]);
        others.enter(&mut command);
        Daemon(command.spawn().unwrap())
    };
    let neighbours: Vec<_> = (0..2 * cpus).map(busy).collect();
    let sent = send_like_a_wire(&host, Duration::from_secs(2));
    drop(neighbours);
    wait_for_frames(&client, sent).await;
    running.cancel.cancel().unwrap();
    let ended = running.summary().await;
    let written = ended.packets;
    drop(daemon);
    println!("{request}m: {written} of {sent} packets; {:?}", ended.balance);
    1.0 - written as f64 / sent as f64
}

#[tokio::test(flavor = "multi_thread")]
async fn the_shipped_cpu_request_is_enough_on_a_busy_node() {
    let too_little = lost_share(25).await;
    assert!(
        too_little > 0.3,
        "the neighbours are busy: only {too_little} lost"
    );
    let shipped = lost_share(shipped_cpu("requests: {cpu:")).await;
    assert!(shipped < 0.01, "{shipped} of the packets lost");
}

/// The CPUs on which the first receive thread of a daemon may run, as the kernel lists them.
async fn receive_cpus(arguments: &[&str]) -> String {
    let host = TestHost::new();
    let daemon = host.daemon_with(arguments);
    let _attachment = attach(&host.client(), mirror(NEAR)).await;
    receive_thread_status(&daemon, "Cpus_allowed_list").remove(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn queues_share_as_many_receive_threads_as_there_are_cores() {
    let host = TestHost::with_queues(16, 1500);
    let daemon = host.daemon_with(&["--cpus=1"]);
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let running = start(&client, capture("t", "", 60_000), host.path("f"))
        .await
        .unwrap();
    let far = host.sender(FAR);
    (0..1000).for_each(|number| far.send(&frame(number, number as u16, 100)).unwrap());
    wait_for_frames(&client, 1000).await;
    running.cancel.cancel().unwrap();
    assert_eq!(running.ended().await.1.len(), 1000);
    assert_eq!(receive_thread_status(&daemon, "Cpus_allowed_list"), ["1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn receive_threads_are_pinned_only_to_requested_cpus() {
    let own = std::fs::read_to_string("/proc/self/status").unwrap();
    let own = own
        .lines()
        .find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
    assert_eq!(receive_cpus(&[]).await, own.unwrap().trim());
    assert_eq!(receive_cpus(&["--cpus=1"]).await, "1");
}
