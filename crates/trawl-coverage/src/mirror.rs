//! What captured's samples of the traffic mean.

use trawl_api::Duplication;
use trawl_control::{AttachmentStatus, TrafficSample};

use crate::{Kind, Problem};

/// Sampled frames below which nothing can be said.
const MIN_FRAMES: u64 = 1000;
/// Percentage of duplicates from which on a mirror is suspected to send frames twice. One that does so for every port makes
/// 50; programs that repeat equal datagrams make a few.
const SUSPICIOUS_PERCENT: u64 = 5;
/// Percentage of frames in ERSPAN from which on it is reported.
const ERSPAN_PERCENT: u64 = 10;

/// What is wrong with the frames that arrive.
pub(crate) fn faults(status: &AttachmentStatus) -> Vec<Problem> {
    Vec::from_iter((duplication(status.traffic.as_ref()) == Duplication::Suspected).then(doubled))
}

/// The time of the last frame that proves a mirror. With a daemon that cannot tell, every frame does.
pub(crate) fn last_unicast_ns(status: &AttachmentStatus) -> Option<u64> {
    status.last_packet_ns
}

pub(crate) fn doubled() -> Problem {
    Problem::new(Kind::FramesDoubled, "frames arrive more than once")
}

/// Whether frames arrive more than once. Unknown without enough traffic.
pub fn duplication(traffic: Option<&TrafficSample>) -> Duplication {
    match traffic {
        Some(t) if t.frames < MIN_FRAMES => Duplication::Unknown,
        Some(t) if t.duplicates * 100 >= t.frames * SUSPICIOUS_PERCENT => Duplication::Suspected,
        Some(_) => Duplication::NotDetected,
        None => Duplication::Unknown,
    }
}

/// Whether frames arrive in ERSPAN.
pub fn is_erspan(traffic: &TrafficSample) -> bool {
    traffic.frames >= MIN_FRAMES && traffic.erspan * 100 >= traffic.frames * ERSPAN_PERCENT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplication_is_unknown_without_enough_traffic() {
        let of = |frames, duplicates| {
            duplication(Some(&TrafficSample {
                frames,
                duplicates,
                erspan: 0,
            }))
        };
        assert_eq!(duplication(None), Duplication::Unknown);
        assert_eq!(of(999, 500), Duplication::Unknown);
        assert_eq!(of(1000, 49), Duplication::NotDetected);
        assert_eq!(of(1000, 50), Duplication::Suspected);
    }

    #[test]
    fn a_few_erspan_frames_among_others_are_not_reported() {
        let of = |erspan| {
            is_erspan(&TrafficSample {
                frames: 1000,
                duplicates: 0,
                erspan,
            })
        };
        assert!(!of(99) && of(100));
    }
}
