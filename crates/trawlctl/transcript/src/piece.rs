//! What a conversation consists of: bytes, and notes about them.

use std::fmt;
use std::ops::ControlFlow;

use encoding_rs::Encoding;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Client,
    Server,
}

impl Side {
    pub fn peer(self) -> Self {
        match self {
            Self::Client => Self::Server,
            Self::Server => Self::Client,
        }
    }
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Client => "client",
            Self::Server => "server",
        })
    }
}

/// The packet that a piece comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    pub side: Side,
    /// From 1, as in Wireshark.
    pub packet: u64,
    pub time_ns: Option<u64>,
    /// Whether the piece is part of what the alert has matched.
    pub is_match: bool,
}

impl Origin {
    pub(crate) fn with(self, content: Content<'_>) -> Piece<'_> {
        Piece {
            origin: self,
            content,
        }
    }

    /// A note that is not highlighted.
    pub(crate) fn note(self, note: Note) -> Piece<'static> {
        Self {
            is_match: false,
            ..self
        }
        .with(Content::Note(note))
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Piece<'a> {
    pub origin: Origin,
    pub content: Content<'a>,
}

pub type Sink<'a> = dyn FnMut(Piece<'_>) -> ControlFlow<()> + 'a;

#[derive(Clone, Copy, Debug)]
pub enum Content<'a> {
    /// The next bytes of its side.
    Data(&'a [u8]),
    /// Bytes that are no part of the stream. The note before them says why.
    Aside(&'a [u8]),
    Note(Note),
    /// Precedes each packet of a protocol other than TCP.
    Datagram,
    /// Ends what [`Note::Body`] has begun on this side.
    BodyEnd,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Note {
    /// This many bytes were sent, but no packet in the file has them.
    Gap(u64),
    /// This many bytes were cut from the end of a packet.
    Truncated(u64),
    /// Precedes bytes that a later packet contradicts. That packet gets [`Note::Conflict`].
    Contradicted,
    Conflict,
    StraySyn,
    OutOfPlace,
    BadFragments,
    BadHeader,
    Closed,
    Reset,
    Icmp {
        type_: u8,
        code: u8,
    },
    /// Begins an HTTP body. They are numbered from 1.
    Body {
        number: u64,
        is_chunked: bool,
        compression: Option<&'static str>,
        charset: Option<&'static Encoding>,
    },
    /// Stands for the bytes of a body that is no text.
    Binary(BinaryBody),
    ChunkExtension,
    BadBody(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BinaryBody {
    pub number: u64,
    /// By its first bytes.
    pub media_type: Option<&'static str>,
    pub size: u64,
    /// `None` if the file does not have exactly the bytes that were sent.
    pub sha256: Option<[u8; 32]>,
    /// The offset of a `content` of the alert's rule.
    pub content_at: Option<u64>,
}

impl fmt::Display for BinaryBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "binary: {}, {} bytes",
            self.media_type.unwrap_or("unknown type"),
            self.size
        )?;
        match self.sha256 {
            Some(hash) => write!(f, ", SHA-256 {}", hex::encode(hash))?,
            None => f.write_str(", incomplete and so without a hash")?,
        }
        self.content_at.map_or(Ok(()), |at| {
            write!(f, "; the rule's content is at offset {at:#x}")
        })
    }
}

impl Note {
    /// Whether the bytes around it may differ from what the receiver has read.
    pub fn is_problem(self) -> bool {
        !matches!(
            self,
            Self::Closed
                | Self::Reset
                | Self::Icmp { .. }
                | Self::Binary(_)
                | Self::Body { .. }
                | Self::ChunkExtension
                | Self::StraySyn
        )
    }

    pub fn describe(self, Origin { side, packet, .. }: Origin) -> String {
        let bytes = |count| format!("{count} byte{}", if count == 1 { "" } else { "s" });
        match self {
            Self::Gap(count) => format!("gap: the file lacks {} of the {side}", bytes(count)),
            Self::Truncated(count) => {
                format!("gap: packet {packet} is truncated, and lacks {}", bytes(count))
            }
            Self::Conflict => format!(
                "conflicting overlap: packet {packet} has other bytes than an earlier packet, and the receiver may have used either"
            ),
            Self::Contradicted => format!("conflicting overlap: a later packet contradicts packet {packet}"),
            Self::StraySyn => format!("packet {packet} is a SYN for another connection with these ports"),
            Self::OutOfPlace => format!("packet {packet} is too far out of order to be placed in the stream"),
            Self::BadFragments => {
                format!("IP fragments of packet {packet} are missing, or contradict each other")
            }
            Self::BadHeader => format!("packet {packet} is left out: its header is truncated or invalid"),
            Self::Closed => format!("the {side} closed the connection"),
            Self::Reset => format!("the {side} reset the connection"),
            Self::Icmp { type_, code } => format!("ICMP type {type_}, code {code}"),
            Self::Binary(body) => body.to_string(),
            Self::Body {
                number,
                is_chunked,
                compression,
                charset,
                ..
            } => {
                let unchunked = if is_chunked { ", unchunked" } else { "" };
                let label = compression.map(|name| format!(", labelled as {name}"));
                let charset = charset
                    .filter(|charset| *charset != encoding_rs::UTF_8)
                    .map(|charset| format!(", declared as {}", charset.name()));
                format!(
                    "HTTP body {number}{unchunked}{}{}",
                    label.unwrap_or_default(),
                    charset.unwrap_or_default()
                )
            }
            Self::ChunkExtension => "an HTTP chunk has an extension".into(),
            Self::BadBody(why) => format!("the body {why}"),
        }
    }
}
