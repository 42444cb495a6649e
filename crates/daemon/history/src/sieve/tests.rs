use super::*;
use crate::SECOND_NS;

const BUDGET: Budget = Budget {
    bytes: 64 << 20,
    refill_time: Duration::from_secs(1000),
};
const FLOW: u64 = 7 << 48 | 7 << 32;
const VICTIM: u32 = 0xc000_0201;

type End = (u32, u16);

fn segment(from: End, to: End, flags: u8) -> Vec<u8> {
    let ip = [8, 0, 0x45, 0, 0, 40, 0, 0, 0, 0, 64, 6, 0, 0];
    let (hosts, ports) = (
        [from.0, to.0].map(u32::to_be_bytes),
        [from.1, to.1].map(u16::to_be_bytes),
    );
    let tcp = [ports.as_flattened(), &[0; 8], &[0x50, flags], &[0; 6]].concat();
    [&[2; 12][..], &ip, hosts.as_flattened(), &tcp].concat()
}

fn frame(from: End, to: End) -> Vec<u8> {
    segment(from, to, 0x10)
}

/// IP in IP.
fn tunneled(outer: [u32; 2], frame: &[u8]) -> Vec<u8> {
    let ip = [8, 0, 0x45, 0, 0, 60, 0, 0, 0, 0, 64, 4, 0, 0];
    [
        &[2; 12][..],
        &ip,
        outer.map(u32::to_be_bytes).as_flattened(),
        &frame[14..],
    ]
    .concat()
}

fn anyone(number: u32) -> End {
    (number.wrapping_mul(0x9e37_79b1), 1024 + (number % 60_000) as u16)
}

/// Offers twenty budgets within two refills, and a few quiet flows meanwhile. All of those must be kept.
#[track_caller]
fn check_flood(standing: Standing, flood: impl Fn(u32) -> Vec<u8>, quiet: impl Fn(u32) -> Vec<u8>) {
    let mut sieve = Sieve {
        budget: BUDGET,
        ..Sieve::default()
    };
    let mut kept_bytes = 0;
    for number in 1..=320_000 {
        sieve.advance(u64::from(number) * SECOND_NS / 160);
        if sieve.take_all(4096) || sieve.take(&flood(number), 4096, standing).is_ok() {
            kept_bytes += 4096;
        }
        if number % 10_000 == 0 {
            assert_eq!(
                sieve.take(&quiet(number), 32 << 10, Standing::Answered),
                Ok(()),
                "{number}"
            );
        }
    }
    assert!(
        (BUDGET.bytes..3 * BUDGET.bytes).contains(&kept_bytes),
        "{kept_bytes}"
    );
}

#[test]
fn no_flood_stops_the_quiet_flows_of_its_victim() {
    let login = |number| frame((0xcb00_714d, anyone(number).1), (VICTIM, 22));
    let outbound = |number| frame((VICTIM, anyone(number).1), (0xcb00_7132, 4444));
    let from_one = |number| frame((0xcb00_7109, anyone(number).1), (VICTIM, 22));
    let from_few = |number| frame((anyone(number % 8).0, anyone(number).1), (VICTIM, 22));
    check_flood(Standing::Answered, from_one, login);
    check_flood(Standing::Answered, from_few, login);
    check_flood(Standing::Answered, |n| frame(anyone(n), (VICTIM, 80)), login);
    check_flood(Standing::Answered, |n| frame(anyone(n), (VICTIM, 22)), outbound);
    check_flood(
        Standing::Answered,
        |n| frame((VICTIM, anyone(n).1), (anyone(n).0, 445)),
        outbound,
    );
    check_flood(Standing::Unanswered, |n| frame(anyone(n), (VICTIM, 22)), login);
    check_flood(Standing::Unanswered, |n| frame(anyone(n), anyone(n + 7)), login);
}

#[test]
fn forged_flows_in_a_tunnel_count_for_its_ends() {
    let forged = |n| tunneled([0xcb00_7109, 0xc000_02c8], &frame(anyone(n), anyone(n + 7)));
    check_flood(Standing::Answered, forged, |n| frame(anyone(n), (VICTIM, 22)));
}

