use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

const OK: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

fn get(path: &str) -> Vec<u8> {
    format!("GET {path} HTTP/1.1\r\n\r\n").into()
}

fn requests(paths: &[&str]) -> Vec<Vec<u8>> {
    let all = Vec::from_iter(paths.iter().map(|path| get(path)));
    exchange(&Vec::from_iter(
        all.iter()
            .flat_map(|request| [(CLIENT, &request[..]), (SERVER, OK)]),
    ))
}

fn alert(options: &str, url: Option<&str>, tx_id: u64) -> Value {
    let transaction = url.map_or(json!({}), |url| json!({"http": {"url": url}}));
    json!({"rule": format!("alert tcp any any -> any any ({options} sid:1;)"), "direction": "to_server",
        "flowStart": "1970-01-01T00:00:01Z", "txId": url.map(|_| tx_id), "transaction": transaction})
}

/// The last packet is the trigger.
fn file(frames: &[Vec<u8>], alert: &Value) -> Vec<u8> {
    let comments = [
        "trawl trigger flow TCP 192.0.2.1:40000 -> 198.51.100.1:80".into(),
        format!("trawl match {alert}"),
    ];
    pcapng(frames, frames.len() as u64, &comments)
}

/// The numbers and texts of the rows that are highlighted and not empty.
fn highlighted(frames: &[Vec<u8>], alert: &Value) -> Vec<String> {
    let file = file(frames, alert);
    let rows = rows_of(
        &Transcript::find(&file, &Selection::default()).unwrap(),
        &file,
        TEXT,
    );
    let rows = rows
        .split('|')
        .enumerate()
        .filter(|(_, row)| row.contains('[') && !row.ends_with("[]"));
    rows.map(|(number, row)| format!("{number} {row}")).collect()
}

