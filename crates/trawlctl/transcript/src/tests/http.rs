use std::io::Read;

use flate2::Compression;
use flate2::read::{DeflateEncoder, GzEncoder, ZlibEncoder};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

use super::*;

const HELLO: &[u8] = b"hello hello hello";
const HELLO_BROTLI: &[u8] = b"\x1f\x10\0\0\x24\x40\x6a\x10\x64\xea\xf0\x9c\x1e";
const CHUNKED: &[u8] = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";

fn all(mut encoder: impl Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    encoder.read_to_end(&mut bytes).unwrap();
    bytes
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    all(GzEncoder::new(bytes, Compression::default()))
}

fn response(coding: &str, body: &[u8]) -> Vec<u8> {
    let head = format!(
        "HTTP/1.1 200 OK\r\nContent-Encoding: {coding}\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    [head.as_bytes(), body].concat()
}

fn served(stream: &[u8], segment_bytes: usize) -> Vec<Vec<u8>> {
    exchange(&Vec::from_iter(
        stream.chunks(segment_bytes).map(|part| (SERVER, part)),
    ))
}

/// From the first body on.
fn body(frames: &[Vec<u8>], trigger: u64) -> String {
    marked(frames, trigger)
        .split_once("Body 1|")
        .expect("a body")
        .1
        .into()
}

#[test]
fn decompresses_each_coding() {
    for (coding, bytes) in [
        ("GZIP", gzip(HELLO)),
        ("deflate", all(ZlibEncoder::new(HELLO, Compression::default()))),
        ("deflate", all(DeflateEncoder::new(HELLO, Compression::default()))),
        ("br", HELLO_BROTLI.into()),
        ("zstd", compress_to_vec(HELLO, CompressionLevel::Fastest)),
        ("identity", HELLO.into()),
    ] {
        assert_eq!(
            body(&served(&response(coding, &bytes), 999), 4),
            "<[hello hello hello]",
            "{coding}"
        );
    }
}

#[test]
fn unchunks_at_every_segment_size() {
    let stream = [
        CHUNKED,
        b"3\r\nuni\r\n2\r\non\r\n0\r\nSum: 1\r\n\r\n",
        &response("gzip", &gzip(HELLO)),
    ]
    .concat();
    for size in 1..stream.len() {
        let text = body(&served(&stream, size), 0);
        assert!(
            text.starts_with("<union|<Sum: 1|<|<HTTP/1.1") && text.ends_with("Body 2|<hello hello hello"),
            "{size}: {text}"
        );
    }
}

#[test]
fn answers_to_head_and_interim_responses_have_no_body() {
    let frames = exchange(&[
        (CLIENT, b"HEAD / HTTP/1.1\r\n\r\nGET / HTTP/1.1\r\n\r\n"),
        (
            SERVER,
            b"HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n",
        ),
        (SERVER, &response("gzip", &gzip(HELLO))),
    ]);
    assert_eq!(body(&frames, 0), "<hello hello hello");
}

#[test]
fn body_without_length_is_whole_only_at_the_close() {
    let (mut connection, mut frames) = open();
    frames.push(connection.send(SERVER, "A", b"HTTP/1.0 200 OK\r\n\r\nall"));
    assert!(body(&frames, 0).contains("ends early"));
    frames.push(connection.send(SERVER, "FA", b""));
    assert_eq!(body(&frames, 0), "<all|Closed");
}

#[test]
fn decoding_hides_no_bytes_that_it_cannot_decode() {
    for stream in [
        response("gzip", b"secret"),
        response("br", b"\x11secret"),
        response("rot13", b"secret"),
        response("gzip", &[&gzip(HELLO), &b"secret"[..]].concat()),
        response("br", &[HELLO_BROTLI, b"secret"].concat()),
        [CHUNKED, b"secret\r\n"].concat(),
        [CHUNKED, b"1\r\nasecret"].concat(),
        [CHUNKED, b"1;secret\r\na\r\n"].concat(),
    ] {
        let text = body(&served(&stream, 999), 0);
        assert!(text.contains("secret") && text.contains("BadBody"), "{text}");
    }
    let smuggled = b"POST / HTTP/1.1\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\nG";
    assert!(shown(&exchange(&[(CLIENT, smuggled)])).ends_with("ambiguous\")|>0|>|>G"));
}

#[test]
fn gap_in_one_body_leaves_the_next_decoded() {
    let whole = response("gzip", &gzip(HELLO));
    let mut frames = served(&whole.repeat(2), 1);
    frames.remove(whole.len() - 2);
    let text = body(&frames, 0);
    assert!(
        text.contains("past a gap") && text.contains("Gap(1)") && text.ends_with("Body 2|<hello hello hello"),
        "{text}"
    );
}

#[test]
fn bodies_that_expand_without_end_are_cut() {
    // A zstd frame of blocks that each repeat one byte 128 Ki times, and 64 MiB of zeros in Brotli.
    let zstd = [b"\x28\xb5\x2f\xfd\0\x58".to_vec(), b"\x02\0\x10a".repeat(8192)].concat();
    let brotli = b"\xcf\xff\xff\x7f\0\x24\0\xe2\xb1\x40\x72\xef\xff\xf9\xff\xff\x0f\x80\x04\x40\x1c\x16\x80\xee\xfd\x3f\
        \xff\xff\xff\x01\x90\0\x88\xc3\x02\xd0\xbd\xff\xcf\xff\xff\x7f\0\x12\0\x71\x58\0\xba\xf7\xff";
    for (coding, bomb) in [
        ("gzip", gzip(&vec![0; 1 << 20]).repeat(40)),
        ("zstd", zstd),
        ("br", brotli.into()),
    ] {
        let file = pcapng(&served(&response(coding, &bomb).repeat(3), 9000), 0, &[]);
        let (mut bytes, mut problems) = (0, Vec::new());
        let read =
            Transcript::find(&file, &Selection::default())
                .unwrap()
                .pieces(&file, true, &mut |piece| {
                    match piece.content {
                        Content::Data(data) => bytes += data.len(),
                        Content::Note(Note::BadBody(why)) => problems.push(why.ends_with("expands too much")),
                        _ => {}
                    }
                    ControlFlow::Continue(())
                });
        assert!(
            read.is_ok() && (16 << 20..21 << 20).contains(&bytes),
            "{coding}: {bytes}"
        );
        assert_eq!(problems, [true; 3], "{coding}");
    }
}

#[test]
fn decodes_responses_that_only_browsers_accept() {
    for odd in ["X : 1", "X: 1\r\n 2", "no colon"] {
        let stream = response(&format!("gzip\r\n{odd}"), &gzip(HELLO));
        assert_eq!(body(&served(&stream, 999), 0), "<hello hello hello");
    }
}

#[test]
fn stops_decompressing_after_many_damaged_bodies() {
    let stream = response("zstd", b"\x28\xb5\x2f\xfd\0\x58\x02\0\x10a").repeat(20);
    assert_eq!(
        shown(&served(&stream, 999))
            .matches("earlier ones are damaged")
            .count(),
        4
    );
}

const GET: (usize, &[u8]) = (CLIENT, b"GET / HTTP/1.1\r\n\r\n");
const OK: (usize, &[u8]) = (SERVER, b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n");
const WHOLE: (usize, &[u8]) = (SERVER, b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello");

#[test]
fn lost_message_does_not_shift_the_answer_to_head() {
    let head = (CLIENT, &b"HEAD / HTTP/1.1\r\n\r\n"[..]);
    for (segments, lost) in [
        (&[head, GET, OK, WHOLE][..], 0),
        (&[head, OK, GET, WHOLE], 1),
        (&[GET, WHOLE, head, OK, GET, WHOLE], 1),
    ] {
        let mut frames = exchange(segments);
        frames.remove(3 + lost);
        assert_eq!(body(&frames, 0), "<hello");
    }
}

#[test]
fn refused_request_has_a_body_only_if_it_is_sent() {
    let post = (
        CLIENT,
        &b"POST / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n"[..],
    );
    let refusal = (SERVER, &b"HTTP/1.1 417 No\r\nContent-Length: 0\r\n\r\n"[..]);
    assert_eq!(body(&exchange(&[post, refusal, GET, WHOLE]), 0), "<hello");
    assert_eq!(body(&exchange(&[post, refusal, (CLIENT, b"{}")]), 0), ">{}");
    assert!(!shown(&exchange(&[post, refusal])).contains("Body"));
    assert!(body(&exchange(&[post]), 0).contains("ends early"));
}

#[test]
fn range_is_a_problem_unless_it_is_the_whole_file() {
    for (range, is_part) in [
        ("5-7/8", true),
        ("0-2/4", true),
        ("0-2/*", true),
        ("0-2/3", false),
    ] {
        let text = format!("HTTP/1.1 206 OK\r\nContent-Range: bytes {range}\r\nContent-Length: 3\r\n\r\nabc");
        assert_eq!(
            body(&served(text.as_bytes(), 999), 0).contains("only a part"),
            is_part,
            "{range}"
        );
    }
}

#[test]
fn mislabelled_body_is_left_as_sent() {
    let text = body(&served(&response("gzip", b"plain text here"), 999), 0);
    assert!(text.ends_with("left as sent\")|<plain text here"), "{text}");
}
