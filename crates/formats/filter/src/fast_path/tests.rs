//! The fast path compared with the interpreter on any code, and with libpcap on calculations and lists.

use proptest::prelude::*;
use proptest::sample::select;

use super::*;
use crate::interpreter::Instruction;
use crate::test_support::{Shape, compile_with_libpcap, shapes};
use crate::view::{FrameView, Layers, be16};
use crate::{Filter, FilterError, Options, compile_with};

fn compiled(text: &str, literal: bool) -> Result<Filter, FilterError> {
    let options = Options {
        literal,
        tunnels: false,
        tunnel_port: None,
    };
    compile_with(text, &options).map(|compiled| compiled.filter)
}

fn has_fast_path(filter: &Filter) -> bool {
    matches!(filter, Filter::Program(program) if program.has_fast_path())
}

#[test]
fn every_kind_of_filter_has_a_fast_path() {
    let list = |item: fn(u32) -> String| (1..=6).map(item).collect::<Vec<_>>().join(" or ");
    let texts = [
        "ip[2:2] - ((ip[0] & 0xf) << 2) > 100",
        "tcp port 80 and (((ip[2:2] - ((ip[0]&0xf)<<2)) - ((tcp[12]&0xf0)>>2)) != 0)",
        "tcp[((tcp[12:1] & 0xf0) >> 2):4] = 0x47455420",
        "tcp[0:2] > tcp[2:2]",
        "ip[2:2] * ip[8] / ip[9] % 7 = - ip[1]",
        "ether[ether[0]:2] = 1",
        "ether[10:4] = 1",
        "vlan 5 and tcp port 443",
        "geneve and vlan and tcp port 443",
        "ip[70000] = 1",
        &list(|n| format!("portrange {n}00-{n}50")),
        &list(|n| format!("host 2001:db8::{n}")),
    ];
    for text in texts {
        assert!(has_fast_path(&compiled(text, false).unwrap()), "{text}");
    }
}

#[test]
fn long_list_takes_as_few_steps_as_a_short_one() {
    let steps = |items: u32, item: fn(u32) -> String| {
        let text = (1..=items).map(item).collect::<Vec<_>>().join(" or ");
        let code = Code::new(crate::libpcap::generate(&text, false).unwrap()).unwrap();
        let usage = Usage {
            cuts_tags: true,
            excludes_later_fragments: true,
        };
        FastPath::of(&code, usage).unwrap().steps.len()
    };
    let items: [fn(u32) -> String; 3] = [
        |n| format!("host 10.0.{n}.1"),
        |n| format!("port {n}0"),
        |n| format!("portrange {n}00-{n}50"),
    ];
    for item in items {
        assert_eq!(steps(30, item), steps(4, item), "{}", item(1));
    }
}

#[test]
fn failed_load_or_division_refuses_also_when_negated() {
    let frame = Shape::tcp().frame();
    for (text, is_kept) in [
        ("not ip[8] / ip[9] = 1", true),
        ("not ip[8] / ip[1] = 1", false),
        ("not ip[8] % ip[1] = 1", false),
        ("not tcp[(tcp[12] >> 2) + 36:4] = 1", true),
        ("not tcp[(tcp[12] >> 2) + 37:4] = 1", false),
    ] {
        let filter = compiled(text, false).unwrap();
        assert_eq!(filter.matches(&frame, frame.len() as u32), is_kept, "{text}");
    }
}

/// Mostly small, so that offsets lie in the frame, and sometimes at the edges of shifts and sums.
fn number() -> impl Strategy<Value = u32> {
    prop_oneof![
        4 => 0u32..5,
        4 => 0u32..70,
        3 => select(vec![12, 14, 15, 20, 0xf0, 0x800, 0x1fff, 0x86dd]),
        1 => select(vec![31, 32, 1 << 16, 1 << 31, u32::MAX - 3, u32::MAX]),
    ]
}

/// Any operations, with loads and results that nothing uses, which libpcap's code seldom has.
fn code() -> impl Strategy<Value = Code> {
    let with_operand = |codes: Vec<u16>| (select(codes), select(vec![0, 8])).prop_map(|(code, x)| code | x);
    let operation = prop_oneof![
        4 => select(vec![0x20, 0x28, 0x30, 0x40, 0x48, 0x50, 0xb1]),
        1 => select(vec![0x00, 0x01, 0x80, 0x81, 0x84, 0x05]),
        3 => select(vec![0x02, 0x03, 0x60, 0x61, 0x07, 0x07, 0x87]),
        6 => with_operand(vec![0x04, 0x14, 0x24, 0x34, 0x44, 0x54, 0x64, 0x74, 0x94, 0xa4]),
        3 => with_operand(vec![0x15, 0x25, 0x35, 0x45]),
    ];
    let body = prop::collection::vec((operation, number(), 0u8..3, 0u8..3), 1..16);
    body.prop_map(|body| {
        let ends = [(0x16, 0, 0, 0), (0x06, 0, 0, 0), (0x06, 1, 0, 0)];
        let instructions = body.into_iter().chain(ends).map(|(code, k, jt, jf)| {
            let k = match code {
                0x02 | 0x03 | 0x60 | 0x61 | 0x05 => k % 3,
                0x34 | 0x94 => k.max(1),
                _ => k,
            };
            Instruction { code, jt, jf, k }
        });
        Code::new(instructions.collect()).unwrap()
    })
}

