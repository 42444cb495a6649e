use std::time::Duration;

use k8s_openapi::jiff::Timestamp;

use super::*;
use crate::mirror::counters::{PortCounters, Series};

fn at(second: u64) -> Timestamp {
    Timestamp::UNIX_EPOCH + Duration::from_secs(second)
}

/// From the second, the frames that the source has received, and those that the target has sent. A read takes 10 ms.
fn series(samples: impl IntoIterator<Item = (u64, u64, u64)>) -> Series {
    let mut series = Series::default();
    for (second, received, sent) in samples {
        let ports = [
            (
                "a".into(),
                PortCounters {
                    received,
                    sent: 7 * second,
                },
            ),
            (
                "e".into(),
                PortCounters {
                    received: second,
                    sent,
                },
            ),
        ];
        series.push(
            &spec(&["a"], "e", MirrorDirection::Ingress),
            &ports.into(),
            at(second)..at(second) + Duration::from_millis(9),
            200,
        );
    }
    series
}

#[test]
fn loss_is_measured_only_between_samples_around_the_window() {
    for (samples, wanted) in [
        (
            &[(95, 0, 0), (115, 10_000, 10_000)][..],
            "the switch counted no loss",
        ),
        (&[(95, 0, 0), (115, 0, 2)], "the switch counted no loss"),
        (
            &[(95, 0, 0), (115, 10_000, 8_800)],
            "the mirror port was oversubscribed: 12 % of the frames never left the switch",
        ),
        (
            &[(90, 0, 0), (95, 500, 0), (115, 600, 100), (120, 900, 100)],
            "the switch counted no loss (100 frames",
        ),
        (
            &[(95, 0, 0), (115, 10_000, 9_995)],
            "not measured: the difference is within the tolerance",
        ),
        (
            &[(95, 0, 0), (115, 10_000, 11_000)],
            "not measured: the target port also sends other frames",
        ),
        (&[], "not measured: the counters do not cover"),
        (
            &[(100, 0, 0), (115, 9, 9)],
            "not measured: the counters do not cover",
        ),
        (
            &[(95, 0, 0), (110, 9, 9)],
            "not measured: the counters do not cover",
        ),
        (
            &[(95, 0, 0), (200, 9, 9)],
            "not measured: the counters do not cover",
        ),
        (
            &[(95, 5, 5), (105, 1, 1), (115, 9, 9)],
            "not measured: the counters do not cover the window: the counters of the device were reset",
        ),
        (
            &[(95, 0, 0), (120, 1, 1), (115, 9, 9)],
            "not measured: the counters do not cover the window: the clock",
        ),
    ] {
        let loss = series(samples.iter().copied())
            .loss(&(at(100)..at(110)))
            .to_string();
        assert!(loss.starts_with(wanted), "{samples:?}: {loss}");
    }
}

#[test]
fn bridged_target_can_prove_a_loss_but_not_its_absence() {
    for (sent, wanted) in [(100, "not measured"), (50, "the mirror port was oversubscribed")] {
        let mut series = series([(95, 0, 0), (115, 100, sent)]);
        series.is_target_bridged = true;
        assert!(series.loss(&(at(100)..at(110))).to_string().starts_with(wanted));
    }
}

#[test]
fn thinned_series_still_covers_the_longest_window() {
    let series = series((0..4000).map(|second| (second, u64::MAX - 4000 + second, u64::MAX - 4000 + second)));
    let json = serde_json::to_string(&series).expect("JSON");
    assert!(json.len() < 200 * 130);
    let published: Series = serde_json::from_str(&json).expect("series");
    assert!((2..3990).all(|start| {
        published
            .loss(&(at(start)..at(3995)))
            .to_string()
            .contains("no loss")
    }));
}
