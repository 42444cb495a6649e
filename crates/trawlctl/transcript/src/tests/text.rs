use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

#[test]
fn escapes_and_bidi_controls_stay_text() {
    let text = "\x1b[2J\r\x08\u{9b}\u{202e}\u{2066}\u{61c}\u{200b}\u{e0041} \\\"é日\r\n";
    assert_eq!(
        shown(&exchange(&[(CLIENT, text.as_bytes())])),
        r#">·[2J··\u{9b}\u{202e}\u{2066}\u{61c}\u{200b}\u{e0041} \"é日"#
    );
}

#[test]
fn hex_offsets_count_the_bytes_of_a_gap() {
    let mut frames = exchange(&[(CLIENT, &[0; 32]), (CLIENT, b"a"), (CLIENT, b"\x1bc")]);
    frames.remove(3);
    let hex = render(
        &pcapng(&frames, 5, &[]),
        &Selection::default(),
        Format { is_hex: true, ..TEXT },
    );
    assert_eq!(hex, format!("Gap(32)|>00000020  61 [1b 63]{:41}a.c", ""));
}

#[test]
fn pages_have_each_line_once_and_open_at_the_trigger() {
    let lines = Vec::from_iter((0..2500).map(|number| format!("{number}\n")));
    let file = pcapng(
        &exchange(&Vec::from_iter(
            lines.iter().map(|line| (SERVER, line.as_bytes())),
        )),
        1500,
        &[],
    );
    let transcript = with_trigger_highlighted(&file, &Selection::default());
    let pages = [Some(1), None, Some(99)].map(|number| transcript.page(&file, TEXT, number).unwrap());
    assert_eq!(
        pages.each_ref().map(|page| (page.number, page.has_more)),
        [(1, true), (2, true), (3, false)]
    );
    let found = pages
        .iter()
        .flat_map(|page| &page.rows[1..])
        .map(|row| match row {
            Row::Line(line) => format!("{}\n", line.text),
            _ => panic!("{row:?}"),
        });
    assert_eq!(Vec::from_iter(found), lines);
}

#[test]
fn packet_is_the_same_place_in_text_and_in_hex() {
    let lines = Vec::from_iter((0..2500).map(|number| format!("{number:047}\n")));
    let segments = Vec::from_iter(lines.iter().map(|line| (SERVER, line.as_bytes())));
    let file = pcapng(&exchange(&segments), 0, &[]);
    let transcript = Transcript::find(&file, &Selection::default()).unwrap();
    let packet = transcript.page(&file, TEXT, Some(3)).unwrap().rows[1]
        .packet()
        .unwrap();
    for (is_hex, number) in [(true, 7), (false, 3)] {
        let page = transcript
            .page_at(&file, Format { is_hex, ..TEXT }, packet)
            .unwrap();
        assert_eq!(
            (page.number, page.row_at(packet).unwrap().packet()),
            (number, Some(packet))
        );
    }
}

#[test]
fn page_counts_the_problems_before_it() {
    let mut frames = exchange(&[(CLIENT, b"lost"), (CLIENT, &[b'\n'; 1500]), (CLIENT, b"trigger")]);
    frames.remove(3);
    let file = pcapng(&frames, 5, &[]);
    let page = with_trigger_highlighted(&file, &Selection::default())
        .page(&file, TEXT, None)
        .unwrap();
    assert_eq!((page.number, page.earlier_problems), (2, 1));
}

proptest! {
    #[test]
    fn any_bytes_are_printable_however_packets_split_them(parts in vec(vec(any::<u8>(), 1..20), 3)) {
        let frames = exchange(&Vec::from_iter(parts.iter().map(|part| (CLIENT, &part[..]))));
        prop_assert_eq!(shown(&frames), shown(&exchange(&[(CLIENT, &parts.concat())])));
        prop_assert!(!marked(&frames, 5).contains(|c: char| c.is_control() && c != '\t'));
    }
}
