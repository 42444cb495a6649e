//! What the head of a message says about its body (RFC 9112, section 6.3).

use std::borrow::Cow;
use std::collections::VecDeque;
use std::ops::Range;

use encoding_rs::Encoding;
use httparse::{EMPTY_HEADER, Header, ParserConfig, Request, Response, Status};

use super::{first_line, target_key};

const MAX_HEADERS: usize = 128;
const MAX_PIPELINED: usize = 1024;

/// What comes next in a body, with the bytes that are left of it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Framing {
    Length(u64),
    UntilClose,
    ChunkSize,
    Chunk(u64),
    ChunkEnd,
}

impl Framing {
    pub fn left(self) -> u64 {
        match self {
            Self::Length(left) | Self::Chunk(left) => left,
            Self::UntilClose => u64::MAX,
            Self::ChunkSize | Self::ChunkEnd => 0,
        }
    }
}

pub struct Head {
    pub framing: Framing,
    /// In lower case, without `chunked` and `identity`.
    pub codings: Vec<String>,
    pub is_partial: bool,
    pub doubt: Option<Doubt>,
    pub charset: Option<&'static Encoding>,
    /// The [`target_key`] of a request.
    pub target: Option<u64>,
    /// Whether it is a response that another one follows.
    pub is_interim: bool,
}

/// Why the body that a head announces may not follow.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Doubt {
    /// It may have been HEAD.
    UnknownRequest,
    ExpectsContinue,
}

impl Doubt {
    /// Whether `bytes` begin the next message. `None` if they are too few to tell.
    pub fn is_next_message(self, bytes: &[u8]) -> Option<bool> {
        if self == Self::UnknownRequest {
            return (!b"HTTP/1".starts_with(bytes)).then(|| bytes.starts_with(b"HTTP/1."));
        }
        let mut request = Request::new(&mut []);
        let is_invalid = request.parse(bytes).is_err();
        (is_invalid || request.version.is_some()).then_some(request.version.is_some())
    }
}

enum Method {
    Head,
    Connect,
    Other,
}

/// Remembers the requests that wait for a response.
#[derive(Default)]
pub struct Heads {
    waiting: VecDeque<Method>,
    /// Messages may be lost, so their order no longer pairs them.
    pub has_gap: bool,
    /// Whether a final response has followed the latest request.
    pub is_answered: bool,
}

impl Heads {
    /// `None` if `text` begins neither a request nor a response.
    pub fn parse(&mut self, text: &[u8]) -> Option<Status<Head>> {
        let mut headers = [EMPTY_HEADER; MAX_HEADERS];
        if text.starts_with(b"HTTP/") {
            let mut response = Response::new(&mut headers);
            // Browsers accept all of these.
            let parsed = ParserConfig::default()
                .allow_spaces_after_header_name_in_responses(true)
                .allow_obsolete_multiline_headers_in_responses(true)
                .allow_multiple_spaces_in_response_status_delimiters(true)
                .ignore_invalid_headers_in_responses(true)
                .parse_response(&mut response, text);
            if parsed == Ok(Status::Partial) {
                return Some(Status::Partial);
            }
            let code = response.code?;
            let method = if code >= 200 {
                self.waiting.pop_front().filter(|_| !self.has_gap)
            } else {
                None
            };
            self.is_answered |= code >= 200;
            let doubt = method.is_none().then_some(Doubt::UnknownRequest);
            parsed.ok()?;
            return Some(Status::Complete(match (method, code) {
                (Some(Method::Head), _) | (Some(Method::Connect), ..300) | (_, ..200 | 204 | 304) => Head {
                    is_interim: code < 200 && code != 101,
                    ..Head::new(&[], Framing::Length(0))?
                },
                _ => Head {
                    is_partial: code == 206 && !response.headers.iter().any(is_whole_range),
                    doubt,
                    ..Head::new(response.headers, Framing::UntilClose)?
                },
            }));
        }
        let target = request_target(first_line(text));
        if target.is_some() && !text.contains(&b'\n') {
            return Some(Status::Partial);
        }
        let plain = target
            .clone()
            .map_or(Cow::Borrowed(text), |target| with_plain_target(text, target));
        let mut request = Request::new(&mut headers);
        let parsed = request.parse(&plain);
        if parsed == Ok(Status::Partial) {
            return Some(Status::Partial);
        }
        self.waiting
            .push_back(match request.version.and(request.method)? {
                "HEAD" => Method::Head,
                "CONNECT" => Method::Connect,
                _ => Method::Other,
            });
        self.is_answered = false;
        self.waiting.truncate(MAX_PIPELINED);
        parsed.ok()?;
        let sent = target
            .map(|target| &text[target])
            .or(request.path.map(str::as_bytes));
        Some(Status::Complete(Head {
            target: sent.map(target_key),
            ..Head::new(request.headers, Framing::Length(0))?
        }))
    }
}

