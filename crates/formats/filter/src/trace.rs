//! Explains why a frame matches or not.

use std::net::{Ipv4Addr, Ipv6Addr};

use crate::compile::{COMPILE_DEADLINE, ParsedFilter, program};
use crate::decode::{self, Packet, Packets};
use crate::expansion::{Compiled, Options};
use crate::interpreter::Instruction;
use crate::program::Program;
use crate::syntax_tree::{Polarity, Test, TestKind};
use crate::view::{IP4, IP6, Layers, be16};
use crate::{Filter, FilterError, compile_with, deadline, lexer, libpcap};

const ARP: u16 = 0x0806;

/// One test of a filter on one frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TracedTest {
    /// The test, as in the normalized text.
    pub text: String,
    /// Whether it holds.
    pub holds: bool,
}

/// Why a frame matches or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trace {
    /// Whether the filter accepts the frame.
    pub matched: bool,
    /// The headers of the frame, for example `vlan 100, IPv4 10.0.0.50 > 192.168.1.100, TCP 443 > 49832`.
    pub headers: String,
    /// Every test, in the order of the text. When a packet inside a tunnel decides, on that one. Empty for a
    /// text that only libpcap understands.
    pub tests: Vec<TracedTest>,
}

/// A filter with each of its tests compiled by itself.
pub struct Tracer {
    compiled: Compiled,
    options: Options,
    tests: Vec<(String, Program)>,
}

impl Tracer {
    /// Blocks, as [`compile_with`] does.
    ///
    /// # Errors
    /// See [`FilterError`].
    pub fn new(text: &str, options: &Options) -> Result<Self, FilterError> {
        let (compiled, text, options) = (compile_with(text, options)?, text.to_owned(), *options);
        let tests = match compiled.filter {
            Filter::Everything => Vec::new(),
            Filter::Program(_) => {
                deadline::run_with_timeout(COMPILE_DEADLINE, move || tests(&text, options))?
            }
        };
        Ok(Self {
            compiled,
            options,
            tests,
        })
    }

    /// Explains why a frame matches or not.
    #[must_use]
    pub fn trace(&self, frame: &[u8], wire_length: u32) -> Trace {
        let mirrored = self
            .compiled
            .expansion
            .erspan
            .then(|| decode::mirrored_frame(frame));
        let program = self.compiled.filter.program();
        let is_kept_itself = program.is_some_and(|program| program.accepts_carrier(frame, wire_length));
        let Some(mirrored) = mirrored.flatten().filter(|_| !is_kept_itself) else {
            return self.trace_itself(frame, wire_length);
        };
        let trace = self.trace_itself(mirrored, wire_length);
        let carrier = describe(frame, Layers::of(frame), &[]);
        let name = decode::mirror::locate(frame).map_or("", |(header, _)| header.name());
        Trace {
            headers: format!("{carrier}, {name} with {}", trace.headers),
            ..trace
        }
    }

    /// Explains the result for a frame that is not seen as a carrier.
    fn trace_itself(&self, frame: &[u8], wire_length: u32) -> Trace {
        let (options, filter, outer) = (self.options, &self.compiled.filter, Layers::of(frame));
        let is_hidden =
            |packet: &Packet<'_>| outer.is_some_and(|outer| outer.payload != packet.layers.payload);
        let inner = Packets::of(frame)
            .with_tunnel_port(options.tunnel_port)
            .filter(|_| options.tunnels && !options.literal);
        let inner: Vec<_> = inner.filter(is_hidden).collect();
        let matched = (filter.program()).is_none_or(|program| program.matches_itself(frame, wire_length));
        let inside = match (filter, &outer) {
            (Filter::Program(program), Some(layers))
                if program.accepts_outer(frame, layers, wire_length) != matched =>
            {
                inner
                    .iter()
                    .find(|inner| program.accepts_inner(inner, wire_length) == matched)
            }
            _ => None,
        };
        let holds = |program: &Program| match (&inside, &outer) {
            (Some(inner), _) => program.accepts_inner(inner, wire_length),
            (None, Some(layers)) => program.accepts_outer(frame, layers, wire_length),
            (None, None) => program.matches_itself(frame, wire_length),
        };
        let tests = self.tests.iter().map(|(text, program)| TracedTest {
            text: text.clone(),
            holds: holds(program),
        });
        Trace {
            matched,
            headers: describe(frame, outer, &inner),
            tests: tests.collect(),
        }
    }
}