#[test]
fn flows_of_a_remote_mirror_are_told_apart() {
    let mirrored = |frame: Vec<u8>| tunneled([0x0a00_0001, 0x0a00_0002], &frame);
    let flood = |n| mirrored(frame(anyone(n), (VICTIM, 80)));
    check_flood(Standing::Answered, flood, |n| {
        mirrored(frame(anyone(n), (VICTIM, 22)))
    });
}

#[test]
fn scan_names_its_host_and_leaves_room_for_a_quiet_unanswered_flow() {
    let mut sieve = Sieve {
        budget: BUDGET,
        ..Sieve::default()
    };
    let mut probes = (0..).map(|port| frame((0xcb00_7109, 61_000), (VICTIM, port)));
    let refusal = probes.find_map(|probe| sieve.take(&probe, 4096, Standing::Unanswered).err());
    assert_eq!(refusal.unwrap().host, Some([203, 0, 113, 9].into()));
    let syslog = frame((0x0a00_0001, 514), (0x0a00_0002, 514));
    assert_eq!(sieve.take(&syslog, 4096, Standing::Unanswered), Ok(()));
}

#[test]
fn only_a_flow_whose_sides_have_both_spoken_lately_is_answered() {
    let (client, server, mut answers) = ((1, 40_000), (2, 80), Answers::default());
    for (from, to, flags) in [
        (client, server, 0x02),
        (server, client, 0x12),
        (client, server, 0x10),
    ] {
        answers.observe(FLOW, &segment(from, to, flags));
    }
    answers.observe(FLOW, &segment(server, client, 0x14));
    assert!(!answers.has(FLOW));
    answers.advance(2 * SECOND_NS);
    answers.observe(FLOW, &frame(server, client));
    assert!(answers.has(FLOW) && !answers.has(FLOW + (1 << 32)));
    answers.advance(4 * SECOND_NS);
    assert!(!answers.has(FLOW));
}

#[test]
fn loud_host_loses_its_ended_flows_first_and_blocks_none_of_a_quiet_one() {
    let mut sieve = Sieve {
        budget: BUDGET,
        ..Sieve::default()
    };
    let (loud, quiet) = (frame((1, 40_000), (VICTIM, 80)), frame((2, 40_000), (VICTIM, 80)));
    assert!(sieve.take_all(BUDGET.bytes / 2));
    for standing in [Standing::Ended, Standing::Open, Standing::Answered] {
        let kept = std::iter::from_fn(|| sieve.take(&loud, 4096, standing).ok());
        assert!(kept.count() > 100, "{standing:?}");
    }
    assert_eq!(
        sieve.take(&frame((3, 40_000), (4, 80)), 4096, Standing::Ended),
        Ok(())
    );
    assert_eq!(sieve.take(&quiet, 4096, Standing::Answered), Ok(()));
    assert_eq!(
        sieve.take(&frame((VICTIM, 40_000), (2, 443)), 4096, Standing::Ended),
        Ok(())
    );
}

#[test]
fn flood_in_both_directions_makes_no_flow_answered_and_displaces_no_answered_one() {
    let (frames, mut answers) = ([frame((1, 1), (2, 2)), frame((2, 2), (1, 1))], Answers::default());
    frames.iter().for_each(|frame| answers.observe(FLOW, frame));
    let hashes = || (0..1_000_000).map(|number| mix(mix(1, number), 2));
    for (hash, frame) in hashes().zip(frames.iter().cycle()) {
        answers.observe(hash, frame);
    }
    assert!(answers.has(FLOW) && hashes().filter(|hash| answers.has(*hash)).count() < 1000);
}

#[test]
fn forged_tunnels_count_for_their_network() {
    let forged = |n| {
        tunneled(
            [anyone(n).0, 0x0a00_0000 + n % 256],
            &frame(anyone(n), anyone(n + 7)),
        )
    };
    check_flood(Standing::Answered, forged, |n| frame(anyone(n), (VICTIM, 22)));
}

#[test]
fn loud_peer_keeps_its_flows_to_a_quiet_service() {
    let flood = |n| frame((0xcb00_7109, anyone(n).1), (VICTIM, 80 + n as u16 % 5));
    check_flood(Standing::Answered, flood, |n| {
        frame((0xcb00_7109, anyone(n).1), (VICTIM, 22))
    });
}
