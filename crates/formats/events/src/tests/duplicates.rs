//! What tells two records of one flow and one millisecond apart.

use super::*;

/// Whether each line is marked, when one normalizer reads them in turn.
fn marks(mut format: Format, lines: &[&str]) -> Vec<bool> {
    let mut normalizer = normalizer();
    let mark = |line: &&str| match normalizer.normalize(&mut format, line.as_bytes(), NOW) {
        Ok(Normalized::Observation(observation)) => observation.duplication.is_some(),
        other => panic!("{other:?}"),
    };
    lines.iter().map(mark).collect()
}

#[test]
fn two_rules_on_one_packet_are_no_duplicates() {
    let alerts = lines("eve/protocols.json");
    let (first, second) = (alerts[0].as_str(), alerts[1].as_str());
    assert_eq!(
        marks(Format::Eve, &[first, second, first, second]),
        [false, false, true, true]
    );
}

#[test]
fn zeek_records_are_duplicates_only_of_their_like() {
    for (log, first, second) in [
        (
            "dns",
            r#""query":"a","qtype_name":"A""#,
            r#""query":"a","qtype_name":"AAAA""#,
        ),
        (
            "dns",
            r#""query":"a","qtype_name":"A""#,
            r#""query":"b","qtype_name":"A""#,
        ),
        ("http", r#""uri":"/a""#, r#""uri":"/b""#),
        ("files", r#""fuid":"F1""#, r#""fuid":"F2""#),
        ("notice", r#""note":"A""#, r#""note":"B""#),
        ("weird", r#""name":"a""#, r#""name":"b""#),
    ] {
        let (first, second) = (zeek_line(first), zeek_line(second));
        assert_eq!(
            marks(Format::zeek(log), &[&first, &second, &first]),
            [false, false, true],
            "{second}"
        );
    }
}
