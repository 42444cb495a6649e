//! The flows that a handover leaves out. The sensor applies the filter to a context, and signs the result. This module
//! applies it to records, and checks that no capture still has such a packet.

use std::io::Read;

use trawl_artifact::trigger_flow::TriggerFlow;
use trawl_events::Observation;
use trawl_filter::{Ambiguity, Cause, Exclusion};
use trawl_pcapng::{PacketReader, ReadError};
use trawl_search::filter::End;
use trawl_search::typed;
use trawl_view::link;

const TCP: u8 = 6;
const UDP: u8 = 17;
const SCTP: u8 = 132;
/// The words of filters that test only what a record states too.
const WORDS: [&str; 20] = [
    "and",
    "or",
    "not",
    "src",
    "dst",
    "host",
    "net",
    "mask",
    "port",
    "portrange",
    "proto",
    "ip",
    "ip6",
    "tcp",
    "udp",
    "sctp",
    "icmp",
    "icmp6",
    "esp",
    "igmp",
];

#[derive(Clone, Debug)]
pub struct FlowExclusion(Exclusion);

/// The packets of a capture that an exclusion would remove.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Remains {
    pub matched: u64,
    /// They may carry a packet that the filter cannot see.
    pub undecoded: u64,
}

impl FlowExclusion {
    /// Each text is a capture filter, or addresses or a flow as a search takes them. `None` without a text.
    pub fn parse<'a>(texts: impl IntoIterator<Item = &'a str>) -> Result<Option<Self>, String> {
        let filters: Vec<String> = texts.into_iter().map(filter_of).collect::<Result<_, _>>()?;
        let exclusion = Exclusion::compile(&any_of(filters));
        Ok(exclusion.map_err(|error| error.to_string())?.map(Self))
    }

    /// The filter, in the syntax of tcpdump.
    pub fn text(&self) -> &str {
        self.0.text()
    }

    /// Whether the flow of the record matches, or may match because the record lacks its protocol or its ports.
    pub fn matches(&self, record: &Observation) -> bool {
        let Some(flow) = &record.flow else {
            return false;
        };
        let [source, destination] = [flow.source.ip.get(), flow.destination.ip.get()];
        // An address from an HTTP header may be of another family than its peer.
        let pairs = match source.is_ipv4() == destination.is_ipv4() {
            true => vec![[source, destination]],
            false => vec![[source; 2], [destination; 2]],
        };
        let protocols = (flow.known_protocol()).map_or(vec![TCP, UDP], |protocol| vec![protocol.number()]);
        let mut exclusion = self.0.clone();
        protocols.into_iter().any(|protocol| {
            let has_ports = matches!(protocol, TCP | UDP | SCTP);
            let ports = flow.ports().filter(|_| has_ports);
            let flows = pairs.iter().map(|addresses| TriggerFlow {
                addresses: *addresses,
                protocol,
                ports,
            });
            let mut frames = flows.filter_map(|flow| flow.frames(&[])?.into_iter().next());
            has_ports && ports.is_none() && self.text().contains("port")
                || frames.any(|frame| exclusion.judge(&frame, frame.len() as u32) == Some(Cause::Filter))
        })
    }

    /// Tests every packet of a capture, also inside tunnels and ICMP errors.
    pub fn remains_in(&self, capture: impl Read) -> Result<Remains, ReadError> {
        let (mut reader, mut exclusion) = (PacketReader::open(capture)?, self.0.clone());
        let mut remains = Remains::default();
        while let Some(packet) = reader.next_packet()? {
            let frame = link::to_ethernet(packet.link_type, &packet.data);
            match frame.map_or(Some(Cause::Undecoded), |frame| {
                exclusion.judge(&frame.bytes, packet.wire_length)
            }) {
                Some(Cause::Filter) => remains.matched += 1,
                Some(Cause::Undecoded) => remains.undecoded += 1,
                None => {}
            }
        }
        Ok(remains)
    }
}

fn filter_of(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err("it is empty; write a filter such as 'host 192.0.2.7'".into());
    }
    if let Some([one, other]) = typed::flow(text) {
        let direction = |from, to| format!("{} and {}", end_test("src ", from), end_test("dst ", to));
        return Ok(any_of([direction(&one, &other), direction(&other, &one)]));
    }
    if let Ok(ends) = typed::ends(text) {
        return Ok(any_of(ends.iter().map(|end| match end.port {
            Some(_) => any_of([end_test("src ", end), end_test("dst ", end)]),
            None => end_test("", end),
        })));
    }
    Exclusion::compile(text).map_err(|error| error.to_string())?;
    if let Some(ambiguity) = Ambiguity::of(text) {
        return Err(ambiguity.to_string());
    }
    let mut words = text.split(|letter: char| letter.is_whitespace() || "()!&|".contains(letter));
    let is_value = |word: &str| {
        word.chars()
            .all(|letter| letter.is_ascii_hexdigit() || ".:/-x".contains(letter))
    };
    match words.find(|word| !WORDS.contains(word) && !is_value(word)) {
        Some(word) => Err(format!(
            "records cannot be tested for {word:?}, so they would stay; name flows by address, port and protocol"
        )),
        None => Ok(Exclusion::on_one_line(text).trim().into()),
    }
}

