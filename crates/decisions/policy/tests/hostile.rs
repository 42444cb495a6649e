//! The filter that a policy renders for an inner flow, beside tshark's reading of the same frames.

use std::net::SocketAddr;
use std::process::Command;

use proptest::prelude::*;
use trawl_api::TriggerType;
use trawl_filter::{Options, compile_with};
use trawl_fixtures::encapsulations::{Conversation, Encapsulation, pcap};
use trawl_policy::{Address, Protocol, Template, Values};

const TEMPLATE: &str = "host {{source.ip}} and host {{destination.ip}} and {{protocol}} and port {{source.port}} \
                        and port {{destination.port}}";

fn render(Conversation { client, server }: Conversation) -> String {
    let address = |end: SocketAddr| Address::parse(&end.ip().to_string()).ok();
    let values = Values {
        source_ip: address(client),
        source_port: Some(client.port()),
        destination_ip: address(server),
        destination_port: Some(server.port()),
        protocol: Some(Protocol::Tcp),
        ..Values::default()
    };
    let template = Template::parse(TEMPLATE, TriggerType::SuricataAlert).unwrap();
    template.render(&values).unwrap()
}

/// The two ends of each frame's TCP segment, the lower one first.
fn ends_by_tshark(frames: &[Vec<u8>]) -> Vec<Option<[SocketAddr; 2]>> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, pcap(frames)).unwrap();
    let fields = [
        "_ws.col.Source",
        "tcp.srcport",
        "_ws.col.Destination",
        "tcp.dstport",
    ];
    let mut tshark = Command::new("tshark");
    // Left to guess, it takes the control word of a pseudowire for an Ethernet address.
    tshark.args(["-d", "mpls.label==1000,pwethcw"]);
    tshark.args(["-d", "udp.port==8472,vxlan"]);
    tshark.args(["-n", "-T", "fields", "-r"]).arg(file.path());
    let output = tshark
        .args(fields.iter().flat_map(|field| ["-e", field]))
        .output()
        .expect("tshark");
    assert!(output.status.success(), "{output:?}");
    let ends = |line: &str| {
        let fields: Vec<_> = line.split('\t').collect();
        let end = |at: usize| {
            Some(SocketAddr::new(
                fields[at].parse().ok()?,
                fields[at + 1].parse().ok()?,
            ))
        };
        Some([end(0)?.min(end(2)?), end(0)?.max(end(2)?)])
    };
    String::from_utf8(output.stdout)
        .unwrap()
        .lines()
        .map(ends)
        .collect()
}

/// Nestings that tshark reads. It finds FabricPath only directly behind Ethernet, and no 802.3 frame in PBB.
fn nestings() -> impl Strategy<Value = Vec<Encapsulation>> {
    use Encapsulation::{ETag, FabricPath, Pbb, QinQ, SecurityGroupTag, Snap, TimeTag, Vlan, VnTag};
    let is_unread = |pair: &[Encapsulation]| {
        matches!(
            pair,
            [
                Vlan | QinQ | VnTag | ETag | SecurityGroupTag | TimeTag | Snap | Pbb | FabricPath,
                FabricPath
            ] | [Pbb, Snap]
        )
    };
    prop::collection::vec(prop::sample::select(&Encapsulation::ALL[..]), 0..5)
        .prop_filter("tshark reads it", move |nesting| {
            !nesting.windows(2).any(is_unread)
        })
}

proptest! {
    // tshark starts slowly, so each case has many flows.
    #![proptest_config(ProptestConfig { cases: 4, max_shrink_iters: 0, ..ProptestConfig::default() })]
    #[test]
    fn rendered_filter_selects_the_flow_that_tshark_finds(
        flows in prop::collection::vec((nestings(), any::<bool>()), 80),
    ) {
        let hosts = |ip6| if ip6 { Conversation::IP6 } else { Conversation::IP4 };
        let flows: Vec<_> = (40_000..).zip(flows).map(|(port, (nesting, ip6))| {
            (hosts(ip6).with_client_port(port), nesting)
        }).collect();
        let frames: Vec<_> = flows.iter().flat_map(|(flow, nesting)| flow.frames(nesting)).collect();
        let by_tshark = ends_by_tshark(&frames);
        for (number, (flow, nesting)) in flows.iter().enumerate() {
            let filter = compile_with(&render(*flow), &Options { literal: false, tunnels: true, tunnel_port: None }).unwrap().filter;
            let select = |is_selected: &dyn Fn(usize) -> bool| (0..frames.len()).filter(|at| is_selected(*at)).collect();
            let own: Vec<_> = (8 * number..8 * number + 8).collect();
            let kept: Vec<_> = select(&|at| filter.matches(&frames[at], frames[at].len() as u32));
            prop_assert_eq!(&kept, &own, "filter, {:?}", nesting);
            let found: Vec<_> = select(&|at| by_tshark[at] == Some([flow.client, flow.server]));
            prop_assert_eq!(&found, &own, "tshark, {:?}", nesting);
        }
    }
}
