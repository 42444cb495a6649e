//! The `content` options of a Suricata rule, and where they occur.

use std::ops::Range;

use memchr::memmem;
use trawl_events::references::options;

/// A rule with only these options matches its contents in the bytes as sent. Any other option may select a decoded buffer.
const RAW_OPTIONS: &str = "ack alert app-layer-event app-layer-protocol asn1 base64_decode bsize bypass byte_extract byte_jump \
    byte_math byte_test classtype config content decode-event depth detection_filter distance dsize endswith engine-event \
    entropy fast_pattern flags flow flow.age flow.bytes flow.bytes_toclient flow.bytes_toserver flow.pkts flow.pkts_toclient \
    flow.pkts_toserver flow.rate flowbits flowint flowvar fragbits fragoffset ftpbounce geoip gid hostbits id ip_proto ipopts \
    iprep ipv4-csum isdataat l3_proto lua luajit metadata msg nfq_set_mark noalert nocase offset pcre pkt_data pktvar prefilter \
    priority rawbytes reference replace requires rev rpc sameip seq sid ssh.protoversion ssh.softwareversion ssl_state \
    ssl_version startswith stream-event stream_size tag target tcp.ack tcp.flags tcp.mss tcp.seq tcp.window tcp.wscale \
    tcpv4-csum tcpv6-csum threshold tls.fingerprint tls.issuerdn tls.store tls.subject tls.version tls_store tos ttl vlan.id \
    vlan.layers window within xbits";
/// Most places that are marked in one line.
const MAX_PLACES: usize = 32;

#[derive(Clone, Debug)]
struct Pattern {
    /// In lower case if `ignores_case`.
    bytes: Vec<u8>,
    ignores_case: bool,
}

/// The contents that a rule demands. Negated ones are left out.
#[derive(Clone, Debug, Default)]
pub struct Contents {
    patterns: Vec<Pattern>,
    /// Whether the rule matches all its contents in the stream as sent.
    pub is_raw: bool,
}

impl Contents {
    pub fn of_rule(rule: &str) -> Self {
        let (mut patterns, mut is_raw, mut is_negated) = (Vec::<Pattern>::new(), true, false);
        for option in options(rule) {
            let (keyword, value) = option.split_once(':').unwrap_or((option, ""));
            let keyword = keyword.trim().to_ascii_lowercase();
            is_raw &= RAW_OPTIONS.split(' ').any(|raw| raw == keyword);
            if keyword == "content" || keyword == "uricontent" {
                let bytes = unquote(value.trim());
                is_negated = bytes.is_none();
                patterns.extend(bytes.map(|bytes| Pattern {
                    bytes,
                    ignores_case: false,
                }));
            } else if let Some(last) = patterns.last_mut().filter(|_| keyword == "nocase" && !is_negated) {
                last.bytes.make_ascii_lowercase();
                last.ignores_case = true;
            }
        }
        Self {
            is_raw: is_raw && !patterns.is_empty(),
            patterns,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.patterns.is_empty()
    }

    pub fn are_all_in(&self, bytes: &[u8]) -> bool {
        let lower_case = bytes.to_ascii_lowercase();
        self.patterns.iter().all(|pattern| {
            memmem::find(
                if pattern.ignores_case { &lower_case } else { bytes },
                &pattern.bytes,
            )
            .is_some()
        })
    }

    /// Where the contents are in a line, in order and without overlaps. Each line of a content counts by itself.
    pub fn places_in(&self, line: &[u8]) -> Vec<Range<usize>> {
        let (lower_case, mut places) = (line.to_ascii_lowercase(), Vec::new());
        for pattern in &self.patterns {
            let searched = if pattern.ignores_case { &lower_case } else { line };
            for part in pattern
                .bytes
                .split(|byte| b"\r\n".contains(byte))
                .filter(|part| !part.is_empty())
            {
                places.extend(
                    memmem::find_iter(searched, part)
                        .take(MAX_PLACES)
                        .map(|at| at..at + part.len()),
                );
            }
        }
        places.sort_by_key(|place| place.start);
        places.dedup_by(|next, previous| {
            let overlaps = next.start <= previous.end;
            if overlaps {
                previous.end = previous.end.max(next.end);
            }
            overlaps
        });
        places.truncate(MAX_PLACES);
        places
    }

    /// The same for text that Suricata has decoded from UTF-16, as SMB has it.
    pub fn without_zeros(&self) -> Self {
        let mut decoded = self.clone();
        for pattern in &mut decoded.patterns {
            pattern.bytes.retain(|byte| *byte != 0);
        }
        decoded
    }
}

/// The bytes of a value such as `"a|0d 0a|\""`. `None` if it is negated, empty or invalid.
fn unquote(value: &str) -> Option<Vec<u8>> {
    let mut rest = value.strip_prefix('"')?.strip_suffix('"')?.bytes();
    let mut bytes = Vec::new();
    while let Some(byte) = rest.next() {
        match byte {
            b'\\' => bytes.push(rest.next()?),
            b'|' => {
                let hex = rest.by_ref().take_while(|byte| *byte != b'|');
                let digits = Vec::from_iter(hex.filter_map(|byte| char::from(byte).to_digit(16)));
                bytes.extend(digits.chunks_exact(2).map(|pair| (pair[0] << 4 | pair[1]) as u8));
            }
            _ => bytes.push(byte),
        }
    }
    Some(bytes).filter(|bytes| !bytes.is_empty())
}