fn end_test(side: &str, End { network, port }: &End) -> String {
    let address = format!("{side}{} {network}", network.host().map_or("net", |_| "host"));
    port.map_or(address.clone(), |port| format!("{address} and {side}port {port}"))
}

fn any_of(filters: impl IntoIterator<Item = String>) -> String {
    match &Vec::from_iter(filters)[..] {
        [only] => only.clone(),
        all => Vec::from_iter(all.iter().map(|filter| format!("({filter})"))).join(" or "),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use trawl_fixtures::encapsulations::Conversation;
    use trawl_fixtures::encapsulations::Encapsulation::{Erspan, Gre, Gtp, Vxlan};
    use trawl_fixtures::observations::observation;
    use trawl_pcapng::write;
    use trawl_testbed::reports::ago;

    use super::*;

    fn exclusion(text: &str) -> FlowExclusion {
        FlowExclusion::parse(text.lines()).unwrap().unwrap()
    }

    fn record(protocol: Value, port: Value) -> Observation {
        let mut record = observation(1, ago(1), json!({"connection": {}}));
        record["flow"] = json!({"protocol": protocol, "source": {"ip": "192.0.2.1", "port": port},
            "destination": {"ip": "198.51.100.9", "port": port.as_u64().map(|_| 445)}});
        serde_json::from_value(record).unwrap()
    }

    #[test]
    fn record_matches_by_filter_and_by_pasted_values() {
        let record = record("tcp".into(), 5000.into());
        for (text, matches) in [
            ("host 198.51.100.9", true),
            ("198.51.100[.]9", true),
            ("198.51.100.0/24", true),
            ("198.51.100.9:445", true),
            ("198.51.100.9:5000", false),
            ("tcp 198.51.100.9:445 -> 192.0.2.1:5000", true),
            ("tcp 198.51.100.9:445 -> 192.0.2.1:5001", false),
            ("udp port 445", false),
            ("port 53\nportrange 400-500", true),
            ("net 2001:db8::/32", false),
        ] {
            let exclusion = exclusion(text);
            assert_eq!(exclusion.matches(&record), matches, "{text}");
            assert_eq!(
                Ambiguity::of(exclusion.text()),
                None,
                "the webhook would refuse {text}"
            );
        }
    }

    #[test]
    fn record_that_lacks_its_protocol_or_ports_is_left_out_in_doubt() {
        assert!(exclusion("udp port 445").matches(&record(Value::Null, 5000.into())));
        assert!(exclusion("port 445").matches(&record("tcp".into(), Value::Null)));
        for protocol in ["icmp", "gre"] {
            assert!(!exclusion("port 445").matches(&record(protocol.into(), Value::Null)));
            assert!(exclusion("192.0.2.1").matches(&record(protocol.into(), Value::Null)));
        }
    }

    #[test]
    fn filter_that_would_leave_a_part_of_a_flow_is_refused() {
        for (text, words) in [
            (" ", "empty"),
            ("dst host 192.0.2.1", "two directions"),
            ("ether host 02:00:00:00:00:01", "records cannot be tested"),
            ("vlan 30", "records cannot be tested"),
            ("greater 100", "records cannot be tested"),
            ("ether[0] = 2", "records cannot be tested"),
            ("host example.org", "byte"),
            ("192.0.2.1:1 -> 192.0.2.2:2 or port 53", "byte"),
        ] {
            let error = FlowExclusion::parse([text]).unwrap_err();
            assert!(error.contains(words), "{text}: {error}");
        }
    }

    #[test]
    fn packets_are_found_inside_tunnels() {
        for tunnels in [&[][..], &[Gre], &[Vxlan], &[Erspan], &[Gtp], &[Vxlan, Gre]] {
            let mut file = write::header(&Default::default());
            let frames = Conversation::IP4.with_client_port(7).frames(tunnels);
            for frame in &frames {
                write::packet_head(&mut file, 1, frame.len(), frame.len() as u32, None);
                file.extend(frame);
                write::packet_tail(&mut file, frame.len(), None);
            }
            let remains = |text| exclusion(text).remains_in(&file[..]).unwrap();
            assert_eq!(remains("port 7").matched, frames.len() as u64, "{tunnels:?}");
            assert_eq!(remains("port 8"), Remains::default(), "{tunnels:?}");
        }
    }
}