#[test]
fn request_that_matched_is_highlighted_and_not_the_trigger_packet() {
    let frames = requests(&["/Secret", "/harmless"]);
    for alert in [
        alert(
            r#"http.uri; content:"/se|63|ret"; nocase; content:!"harm";"#,
            Some("/Secret"),
            0,
        ),
        alert(r#"content:"/Secret";"#, None, 0),
    ] {
        assert_eq!(highlighted(&frames, &alert), ["0 >[GET {/Secret} HTTP/1.1]"]);
    }
    let old_file = pcapng(&frames, 6, &[]);
    assert!(
        !rows_of(
            &Transcript::find(&old_file, &Selection::default()).unwrap(),
            &old_file,
            TEXT
        )
        .contains('[')
    );
}

#[test]
fn equal_requests_are_told_apart_by_their_number_or_not_at_all() {
    let (frames, mut second) = (requests(&["/a", "/a", "/a"]), alert("http.uri;", Some("/a"), 1));
    assert_eq!(highlighted(&frames, &second), ["7 >[GET /a HTTP/1.1]"]);
    let mut lossy = frames.clone();
    lossy.remove(3);
    assert_eq!(highlighted(&lossy, &second), [""; 0]);
    assert_eq!(highlighted(&frames[3..], &second), [""; 0]);
    assert_eq!(highlighted(&frames, &alert(r#"content:"/a";"#, None, 0)), [""; 0]);

    second["direction"] = "to_client".into();
    assert_eq!(
        highlighted(&frames, &second),
        ["9 <[HTTP/1.1 200 OK]", "10 <[Content-Length: 2]", "13 <[ok]"]
    );
    second["flowStart"] = "1970-01-01T00:00:05Z".into();
    assert_eq!(
        highlighted(&frames, &second),
        [""; 0],
        "Suricata began within the connection"
    );
}

#[test]
fn pipelined_request_is_highlighted_without_its_neighbours() {
    let frames = exchange(&[
        (CLIENT, &[get("/a"), get("/b"), b"junk".into()].concat()),
        (SERVER, OK),
    ]);
    assert_eq!(
        highlighted(&frames, &alert("http.uri;", Some("/b"), 1)),
        ["2 >[GET /b HTTP/1.1]"]
    );
}

#[test]
fn content_of_a_decoded_buffer_is_marked_only_in_the_transaction() {
    let mut alert = alert(r#"smb.share; content:"I|00|P|00|C|00|";"#, None, 0);
    alert["transaction"] =
        json!({"smb": {"share": "\\\\a\\IPC$\u{1b}", "headers": [{"name": "a", "value": "b"}]}});
    let file = file(&exchange(&[(CLIENT, b"I\0P\0C\0")]), &alert);
    let matched = Transcript::find(&file, &Selection::default())
        .unwrap()
        .matched()
        .unwrap();
    let field = |name| matched.fields.iter().find(|field| field.name == name).unwrap();
    let share = field("smb.share");
    assert_eq!(
        (
            &share.value[share.contents[0].clone()],
            &*field("smb.headers").value
        ),
        ("IPC", "a: b")
    );
    assert!(share.value.ends_with('·') && matched.remarks[0].starts_with("nothing is highlighted"));
}

#[test]
fn option_that_selects_no_buffer_keeps_the_highlight() {
    let frames = exchange(&[(CLIENT, b"secret")]);
    for option in [
        "tag:session,10,packets",
        "xbits:set,a,track ip_src",
        "tcp.flags:A+",
        "ttl:>1",
        "ssl_state:client_hello",
    ] {
        let mut alert = alert(&format!(r#"content:"secret"; {option};"#), None, 0);
        alert["transaction"] = json!({"tls": {"version": "UNDETERMINED"}});
        assert_eq!(highlighted(&frames, &alert), ["0 >[{secret}]"], "{option}");
    }
}

/// What a capture has of an alert that is not archived.
fn rule_alone(options: &str) -> Value {
    json!({"rule": format!("alert tcp any any -> any any ({options} sid:1;)")})
}

#[test]
fn rule_alone_finds_its_message_on_the_side_of_the_alert() {
    let frames = requests(&["/Secret", "/harmless"]);
    for options in [r#"content:"/Secret";"#, r#"http.uri; content:"/Secret";"#] {
        assert_eq!(
            highlighted(&frames, &rule_alone(options)),
            ["0 >[GET {/Secret} HTTP/1.1]"]
        );
    }
    assert_eq!(
        highlighted(&frames[..5], &rule_alone(r#"content:"200 OK";"#)),
        [""; 0]
    );
}

#[test]
fn rule_without_content_marks_the_payload_of_the_trigger_packet() {
    let frames = exchange(&[(CLIENT, b"one\n"), (SERVER, b"ok\n"), (CLIENT, b"two\n")]);
    for frames in [&frames[..], &frames[3..]] {
        assert_eq!(highlighted(frames, &rule_alone("dsize:4;")), ["2 >[two]"]);
    }
}

#[test]
fn transcript_says_why_nothing_is_highlighted() {
    let frames = requests(&["/a", "/a"]);
    let of_alert = ["trawl trigger SuricataAlert at 1970-01-01T00:00:01Z".to_owned()];
    let mut lossy = frames.clone();
    lossy.remove(3);
    let content = rule_alone(r#"content:"/a";"#);
    for (file, why) in [
        (pcapng(&frames, 6, &of_alert), "the whole text of the rule"),
        (file(&frames[..3], &rule_alone("flags:A;")), "has no payload"),
        (file(&frames, &content), "several messages"),
        (file(&frames, &rule_alone(r#"content:"/b";"#)), "no message"),
        (file(&frames[3..], &content), "the start of the connection"),
        (file(&lossy, &content), "are missing"),
    ] {
        let found = Transcript::find(&file, &Selection::default()).unwrap();
        let remark = found.matched().unwrap().remarks.pop().unwrap();
        assert!(
            remark.starts_with("nothing is highlighted") && remark.contains(why),
            "{remark}"
        );
    }
}

#[test]
fn another_flow_of_the_file_gets_no_match() {
    let mut other = Connection {
        port: 1234,
        next: [0; 2],
    };
    let frames = [
        other.handshake(),
        vec![other.send(CLIENT, "A", &get("/a"))],
        requests(&["/a"]),
    ]
    .concat();
    let file = file(&frames, &alert("http.uri;", Some("/a"), 0));
    assert!(
        Transcript::find(&file, &flow("192.0.2.1:1234"))
            .unwrap()
            .matched()
            .is_none()
    );
}

#[test]
fn alert_decides_who_the_client_is_without_a_handshake() {
    let mut alert = alert("", None, 0);
    alert["direction"] = "to_client".into();
    let found = Transcript::find(&file(&requests(&["/"])[3..], &alert), &Selection::default()).unwrap();
    assert_eq!(found.endpoint(Side::Client), "198.51.100.1:80");
}

#[test]
fn upload_behind_an_odd_request_line_is_a_body() {
    let proxy = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x04\n\x01\x02\x03POST /".as_slice();
    for start in [b"POST /caf\xe9".as_slice(), b"POST /a b", proxy] {
        let request = [start, b" HTTP/1.1\r\nContent-Length: 6\r\n\r\nupload"].concat();
        for size in [20, 999] {
            let frames = exchange(&Vec::from_iter(request.chunks(size).map(|part| (CLIENT, part))));
            assert!(shown(&frames).ends_with("Body 1|>upload"), "{}", shown(&frames));
        }
    }
    assert!(shown(&exchange(&[(CLIENT, b"G\x01T / HTTP/1.1\r\n\r\n")])).contains("BadBody"));
}

fn served(media_type: &str, length: usize, body: &[u8]) -> String {
    let head = format!("HTTP/1.1 200 OK\r\nContent-Type: {media_type}\r\nContent-Length: {length}\r\n\r\n");
    let (first, rest) = body.split_at(body.len() - 1);
    let text = shown(&exchange(&[
        (CLIENT, &get("/")),
        (SERVER, head.as_bytes()),
        (SERVER, first),
        (SERVER, rest),
    ]));
    text.split_once("Body 1|").unwrap().1.into()
}

#[test]
fn declared_charset_is_used() {
    for (charset, bytes, text) in [
        ("Windows-1251", b"\xcf\xe0\xf0\xee\xeb\xfc".as_slice(), "<Пароль"),
        ("\"gbk\"", b"\xc4\xbf\xc2\xbc", "<目录"),
        ("utf-16le", b"o\0k\0", "<ok"),
        ("nonsense", b"ok\xff", "<ok·"),
    ] {
        assert_eq!(
            served(&format!("text/html; charset={charset}"), bytes.len(), bytes),
            text
        );
    }
}

#[test]
fn binary_body_is_one_line_with_a_hash_only_if_it_is_whole() {
    use sha2::Digest;
    let image = b"\x89PNG\r\n\x1a\n\0\0\0\0";
    let hash = hex::encode(sha2::Sha256::digest(image));
    assert_eq!(
        served("text/html; charset=utf-8", 12, image),
        format!("binary: image/png, 12 bytes, SHA-256 {hash}")
    );
    assert!(served("image/png", 99, image).ends_with("12 bytes, incomplete and so without a hash"));
}

proptest! {
    #[test]
    fn any_content_marks_whole_characters(content in prop::collection::vec(any::<u8>(), 1..3), line in "\\PC{0,9}", is_hex: bool) {
        let sent = [line.as_bytes(), &content, line.as_bytes()].concat();
        let rule = format!(r#"content:"|{}|"; nocase;"#, hex::encode(&content));
        let file = file(&exchange(&[(CLIENT, &sent)]), &alert(&rule, None, 0));
        let transcript = Transcript::find(&file, &Selection::default()).unwrap();
        let rows = rows_of(&transcript, &file, Format { is_hex, ..TEXT });
        prop_assert!(rows.contains('['));
    }
}

#[test]
fn false_charset_and_binary_parts_hide_no_text() {
    let form = [&b"--b\r\n\r\nwhoami\r\n--b\r\n\r\n"[..], &[0; 600]].concat();
    for (type_, body) in [
        ("text/html; charset=utf-16le", &b"whoami"[..]),
        ("text/plain", b"\0\0\0\0\0\0\0\0whoami"),
        ("multipart/form-data", &form),
    ] {
        let shown = served(type_, body.len(), body);
        assert!(shown.contains("whoami"), "{shown}");
    }
}