/// What follows a method in capitals, up to the version if the line has one.
fn request_target(line: &[u8]) -> Option<Range<usize>> {
    let method = line
        .iter()
        .position(|byte| !byte.is_ascii_uppercase())
        .filter(|end| *end > 0 && line[*end] == b' ')?;
    let end = memchr::memmem::rfind(line, b" HTTP/1.").filter(|end| *end > method);
    Some(method + 1..end.or((!line.ends_with(b"\n")).then_some(line.len()))?)
}

/// Servers accept spaces and bytes that are not ASCII in a target, and httparse does not.
fn with_plain_target(text: &[u8], target: Range<usize>) -> Cow<'_, [u8]> {
    let mut plain = Cow::Borrowed(text);
    for at in target.filter(|at| !text[*at].is_ascii_graphic()) {
        plain.to_mut()[at] = b'_';
    }
    plain
}

fn is_whole_range(header: &Header<'_>) -> bool {
    let value = String::from_utf8_lossy(header.value);
    let size = value
        .rsplit_once('/')
        .and_then(|(_, size)| size.parse::<u64>().ok());
    header.name.eq_ignore_ascii_case("content-range")
        && size.is_some_and(|size| size > 0 && value == format!("bytes 0-{}/{size}", size - 1))
}

impl Head {
    /// `None` if the length is invalid or ambiguous. Request smuggling must be seen as it was sent.
    fn new(headers: &[Header<'_>], default: Framing) -> Option<Self> {
        let values = |name: &str| {
            let named = headers
                .iter()
                .filter(|header| header.name.eq_ignore_ascii_case(name));
            let items = named.flat_map(|header| header.value.split(|byte| *byte == b','));
            Vec::from_iter(items.map(|item| String::from_utf8_lossy(item).trim().to_ascii_lowercase()))
        };
        let (mut transfer, mut lengths) = (values("transfer-encoding"), values("content-length"));
        lengths.dedup();
        let framing = match (transfer.pop_if(|last| last == "chunked"), &lengths[..]) {
            (Some(_), []) => Framing::ChunkSize,
            (None, [length]) => Framing::Length(length.parse().ok()?),
            (None, []) => default,
            _ => return None,
        };
        let mut codings = [values("content-encoding"), transfer].concat();
        codings.retain(|coding| !["", "identity"].contains(&coding.as_str()));
        let doubt = (values("expect") == ["100-continue"]).then_some(Doubt::ExpectsContinue);
        Some(Self {
            framing,
            codings,
            is_partial: false,
            doubt,
            charset: values("content-type").first().and_then(|type_| charset(type_)),
            target: None,
            is_interim: false,
        })
    }
}

/// The charset of a media type in lower case, such as `text/html; charset=gbk`.
fn charset(media_type: &str) -> Option<&'static Encoding> {
    let label = media_type
        .split(';')
        .find_map(|parameter| parameter.trim().strip_prefix("charset="))?;
    Encoding::for_label_no_replacement(label.trim_matches(['"', '\'']).as_bytes())
}