/// Comparisons of a few fields, most of which go on to the next one or to a verdict, as those of a list do.
fn list_code() -> impl Strategy<Value = Code> {
    let load = select(vec![
        (0x30, 23),
        (0x30, 29),
        (0x30, 33),
        (0x30, 70),
        (0x48, 14),
        (0x48, 16),
    ]);
    let exit = || prop_oneof![4 => Just(0), 1 => 1usize..4, 2 => Just(100), 1 => Just(101)];
    let test = (
        load,
        select(vec![0x15, 0x15, 0x25, 0x35, 0x45]),
        0u32..7,
        exit(),
        exit(),
    );
    prop::collection::vec(test, 2..14).prop_map(|tests| {
        let mut listing = vec![(0xb1, 0, 0, 14)];
        for (at, ((load, offset), comparison, k, yes, no)) in tests.iter().copied().enumerate() {
            let to_verdicts = 2 * (tests.len() - 1 - at);
            let skip = |exit: usize| ((2 * exit).min(to_verdicts) + exit / 101) as u8;
            listing.extend([(load, 0, 0, offset), (comparison, skip(yes), skip(no), k)]);
        }
        listing.extend([(0x06, 0, 0, 1), (0x06, 0, 0, 0)]);
        let instruction = |(code, jt, jf, k)| Instruction { code, jt, jf, k };
        Code::new(listing.into_iter().map(instruction).collect()).unwrap()
    })
}

fn list_filter() -> impl Strategy<Value = String> {
    let side = select(vec!["", "", "src ", "dst "]);
    let item =
        (0..5, select(vec!["", "", "", "not "]), side, 0..4, 0..3).prop_map(|(kind, not, side, n, more)| {
            match kind {
                0 => format!("{not}{side}host 10.0.0.{n}"),
                1 => format!("{not}{side}host 2001:db8::{n}"),
                2 => format!("{not}{side}port {n}"),
                3 => format!("{not}tcp {side}port {n}"),
                _ => format!("{not}{side}portrange {n}-{}", n + more),
            }
        });
    let list = (
        prop::collection::vec(item, 2..7),
        select(vec![" or ", " or ", " and "]),
    );
    list.prop_map(|(items, join)| items.join(join))
}

fn calculation() -> impl Strategy<Value = String> {
    let protocol = || select(vec!["ip", "ip", "tcp", "udp", "ip6"]);
    let size = || select(vec![1, 1, 2, 4]);
    let leaf = prop_oneof![
        4 => (protocol(), 0..48, size()).prop_map(|(protocol, at, size)| format!("{protocol}[{at}:{size}]")),
        3 => number().prop_map(|k| k.to_string()),
        1 => Just("len".to_owned()),
    ];
    leaf.prop_recursive(4, 10, 2, move |inner| {
        let operator = select(vec!["+", "-", "*", "/", "%", "&", "|", "^", "<<", ">>"]);
        prop_oneof![
            6 => (inner.clone(), operator, inner.clone()).prop_map(|(a, operator, b)| format!("({a} {operator} {b})")),
            1 => (protocol(), inner, size()).prop_map(|(protocol, at, size)| format!("{protocol}[{at} & 63:{size}]")),
        ]
    })
}

fn calculating_filter() -> impl Strategy<Value = String> {
    let relation = || {
        let parts = (
            calculation(),
            select(vec!["=", "!=", ">", ">=", "<", "<="]),
            calculation(),
        );
        parts.prop_map(|(a, relation, b)| format!("{a} {relation} {b}"))
    };
    let two = (relation(), select(vec!["and", "or", "or not"]), relation());
    prop_oneof![
        relation(),
        two.prop_map(|(a, join, b)| format!("({a}) {join} ({b})"))
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]
    #[test]
    fn any_code_has_the_verdicts_of_the_interpreter(
        code in prop_oneof![code(), list_code()],
        shape in shapes(),
        cuts_tags: bool,
        excludes_later_fragments: bool,
    ) {
        let Some(fast_path) = FastPath::of(&code, Usage { cuts_tags, excludes_later_fragments }) else {
            prop_assert!(cuts_tags, "only tags can keep small code from the fast path");
            return Ok(());
        };
        let whole = shape.frame();
        let layers = Layers::of(&whole).unwrap();
        if excludes_later_fragments && layers.later_fragment {
            return Ok(());
        }
        let cut = if cuts_tags { 4 * layers.tags } else { 0 };
        for length in MIN_FRAME_BYTES + cut..=whole.len() {
            let (frame, wire_length) = (&whole[..length], length as u32 % 7);
            let view = FrameView::of(frame, &layers, cuts_tags, false);
            let verdict = fast_path.accepts(frame, cut, be16(frame, 12 + cut).unwrap(), wire_length);
            prop_assert_eq!(verdict, code.accepts(&view, wire_length), "{} bytes", length);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]
    #[test]
    fn calculations_and_lists_equal_libpcap_at_every_length(
        text in prop_oneof![3 => calculating_filter(), 1 => list_filter()],
        shapes in prop::collection::vec(shapes(), 6),
    ) {
        let filter = match compiled(&text, true) {
            Ok(filter) => filter,
            // A division by the constant 0, a shift by more than 31 bits, or a contradiction.
            Err(FilterError::RejectsAll | FilterError::Refused { .. } | FilterError::Syntax { .. }) => return Ok(()),
            Err(error) => return Err(TestCaseError::fail(error.to_string())),
        };
        prop_assert!(has_fast_path(&filter));
        let oracle = compile_with_libpcap(&text);
        for whole in shapes.iter().map(Shape::plain) {
            for frame in (0..=whole.len()).map(|length| &whole[..length]) {
                prop_assert_eq!(filter.matches(frame, frame.len() as u32), oracle.filter(frame), "{:?}", frame);
            }
        }
    }
}
