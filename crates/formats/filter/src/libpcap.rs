//! Code generation by libpcap, from checked tokens only.

use crate::FilterError;
use crate::equivalence::is_equivalent;
use crate::interpreter::{Code, Instruction};

/// `ret #0`
const REJECT: Instruction = Instruction {
    code: 6,
    jt: 0,
    jf: 0,
    k: 0,
};

/// Compiles text for an Ethernet file. The lexer must have accepted it.
///
/// libpcap's optimizer sometimes drops a test, and with it packets, so its code needs a proof.
pub(crate) fn compile(text: &str) -> Result<Vec<Instruction>, FilterError> {
    let optimized = generate(text, true);
    let claimed = match &optimized {
        Ok(code) => code.clone(),
        Err(FilterError::RejectsAll) => vec![REJECT],
        Err(_) => return optimized,
    };
    let plain = generate(text, false)?;
    let checked = |code| Code::new(code).map_err(FilterError::Internal);
    match is_equivalent(&checked(plain.clone())?, &checked(claimed)?) {
        true => optimized,
        false => Ok(plain),
    }
}

/// Whether there is a proof that no packet matches the text.
pub(crate) fn rejects_all(text: &str) -> bool {
    let plain = generate(text, false).ok().and_then(|code| Code::new(code).ok());
    let both = plain.zip(Code::new(vec![REJECT]).ok());
    both.is_some_and(|(plain, reject)| is_equivalent(&plain, &reject))
}

/// Whether libpcap generates this code for the text, optimized or not.
pub(crate) fn compiles_to(text: &str, code: &[Instruction]) -> bool {
    [true, false]
        .into_iter()
        .any(|optimize| generate(text, optimize).is_ok_and(|own| own == code))
}

pub(crate) fn generate(text: &str, optimize: bool) -> Result<Vec<Instruction>, FilterError> {
    let dead = pcap::Capture::dead(pcap::Linktype::ETHERNET);
    let dead = dead.map_err(|_| FilterError::Internal("libpcap gave no handle"))?;
    let compiled = dead.compile(text, optimize).map_err(|e| explain(&e))?;
    let code = compiled.get_instructions().iter();
    code.map(|raw| Instruction::from_listing(&raw.to_string()))
        .collect::<Option<Vec<_>>>()
        .ok_or(FilterError::Internal("unknown code from libpcap"))
}

/// Matches no packet, which libpcap does not notice and therefore compiles.
pub(crate) const NEVER: &str = "len > 4294967295";
pub(crate) const ALWAYS: &str = "len >= 0";

/// Compiles a part of a filter. A part that no packet can match is no error, as it would be in [`compile`].
pub(crate) fn compile_part(text: &str) -> Result<Vec<Instruction>, FilterError> {
    match compile(text) {
        Err(FilterError::RejectsAll) => compile(NEVER),
        result => result,
    }
}

/// Parts of libpcap's messages with the advice for each. The first match wins.
const ADVICE: &[(&str, &str)] = &[
    (
        "over mpls",
        "behind mpls only mpls, ip and ip6 and what these carry can be tested; write the test of mpls last",
    ),
    (
        "networks only",
        "an address with a mask needs net before it, as in net 10.0.0.0/8 or src net 10.0.0.0/8",
    ),
    (
        "non-network bits",
        "the network has bits set outside of its mask; clear them, as in net 10.0.0.0/8",
    ),
    (
        "mask length",
        "the mask is longer than the address; IPv4 ends at 32, IPv6 at 128",
    ),
    (
        "prefix length",
        "the mask is longer than the address; IPv4 ends at 32, IPv6 at 128",
    ),
    (
        "greater than",
        "the number is too large; VLANs end at 4095, MPLS labels at 1048575, PPPoE sessions at 65535, Geneve \
         networks at 16777215",
    ),
    ("too large", "the number is too large; ports end at 65535"),
    ("illegal port", "a port is out of range; ports end at 65535"),
    (
        "link layer address",
        "an Ethernet address is missing here; IP addresses go after host or net without ether",
    ),
    (
        "non-ether expression",
        "an Ethernet address goes after ether host, ether src or ether dst",
    ),
    (
        "data size",
        "a field has 1, 2 or 4 bytes, as in ip[2:2]; write one of these",
    ),
    (
        "illegal qualifier of 'port",
        "only tcp, udp and sctp can stand before port and portrange; write one of them or none",
    ),
    (
        "'port",
        "port and portrange take numbers; write host or net before an address",
    ),
    (
        "'proto",
        "proto takes a number; write host or net before an address",
    ),
    (
        "modifier applied",
        "this word has no such addresses: ip, arp and rarp go with IPv4, ip6 with IPv6, ether with Ethernet \
         addresses; write tcp and host 192.0.2.1 for both",
    ),
    (
        "proto' is bogus",
        "only ether, ip, ip6 and iso can stand before proto; write one of them or none",
    ),
    (
        "does not encapsulate",
        "only ether, ip, ip6 and iso can stand before proto; write one of them or none",
    ),
    ("broadcast filters", "only ether can stand before broadcast"),
    (
        "multicast filters",
        "only ether, ip and ip6 can stand before multicast",
    ),
    (
        "index operation",
        "the bytes of this protocol cannot be read by their offset; those of ether, ip, ip6, tcp, udp, icmp and \
         icmp6 can",
    ),
    (
        "syntax",
        "the words are known but form no expression; each test needs its value, each operator two sides",
    ),
];

/// Replaces libpcap's message, which may repeat parts of the text. `pcap_compile` has no error codes, so this is the one
/// place that reads its messages.
fn explain(error: &pcap::Error) -> FilterError {
    let message = match error {
        pcap::Error::PcapError(text) => text.as_str(),
        _ => "",
    };
    if message.contains("rejects all packets") {
        return FilterError::RejectsAll;
    }
    let advice = ADVICE.iter().find(|(needle, _)| message.contains(needle)).map_or(
        "the expression does not fit Ethernet frames; check what each word applies to",
        |(_, advice)| *advice,
    );
    FilterError::Syntax { advice }
}

#[cfg(test)]
mod tests;
