use super::*;

fn dialogue() -> Vec<Vec<u8>> {
    exchange(&[
        (CLIENT, b"ab"),
        (CLIENT, b"cde"),
        (CLIENT, b"fg"),
        (SERVER, b"ok"),
    ])
}

#[test]
fn marks_lost_bytes_at_start_middle_and_end() {
    for (lost, expected) in [
        (3, "Gap(2)|>cdefg|<ok"),
        (4, ">ab|Gap(3)|>fg|<ok"),
        (5, ">abcde|<ok|Gap(2)"),
    ] {
        let mut frames = dialogue();
        frames.remove(lost);
        assert_eq!(shown(&frames), expected);
    }
}

#[test]
fn one_way_mirror_shows_how_much_the_other_side_sent() {
    let frames = exchange(&[(CLIENT, b"ab"), (SERVER, b"hello"), (CLIENT, b"")]);
    assert_eq!(
        shown(&[0, 2, 3, 5].map(|index| frames[index].clone())),
        ">ab|Gap(5)"
    );
}

#[test]
fn reversed_packets_give_the_same_conversation() {
    let mut frames = dialogue();
    frames.reverse();
    assert_eq!(shown(&frames), ">abcdefg|<ok");
    assert_eq!(shown(&frames[..4]), ">abcdefg|<ok", "without the handshake");
}

#[test]
fn marks_what_snaplen_has_cut_and_ignores_padding() {
    let mut frames = dialogue();
    frames[3].resize(60, 0);
    frames[4].truncate(55);
    assert_eq!(shown(&frames), ">abc|Truncated(2)|>fg|<ok");
    frames[4].truncate(40);
    assert_eq!(shown(&frames), "BadHeader|>ab|Gap(3)|>fg|<ok");
}

#[test]
fn shows_both_versions_of_a_conflicting_overlap() {
    let (mut connection, mut frames) = open();
    frames.extend([
        connection.send(CLIENT, "A", b"a good"),
        connection.ahead(CLIENT, -4, "A", b"evil one"),
    ]);
    assert_eq!(shown(&frames), "Contradicted|>a good one|Conflict|?evil one");
}

#[test]
fn keepalive_is_no_conflict_and_reset_hides_nothing() {
    let (mut connection, mut frames) = open();
    frames.extend([
        connection.send(CLIENT, "A", b"ab"),
        connection.send(SERVER, "A", b""),
        connection.ahead(CLIENT, -1, "A", &[0]),
        connection.ahead(CLIENT, 0, "R", b"why"),
        connection.send(CLIENT, "FA", b"cd"),
    ]);
    assert_eq!(shown(&frames), ">ab|Reset|?why|>cd|Closed");
}

#[test]
fn stray_segment_does_not_displace_the_stream() {
    for distance in [1 << 30, -1000] {
        let mut frames = dialogue();
        frames.insert(4, open().0.ahead(CLIENT, distance, "A", b"stray"));
        assert_eq!(shown(&frames), ">ab|OutOfPlace|?stray|>cdefg|<ok");
    }
}

#[test]
fn segment_later_than_the_lookahead_is_still_shown() {
    let mut frames = dialogue();
    let late = frames.remove(4);
    frames.extend(vec![frames[2].clone(); 66_000]);
    frames.push(late);
    assert_eq!(shown(&frames), ">ab|Gap(3)|>fg|<ok|OutOfPlace|?cde");
}

#[test]
fn unanswered_syn_does_not_end_the_connection() {
    for flags in ["S", "SA"] {
        let mut frames = dialogue();
        frames.insert(
            4,
            Connection {
                port: 40_000,
                next: [77_777; 2],
            }
            .send(CLIENT, flags, b""),
        );
        assert_eq!(shown(&frames), ">ab|StraySyn|>cdefg|<ok");
    }
}
