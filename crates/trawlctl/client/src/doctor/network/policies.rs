//! What the NetworkPolicies of the namespace allow a pod. Policies of a network plugin's own kinds are not read.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use k8s_openapi::api::networking::v1::{
    IPBlock, NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::core::{Selector, SelectorExt};

pub const WEBHOOK_PORT: u16 = 9443;
const WEBHOOK_PORT_NAME: &str = "webhook";

/// The peers that are allowed on one port in one direction.
#[derive(Debug, PartialEq)]
pub enum Allowed<'a> {
    All,
    Only(Vec<&'a NetworkPolicyPeer>),
}

impl<'a> Allowed<'a> {
    /// From the peers of each rule that has the port. A rule without peers allows all.
    fn of_rules(rules: impl Iterator<Item = &'a Option<Vec<NetworkPolicyPeer>>>) -> Self {
        let mut all = Vec::new();
        for peers in rules {
            match peers {
                Some(peers) if !peers.is_empty() => all.extend(peers),
                _ => return Self::All,
            }
        }
        Self::Only(all)
    }

    pub fn has_address(&self, address: IpAddr) -> bool {
        let Self::Only(peers) = self else { return true };
        let mut blocks = peers.iter().filter_map(|peer| peer.ip_block.as_ref());
        blocks.any(|block| block_contains(block, address))
    }
}

/// Whom a pod with these labels may reach at the port of `server`.
pub fn egress<'a>(
    policies: &'a [NetworkPolicy],
    labels: &BTreeMap<String, String>,
    server: SocketAddr,
) -> Allowed<'a> {
    let specs = selecting(policies, labels, "Egress");
    if specs.is_empty() {
        return Allowed::All;
    }
    let rules = specs.into_iter().flat_map(|spec| spec.egress.iter().flatten());
    let rules = rules.filter(|rule| has_port(rule.ports.as_deref(), server.port(), None));
    Allowed::of_rules(rules.map(|rule| &rule.to))
}

/// Who may reach the webhooks of a pod with these labels.
pub fn webhook_ingress<'a>(policies: &'a [NetworkPolicy], labels: &BTreeMap<String, String>) -> Allowed<'a> {
    let specs = selecting(policies, labels, "Ingress");
    if specs.is_empty() {
        return Allowed::All;
    }
    let rules = specs.into_iter().flat_map(|spec| spec.ingress.iter().flatten());
    let rules = rules.filter(|rule| has_port(rule.ports.as_deref(), WEBHOOK_PORT, Some(WEBHOOK_PORT_NAME)));
    Allowed::of_rules(rules.map(|rule| &rule.from))
}

fn selecting<'a>(
    policies: &'a [NetworkPolicy],
    labels: &BTreeMap<String, String>,
    direction: &str,
) -> Vec<&'a NetworkPolicySpec> {
    let applies = |spec: &&NetworkPolicySpec| {
        let selector = Selector::try_from(spec.pod_selector.clone().unwrap_or_default());
        spec.policy_types.iter().flatten().any(|kind| kind == direction)
            && selector.is_ok_and(|selector| selector.matches(labels))
    };
    policies
        .iter()
        .filter_map(|policy| policy.spec.as_ref())
        .filter(applies)
        .collect()
}

fn has_port(ports: Option<&[NetworkPolicyPort]>, number: u16, name: Option<&str>) -> bool {
    let matches = |entry: &NetworkPolicyPort| match &entry.port {
        None => true,
        Some(IntOrString::Int(first)) => (*first..=entry.end_port.unwrap_or(*first)).contains(&number.into()),
        Some(IntOrString::String(given)) => Some(given.as_str()) == name,
    };
    let ports = ports.unwrap_or_default();
    let mut tcp = ports
        .iter()
        .filter(|entry| entry.protocol.as_deref().is_none_or(|protocol| protocol == "TCP"));
    ports.is_empty() || tcp.any(matches)
}

fn block_contains(block: &IPBlock, address: IpAddr) -> bool {
    let contains = |cidr: &String| {
        cidr.parse()
            .is_ok_and(|network: IpNet| network.contains(&address))
    };
    contains(&block.cidr) && !block.except.iter().flatten().any(contains)
}
