//! Devices that fail, stall or lie.

use std::time::Duration;

use futures::future::join_all;

use crate::support::*;

/// Enough for twenty handshakes at once on a busy machine.
const SHORT: Duration = Duration::from_secs(3);
const ERRORS: [&str; 11] = [
    "failure: not allowed by device-mode",
    "bad command name set (line 1 column 27)",
    "syntax error (line 1 column 5)",
    "expected end of command (line 1 column 9)",
    "bad parameter x",
    "unknown parameter mirror-target",
    "input does not match any value of mirror-target",
    "invalid value for argument numbers",
    "ambiguous value of port",
    "value of x out of range (1..4095)",
    "not enough permissions (9)",
];

for_both_drivers!(
    every_error_text_is_quoted,
    unknown_output_of_a_write_is_a_refusal,
    missing_permission_names_the_policies,
    closed_session_is_no_refusal,
    read_back_shows_a_write_that_was_applied_despite_its_error,
    read_back_shows_that_accepted_writes_had_no_effect,
    failure_at_each_write_converges,
    error_at_each_read_stops_before_any_write,
    each_command_times_out_and_then_converges,
    driver_works_again_after_a_timeout,
    silent_handshake_times_out,
    oversized_answer_is_refused,
    malformed_port_table_is_not_taken_for_no_mirror,
    unreadable_rules_are_not_taken_for_none,
    injected_id_is_not_sent_back,
    echoed_password_is_redacted
);

async fn every_error_text_is_quoted(bench: Bench) {
    for text in ERRORS {
        bench.schedule(Trigger::Write(0), Fault::error(text));
        bench
            .fails(
                DeviceRefused,
                &format!("refused to set the target to ether8 ({text})"),
            )
            .await;
        bench.schedule(Trigger::Read(0), Fault::error(text));
        bench.fails(DeviceRefused, text).await;
    }
}

async fn unknown_output_of_a_write_is_a_refusal(bench: Bench) {
    for text in ["no such item", "the chip is on fire"] {
        bench.schedule(Trigger::Write(0), Fault::error(text));
        bench.fails(DeviceRefused, "refused to set the target").await;
    }
}

async fn missing_permission_names_the_policies(bench: Bench) {
    bench
        .with_quirks(&[Quirk::ReadOnly])
        .await
        .fails(DeviceRefused, "policies read and write")
        .await;
}

async fn closed_session_is_no_refusal(bench: Bench) {
    bench
        .with_quirks(&[Quirk::SessionClosed])
        .await
        .fails(DeviceUnreachable, "Session closed")
        .await;
}

async fn read_back_shows_a_write_that_was_applied_despite_its_error(bench: Bench) {
    let bench = bench.with_quirks(&[Quirk::AppliedDespiteError]).await;
    bench.fails(DeviceRefused, "failure").await;
    assert_eq!(bench.observe().await.to_string(), "nothing (target ether8)");
}

async fn read_back_shows_that_accepted_writes_had_no_effect(bench: Bench) {
    let bench = bench.with_quirks(&[Quirk::IgnoreWrites]).await;
    bench.try_configure(&usual()).await.expect("accepted");
    assert_eq!(bench.observe().await.to_string(), "nothing");
}

async fn failure_at_each_write_converges(mut bench: Bench) {
    for done in 0..4 {
        for (trigger, left) in [
            (Trigger::Write(done), 4 - done),
            (Trigger::AppliedWrite(done), 3 - done),
        ] {
            for (fault, reason) in [
                (Fault::error("failure: busy"), DeviceRefused),
                (Fault::Disconnect, DeviceUnreachable),
            ] {
                bench = bench.with_quirks(&[Quirk::ForeignMirror]).await;
                bench.schedule(trigger, fault);
                bench.fails(reason, "fail").await;
                assert_eq!(bench.configure(&usual()).await.len(), left, "{trigger:?}");
            }
        }
    }
}

