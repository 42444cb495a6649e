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

/// The extracted bytes, and the problems in one text.
fn extracted(frames: &[Vec<u8>], wanted: Extract) -> (String, String) {
    let (file, mut bytes) = (pcapng(frames, 0, &[]), Vec::new());
    let transcript = Transcript::find(&file, &Selection::default()).unwrap();
    assert_eq!(transcript.connections, 1);
    let problems = transcript.extract(&file, wanted, &mut |more| {
        bytes.extend(more);
        ControlFlow::Continue(())
    });
    (String::from_utf8(bytes).unwrap(), problems.unwrap().join("; "))
}

#[track_caller]
fn assert_extracts(frames: &[Vec<u8>], wanted: Extract, bytes: &str, problem: &str) {
    let (found, problems) = extracted(frames, wanted);
    assert!(
        found == bytes && problems.contains(problem) && problems.is_empty() == problem.is_empty(),
        "{found:?}, {problems:?}"
    );
}

const OF_CLIENT: Extract = Extract::Side(Side::Client);
const OF_SERVER: Extract = Extract::Side(Side::Server);

/// The server greets, the client asks, the server replies, and both close.
fn closed() -> Vec<Vec<u8>> {
    let (mut connection, mut frames) = open();
    for (side, flags, text) in [
        (SERVER, "A", "hi "),
        (CLIENT, "A", "ask"),
        (SERVER, "A", "reply"),
        (CLIENT, "FA", ""),
        (SERVER, "FA", ""),
        (CLIENT, "A", ""),
    ] {
        frames.push(connection.send(side, flags, text.as_bytes()));
    }
    frames
}

#[test]
fn only_the_syn_ack_that_the_client_acknowledges_counts() {
    for distance in [-900_000_000, -20, 2, 900_000_000] {
        for place in 1..=2 {
            let (mut frames, other) = (closed(), |bytes| open().0.ahead(SERVER, distance, "SA", bytes));
            frames.insert(place, other(b""));
            assert_eq!(shown(&frames), "<hi |>ask|<reply|Closed|Closed");
            assert_extracts(&frames, OF_SERVER, "hi reply", "");
            assert_extracts(&frames[1..], OF_SERVER, "hi reply", "");
            frames[place] = other(b"forged");
            assert_eq!(shown(&frames), "StraySyn|?forged|<hi |>ask|<reply|Closed|Closed");
        }
    }
}

#[test]
fn late_syn_or_syn_ack_begins_no_other_connection() {
    for (late, place) in (0..2).flat_map(|late| (2..9).map(move |place| (late, place))) {
        let mut frames = closed();
        frames[late..=place].rotate_left(1);
        assert_extracts(&frames, OF_CLIENT, "ask", "");
        assert_extracts(&frames, OF_SERVER, "hi reply", "");
    }
}

#[test]
fn probe_with_any_byte_changes_nothing_also_after_the_fin() {
    let (mut connection, mut frames) = open();
    for (flags, text) in [("A", ""), ("A", "ask"), ("FA", "")] {
        frames.extend([
            connection.send(CLIENT, flags, text.as_bytes()),
            connection.send(SERVER, "A", b""),
            connection.ahead(CLIENT, -1, "A", b"X"),
        ]);
    }
    assert_extracts(&frames, OF_CLIENT, "ask", "");
}

#[test]
fn single_byte_that_is_no_probe_is_data_or_a_conflict() {
    let (mut connection, frames) = open();
    let [ask, last] = [&b"as"[..], b"k"].map(|bytes| connection.send(CLIENT, "A", bytes));
    let (other, ack) = (
        connection.ahead(CLIENT, -1, "A", b"X"),
        connection.send(SERVER, "A", b""),
    );
    let fin = connection.send(CLIENT, "FA", b"");
    let with = |more: [&Vec<u8>; 5]| [frames.clone(), more.map(Vec::clone).into()].concat();
    assert_extracts(&with([&ask, &ack, &last, &ack, &fin]), OF_CLIENT, "ask", "");
    assert_extracts(
        &with([&ask, &last, &other, &ack, &fin]),
        OF_CLIENT,
        "ask",
        "conflicting overlap",
    );
}

#[test]
fn side_without_its_start_or_end_is_written_and_reported() {
    let frames = closed();
    assert_extracts(&frames[..5], OF_SERVER, "hi ", "ends before the server closed");
    assert_extracts(&frames[..7], OF_CLIENT, "ask", "");
    assert_extracts(
        &frames[..7],
        OF_SERVER,
        "hi reply",
        "ends before the server closed",
    );
    assert_extracts(&frames[5..], OF_SERVER, "reply", "lacks the SYN of the server");
    let refusal = open().0.ahead(SERVER, 0, "RA", b"");
    assert_extracts(&[frames[0].clone(), refusal], OF_SERVER, "", "");
}

#[test]
fn only_a_valid_reset_or_a_last_fin_ends_a_side_and_its_body() {
    const HEAD: &str = "HTTP/1.0 200 OK\r\n\r\n";
    for (distance, flags, later, of_side, of_body) in [
        (0, "R", "", "", ""),
        (0, "FA", "", "", ""),
        (0, "A", "", "ends before", "lacks its end"),
        (-1000, "R", "", "ends before", "lacks its end"),
        (9, "R", "", "lacks 9 bytes", "lacks 9 bytes"),
        (0, "R", "more", "ends before", "lacks its end"),
        (0, "FA", "more", "ends before", "lacks its end"),
    ] {
        let (mut connection, mut frames) = open();
        frames.push(connection.send(SERVER, "A", format!("{HEAD}body").as_bytes()));
        frames.push(connection.ahead(SERVER, distance, flags, b""));
        frames.extend((!later.is_empty()).then(|| connection.send(SERVER, "A", later.as_bytes())));
        assert_extracts(&frames, OF_SERVER, &format!("{HEAD}body{later}"), of_side);
        assert_extracts(&frames, Extract::Body(1), &format!("body{later}"), of_body);
    }
}

#[test]
fn body_without_a_length_is_incomplete_when_its_receiver_aborts() {
    let (mut connection, mut frames) = open();
    frames.push(connection.send(SERVER, "A", b"HTTP/1.0 200 OK\r\n\r\nbody"));
    frames.push(connection.send(CLIENT, "RA", b""));
    assert_extracts(&frames, Extract::Body(1), "body", "lacks its end");
}

#[test]
fn fin_ends_nothing_when_later_bytes_are_acknowledged() {
    let (mut connection, mut frames) = open();
    let text = "HTTP/1.0 200 OK\r\n\r\nbody";
    frames.push(connection.send(SERVER, "A", text.as_bytes()));
    frames.push(connection.ahead(SERVER, 0, "FA", b""));
    connection.send(SERVER, "A", b"lost");
    frames.push(connection.send(CLIENT, "A", b""));
    assert_extracts(&frames, OF_SERVER, text, "lacks 4 bytes");
    assert_extracts(&frames, Extract::Body(1), "body", "lacks 4 bytes");
}

#[test]
fn times_count_from_the_earliest_packet() {
    let mut file = pcapng(&dialogue(), 0, &[]);
    let second = |number: u32| (number * 1_000_000_000).to_le_bytes();
    let at = file.windows(4).position(|bytes| bytes == second(1)).unwrap();
    file[at..at + 4].copy_from_slice(&second(3));
    let transcript = Transcript::find(&file, &Selection::default()).unwrap();
    assert_eq!(transcript.start().unwrap().as_second(), 2);
}
