//! Any frame is judged by filters of every kind, tunnels and all; nothing panics, everything ends. A set of them, which
//! remembers flows, gives the same verdicts on the frame and on those that differ from it in one byte, by the first byte
//! of the input. The index of the history hides no frame that a filter matches. An exclusion leaves out all that its filter
//! matches in a frame that is no fragment.
#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use trawl_filter::{
    CachedVerdicts, Exclusion, Filter, FilterSet, Flow, Fragment, IndexKey, Options, compile_with,
};

const TEXTS: [&str; 11] = [
    "src 10.0.0.50 or ip6 dst 2001:db8::1",
    "src port 53 or udp dst port 443",
    "tcp or icmp6 or sctp",
    "host 10.0.0.50 and host 192.168.1.100",
    "tcp port 443 or udp portrange 5000-6000",
    "not port 53 and icmp6[0] != 1",
    "ether host 02:00:00:00:00:01 and tcp[13] & 2 != 0",
    "vlan 100 and (host 10.0.0.50 or (vlan and tcp port 443))",
    "len > 100 and ip6 net 2001:db8::/32",
    "ip[ip[2:2]] + (ip6[4:2] * 3) / 7 = udp[ip[0] & 0xf]",
    "sctp or esp or geneve or pppoes or mpls",
];

static FILTERS: LazyLock<Vec<Filter>> = LazyLock::new(|| {
    let options = [(false, false), (false, true), (true, false)];
    let compile = |text: &&str| {
        options.map(|(literal, tunnels)| {
            let options = Options {
                literal,
                tunnels,
                tunnel_port: None,
            };
            compile_with(text, &options).expect("a good filter").filter
        })
    };
    TEXTS.iter().flat_map(compile).collect()
});

static EXCLUSION: LazyLock<(Exclusion, Filter)> = LazyLock::new(|| {
    const TEXT: &str = "net 10.0.0.0/24 or port 53 or vlan 100";
    let exclusion = Exclusion::compile(TEXT).ok().flatten().expect("a good filter");
    (exclusion, trawl_filter::compile(TEXT).expect("a good filter"))
});

/// Longer than all headers that verdicts are remembered for.
const CHANGED_BYTES: usize = 100;

fuzz_target!(|input: &[u8]| {
    let Some((change, frame)) = input.split_first() else {
        return;
    };
    let (mut set, mut cached) = (FilterSet::new(FILTERS.clone()), CachedVerdicts::default());
    let (mut exclusion, excluded) = (EXCLUSION.0.clone(), &EXCLUSION.1);
    let mut compare = |frame: &[u8], wire_length: usize| {
        let found: Vec<_> = set
            .matches(frame, wire_length as u32, Some(&mut cached))
            .collect();
        let each = FILTERS.iter().enumerate();
        let each = each.filter(|(_, filter)| filter.matches(frame, wire_length as u32));
        assert_eq!(found, each.map(|(number, _)| number).collect::<Vec<_>>());
        let mut keys = Vec::new();
        IndexKey::visit(frame, |key| keys.push(key));
        for number in found {
            assert!(
                FILTERS[number]
                    .key_condition()
                    .is_satisfied_by(&|key| keys.contains(&key))
            );
        }
        let _ = Flow::of(frame);
        let mut is_fragment = false;
        Fragment::visit(frame, |_| is_fragment = true);
        assert!(
            exclusion.excludes(frame, wire_length as u32)
                || is_fragment
                || !excluded.matches(frame, wire_length as u32)
        );
    };
    compare(frame, frame.len());
    compare(&frame[..frame.len() / 2], frame.len());
    let mut changed = frame.to_vec();
    for at in 0..frame.len().min(CHANGED_BYTES) {
        changed[at] ^= change;
        compare(&changed, frame.len());
        changed[at] = frame[at];
    }
});