async fn error_at_each_read_stops_before_any_write(bench: Bench) {
    bench.observe().await;
    let reads = bench.switch.device().reads;
    for done in 0..=reads {
        bench.schedule(Trigger::Read(done), Fault::error("failure: busy"));
        bench.fails_before_any_write(DeviceRefused, "busy").await;
    }
}

async fn each_command_times_out_and_then_converges(bench: Bench) {
    bench.try_configure(&usual()).await.expect("configure");
    let (reads, mut stalled) = (bench.switch.device().reads, Vec::new());
    for trigger in (0..reads)
        .map(Trigger::Read)
        .chain((0..3).flat_map(|done| [Trigger::Write(done), Trigger::AppliedWrite(done)]))
    {
        let other = Bench {
            timeout: SHORT,
            ..Bench::new(bench.provider).await
        };
        other.schedule(trigger, Fault::Hang);
        stalled.push(other);
    }
    join_all(
        stalled
            .iter()
            .map(|bench| bench.fails(DeviceUnreachable, "timed out after 3s")),
    )
    .await;
    for bench in stalled {
        assert_eq!(bench.switch.device().fault, None, "it stalled at another command");
        bench.configure(&usual()).await;
    }
}

async fn driver_works_again_after_a_timeout(mut bench: Bench) {
    bench.timeout = SHORT;
    let mut driver = bench.connect().await.expect("observe").0;
    bench.schedule(Trigger::Read(0), Fault::Hang);
    driver.counters().await.expect_err("timeout");
    assert_eq!(driver.counters().await.expect("counters").len(), 28);
}

async fn silent_handshake_times_out(mut bench: Bench) {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("port");
    bench.timeout = Duration::from_millis(300);
    bench.set("address", silent.local_addr().expect("address").to_string());
    bench.fails(DeviceUnreachable, "timed out").await;
}

async fn oversized_answer_is_refused(bench: Bench) {
    bench.schedule(Trigger::Read(0), Fault::Answer(vec![b' '; (1 << 20) + 1]));
    bench
        .fails_before_any_write(DeviceUnreachable, "larger than 1 MiB")
        .await;
}

async fn malformed_port_table_is_not_taken_for_no_mirror(bench: Bench) {
    let mut driver = bench.connect().await.expect("observe").0;
    let identity = driver.identify().await.expect("identity");
    let too_many =
        serde_json::json!(vec![serde_json::json!({"name": "a", "switch": "switch1"}); 257]).to_string();
    for table in [
        "",
        "[]",
        "[1]",
        r#"[{"name":"#,
        r#"[{"switch":"switch1"}]"#,
        r#"[{"name":"a","switch":"switch1","mirror-egress":"2"}]"#,
        &too_many,
    ] {
        bench.schedule(Trigger::Read(1), Fault::Answer(table.into()));
        assert_eq!(
            driver.observe(&identity).await.expect_err(table).reason,
            DeviceUnreachable
        );
    }
}

async fn unreadable_rules_are_not_taken_for_none(bench: Bench) {
    // Before 7.16 SSH sends each print once only, as REST does.
    let bench = bench.with_version("7.15", &[Quirk::MirrorRule]).await;
    let mut driver = bench.connect().await.expect("observe").0;
    let identity = driver.identify().await.expect("identity");
    bench.schedule(Trigger::Read(2), Fault::error("bad parameter disabled"));
    let problem = driver.observe(&identity).await.expect_err("unknown rules");
    assert_eq!(problem.reason, DeviceRefused);
}

async fn injected_id_is_not_sent_back(bench: Bench) {
    bench
        .switch
        .device()
        .edit(SWITCH, "switch1", &[(".id", "*0; /system reboot")]);
    bench
        .fails_before_any_write(DeviceUnreachable, "invalid .id")
        .await;
}

async fn echoed_password_is_redacted(bench: Bench) {
    let bench = bench.with_quirks(&[Quirk::NoUserKey]).await;
    bench.schedule(
        Trigger::Write(0),
        Fault::error(format!(
            "failure: {} \x1b[2J{}",
            bench.secret["password"],
            "x".repeat(999)
        )),
    );
    bench.fails(DeviceRefused, "failure: [redacted]").await;
}