/// Compiles each test as a filter of its own, with the same headers skipped as for the whole filter.
fn tests(text: &str, options: Options) -> Result<Vec<(String, Program)>, FilterError> {
    let tokens = lexer::tokenize(text)?;
    let parsed = ParsedFilter::of(&tokens, options)?;
    let tests = parsed.tree.as_ref().map(|tree| tree.tests()).unwrap_or_default();
    let mut before = String::new();
    let mut programs = Vec::new();
    for (test, polarity) in tests {
        let alone = test.text();
        let main = libpcap::compile_part(&format!("{before}({alone})"))?;
        let apart = test.differs_for_later_fragments() && parsed.separates_later_fragments();
        let later = apart.then(|| later(&before, test, polarity)).flatten();
        programs.push((alone, program(main, later, parsed.skipped)?));
        if let TestKind::Encapsulation("vlan" | "mpls" | "pppoes" | "geneve", _) = test.kind {
            // Moves the offsets of the tests that follow without requiring the header.
            before = format!("{before}({} or len >= 0) and ", test.text());
        }
    }
    Ok(programs)
}

fn later(before: &str, test: &Test<'_>, polarity: Polarity) -> Option<Vec<Instruction>> {
    let text = test.text_for_later_fragments(polarity);
    libpcap::compile_part(&format!("{before}({text})")).ok()
}

fn describe(frame: &[u8], outer: Option<Layers>, inner: &[Packet<'_>]) -> String {
    let Some(outer) = outer else {
        return "too short for an Ethernet frame".into();
    };
    let mut parts = layers(frame, &outer);
    // The outer headers end with the EtherType of what is named next.
    if !inner.is_empty() && !matches!(outer.ethertype, IP4 | IP6 | ARP) {
        parts.pop();
    }
    for packet in inner {
        let ethernet = packet
            .ethernet()
            .and_then(|bytes| Some((bytes, Layers::of(bytes)?)));
        let inside = match ethernet {
            Some((bytes, found)) if bytes.len() - found.payload == packet.network().len() => {
                layers(bytes, &found)
            }
            _ => layers(frame, &packet.layers),
        };
        let name = packet
            .encapsulation()
            .or_else(|| Some(decode::mirror::locate(frame)?.0.name()))
            .unwrap_or("further tags");
        parts.push(format!("{name} with {}", inside.join(", ")));
    }
    parts.join(", ")
}

fn layers(frame: &[u8], layers: &Layers) -> Vec<String> {
    let tag = |n: usize| be16(frame, layers.payload - 4 * n).map_or(0, |tag| tag & 0xfff);
    let mut parts: Vec<_> = (1..=layers.tags)
        .rev()
        .map(|n| format!("vlan {}", tag(n)))
        .collect();
    let at = layers.payload;
    let carried = match layers.ethertype {
        IP4 => frame.get(at..).and_then(|ip| ip.first_chunk::<20>()).map(|ip| {
            let [.., a, b, c, d, e, f, g, h] = *ip;
            parts.push(format!(
                "IPv4 {} > {}",
                Ipv4Addr::new(a, b, c, d),
                Ipv4Addr::new(e, f, g, h)
            ));
            (ip[9], at + usize::from(ip[0] & 0xf) * 4)
        }),
        IP6 => frame.get(at..).and_then(|ip| ip.first_chunk::<40>()).map(|ip| {
            let address = |from: usize| {
                ip[from..]
                    .first_chunk::<16>()
                    .map_or(Ipv6Addr::UNSPECIFIED, |a| (*a).into())
            };
            parts.push(format!("IPv6 {} > {}", address(8), address(24)));
            match layers.extensions {
                Some(found) => {
                    parts.push("extension headers".into());
                    (found.protocol, found.end)
                }
                None => (ip[6], at + 40),
            }
        }),
        ARP => {
            parts.push("ARP".into());
            None
        }
        0x8847 | 0x8848 => {
            parts.push("MPLS".into());
            None
        }
        other => {
            parts.push(format!("EtherType {other:#06x}"));
            None
        }
    };
    if let Some((protocol, at)) = carried {
        parts.push(transport(frame, protocol, at, layers.later_fragment));
    }
    parts
}

fn transport(frame: &[u8], protocol: u8, at: usize, later_fragment: bool) -> String {
    let (name, ported) = match protocol {
        1 => ("ICMP", false),
        6 => ("TCP", true),
        17 => ("UDP", true),
        47 => ("GRE", false),
        58 => ("ICMPv6", false),
        132 => ("SCTP", true),
        _ => return format!("protocol {protocol}"),
    };
    if later_fragment {
        return format!("{name}, later fragment without its header");
    }
    match (be16(frame, at), be16(frame, at + 2)) {
        (Some(source), Some(destination)) if ported => format!("{name} {source} > {destination}"),
        _ => name.into(),
    }
}

#[cfg(test)]
mod tests;
