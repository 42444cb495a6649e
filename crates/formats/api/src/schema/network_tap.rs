//! NetworkTap.

use serde_json::json;

use super::schema_node::{Rule, SchemaNode};
use super::{Kind, cel, shared};
use crate::{limits, messages};

/// Lays the limits of NetworkTap over its derived schema.
pub fn overlay(root: &mut SchemaNode<'_>) {
    let mut spec = root.at("spec");
    for source in ["mirrorInterface", "nodeInterface"] {
        interface_source(&mut spec.at(source));
    }
    for analyzer in ["suricata", "zeek"] {
        self::analyzer(&mut spec.at("analyzers").at(analyzer));
    }
    site_settings(&mut spec.at("analyzers"));
    shared::duration(&mut spec.at("maxSilence"), limits::MAX_SILENCE);
    let mut accepted = spec.at("acceptedProblems");
    accepted.items(0, limits::MAX_ACCEPTED_PROBLEMS).is_set();
    let kind = format!("^({})$", limits::ACCEPTABLE_PROBLEMS.replace(' ', "|"));
    accepted.at("[]").form(64, &kind, messages::acceptable_problem());
    shared::multiline_filter(&mut spec, ".neverRecord");
    shared::branch(&mut spec, "type", "MirrorInterface", ".mirrorInterface");
    shared::branch(&mut spec, "type", "NodeInterface", ".nodeInterface");
    spec.at("analyzers").rule(Rule::new(
        "self.suricata.enabled || self.zeek.enabled",
        messages::ANALYZERS,
    ));
    shared::immutable(
        &mut spec,
        Kind::NetworkTap,
        ".type",
        "self.type == oldSelf.type".into(),
    );
    for (source, field) in [
        ("mirrorInterface", ".mirrorInterface.interface"),
        ("nodeInterface", ".nodeInterface.interface"),
    ] {
        let unchanged = cel::unchanged_by(source, |x| format!("{x}.interface"));
        shared::immutable(&mut spec, Kind::NetworkTap, field, unchanged);
    }
    status(&mut root.at("status"));
}

fn interface_source(node: &mut SchemaNode<'_>) {
    shared::interface(&mut node.at("interface"));
    node.at("additionalInterfaces")
        .items(0, limits::MAX_ADDITIONAL_INTERFACES)
        .is_set();
    shared::interface(&mut node.at("additionalInterfaces.[]"));
    let is_distinct = "!has(self.additionalInterfaces) || !(self.interface in self.additionalInterfaces)";
    node.rule(Rule::new(is_distinct, messages::REPEATS_INTERFACE).names(".additionalInterfaces"));
    let mut selector = node.at("nodeSelector");
    selector.set("x-kubernetes-map-type", "atomic").rule(Rule::new(
        "(has(self.matchLabels) && size(self.matchLabels) > 0) || (has(self.matchExpressions) && size(self.matchExpressions) > 0)",
        messages::SELECTOR,
    ));
    selector
        .at("matchLabels")
        .set("maxProperties", limits::MAX_SELECTOR)
        .rule(Rule::new(
            format!("self.all(key, {})", label_key("key")),
            messages::LABEL_KEYS,
        ));
    selector
        .at("matchLabels.{}")
        .form(63, LABEL_VALUE, messages::LABEL_VALUE);
    let mut expressions = selector.at("matchExpressions");
    expressions.items(0, limits::MAX_SELECTOR).is_atomic();
    let mut expression = expressions.at("[]");
    expression
        .at("key")
        .length(0, 317)
        .rule(Rule::new(label_key("self"), messages::LABEL_KEY));
    expression
        .at("operator")
        .set("enum", json!(["In", "NotIn", "Exists", "DoesNotExist"]));
    expression.at("values").items(0, limits::MAX_VALUES).is_atomic();
    expression
        .at("values.[]")
        .form(63, LABEL_VALUE, messages::LABEL_VALUE);
    expression.rule(
        Rule::new(
            "(self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)",
            messages::IN_REQUIRED,
        )
        .names(".values"),
    );
}

const LABEL_VALUE: &str = r"^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$";
const LABEL_KEY: &str = r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$";

/// Whether `field` is a label key; a domain may have 253 characters and regular expressions cannot count them.
fn label_key(field: &str) -> String {
    format!("{field}.matches(r'{LABEL_KEY}') && {field}.indexOf('/') <= 253")
}

/// A repository, with or without a registry, and a digest; no tag.
const PINNED: &str = r"^([A-Za-z0-9][A-Za-z0-9.-]*(:[0-9]{1,5})?/)?[a-z0-9]+([._-]+[a-z0-9]+)*(/[a-z0-9]+([._-]+[a-z0-9]+)*)*@sha256:[a-f0-9]{64}$";

fn analyzer(node: &mut SchemaNode<'_>) {
    let mut resources = node.at("resources");
    for list in ["requests", "limits"] {
        resources.at(list).set("maxProperties", limits::MAX_SELECTOR);
    }
    resources
        .at("claims")
        .items(0, limits::MAX_SELECTOR)
        .is_map("name");
    resources.at("claims.[].name").length(1, 63);
    resources.at("claims.[].request").length(0, 63);
    node.at("customContent.reference")
        .form(limits::MAX_REFERENCE, PINNED, messages::PINNED);
    for resource in ["cpu", "memory"] {
        amounts(node, resource);
    }
    shared::local_ref(&mut node.at("configMap"));
    shared::filter(node, ".filter");
    shared::size(&mut node.at("cutOff"), ["1Ki", "1Gi"], messages::CUT_OFF);
    node.at("extraLogs").items(0, limits::MAX_EXTRA_LOGS).is_set();
}

const LOG_NAME: &str = "^([*]|[A-Za-z0-9_][-A-Za-z0-9_]*)$";
/// The webhook reads the address itself.
const NETWORK: &str = "^[0-9A-Fa-f.:]+(/[0-9]{1,3})?$";
const ONE_LINE: &str = r"^[^\x00-\x1f\x7f-\x9f]+$";
const THRESHOLD: &str = r"^(threshold|suppress|event_filter|rate_filter) [ -\[\]-~]+$";

fn site_settings(analyzers: &mut SchemaNode<'_>) {
    for field in ["homeNetworks", "externalNetworks"] {
        let mut networks = analyzers.at(field);
        networks.items(1, limits::MAX_NETWORKS).is_set();
        networks.at("[]").form(49, NETWORK, messages::NETWORK);
    }
    analyzers
        .at("zeek")
        .without("disabledRules")
        .without("thresholds")
        .without("mutes")
        .without("huntNewRules");
    analyzers
        .at("zeek.extraLogs.[]")
        .form(64, LOG_NAME, messages::LOG_NAME);
    let eve_type = format!("^([*]|{})$", limits::EVE_TYPES.replace(' ', "|"));
    analyzers
        .at("suricata.extraLogs.[]")
        .form(64, &eve_type, messages::eve_type());
    let mut rules = analyzers.at("suricata.disabledRules");
    rules.items(0, limits::MAX_DISABLED_RULES).is_set();
    rules.at("[]").range(1, u32::MAX.into());
    let mut thresholds = analyzers.at("suricata.thresholds");
    thresholds.items(0, limits::MAX_THRESHOLDS).is_atomic();
    thresholds
        .at("[]")
        .form(limits::MAX_THRESHOLD, THRESHOLD, messages::THRESHOLD);
    let mut mutes = analyzers.at("suricata.mutes");
    mutes.items(0, limits::MAX_MUTES).is_atomic();
    mutes.at("[].ruleID").range(1, u32::MAX.into());
    mutes.at("[].network").form(49, NETWORK, messages::NETWORK);
    mutes
        .at("[].reason")
        .form(limits::MAX_MUTE_REASON, ONE_LINE, messages::MUTE_REASON);
    shared::time(&mut mutes.at("[].until"));
}

/// Rules about one resource of an analyzer. What is no quantity is refused by the pattern and left alone here.
fn amounts(node: &mut SchemaNode<'_>, resource: &str) {
    let resources = ".resources";
    let present = |list: &str| format!("has(self.resources.{list}) && '{resource}' in self.resources.{list}");
    let field = |list: &str| format!("self.resources.{list}['{resource}']");
    let both = format!("{} && {}", present("requests"), present("limits"));
    node.rule(
        Rule::new(
            format!("!self.enabled || (has(self.resources) && {both})"),
            messages::needs_resource(resource),
        )
        .names(resources)
        .required(),
    );
    for list in ["requests", "limits"] {
        let (readable, amount) = (cel::is_quantity(&field(list)), cel::quantity(&field(list)));
        node.rule(
            Rule::new(
                format!(
                    "!has(self.resources) || !({}) || !{readable} || {amount}.compareTo(quantity('0')) >= 0",
                    present(list)
                ),
                messages::not_negative(list, resource),
            )
            .names(resources),
        );
    }
    let (request, limit) = (field("requests"), field("limits"));
    node.rule(
        Rule::new(
            format!(
                "!self.enabled || !has(self.resources) || !({both}) || !{} || !{} || {}.compareTo({}) <= 0",
                cel::is_quantity(&request),
                cel::is_quantity(&limit),
                cel::quantity(&request),
                cel::quantity(&limit)
            ),
            messages::not_above_limit(resource),
        )
        .names(resources),
    );
}

fn status(status: &mut SchemaNode<'_>) {
    for counter in ["observedGeneration", "matchedTargets", "readyTargets"] {
        status.at(counter).counter();
    }
    let mut targets = status.at("targets");
    targets.items(0, 1024).is_map("nodeName");
    let mut target = targets.at("[]");
    // A report is replaced as a whole. Managed fields that name each of its fields would double the size of the tap.
    target.set("x-kubernetes-map-type", "atomic");
    shared::reported_name(&mut target.at("nodeName"));
    shared::reported_interface(&mut target.at("interface"));
    target
        .at("interfaces")
        .items(0, limits::MAX_ADDITIONAL_INTERFACES + 1)
        .is_map("name");
    shared::reported_interface(&mut target.at("interfaces.[].name"));
    target.at("interfaces.[].problem").length(0, 256);
    target.at("exclusion.problem").length(0, 256);
    shared::reported_name(&mut target.at("podRef.name"));
    target.at("podRef").set("x-kubernetes-map-type", "atomic");
    target.at("reporterInstance").length(1, 253);
    for counter in [
        "packetsObserved",
        "kernelDrops",
        "packetsCutInKernel",
        "bytesObserved",
        "exclusion.testedPackets",
        "exclusion.excludedPackets",
        "exclusion.undecodedPackets",
        "rejectedRecords",
        "interfaces.[].packetsObserved",
        "historyReachMilliseconds",
        "diskHistory.bytes",
        "diskHistory.limitBytes",
        "diskHistory.expectedReachSeconds",
        "diskHistory.lostPackets",
        "diskHistory.cutOffBytes",
        "diskHistory.packetsCutEncrypted",
        "flowHistory.disk.bytes",
        "flowHistory.disk.limitBytes",
        "flowHistory.disk.expectedReachSeconds",
        "archive.expectedReachSeconds",
        "archive.bytes",
        "archive.limitBytes",
        "archive.events",
        "archive.missedEvents",
        "archive.losses.[].events",
        "search.expectedReachSeconds",
        "search.storedObservations",
        "search.lostObservations",
        "search.waitingObservations",
    ] {
        target.at(counter).counter();
    }
    target.at("archive.losses").items(0, 8).is_atomic();
    target.at("problems").items(0, limits::MAX_PROBLEMS).is_atomic();
    target.at("problems.[].kind").length(1, 64);
    target.at("archive.problemCause").length(1, 64);
    for text in [
        "problems.[].message",
        "diskHistory.problem",
        "flowHistory.disk.problem",
        "flowHistory.disk.gaveWay",
        "archive.problem",
        "search.problem",
        "search.lastLossReason",
    ] {
        target.at(text).length(0, 256);
    }
    let mut analyzers = target.at("analyzers");
    analyzers.items(0, 2).is_map("name");
    let mut analyzer = analyzers.at("[]");
    analyzer.at("version").length(0, 64);
    shared::reported_sha256_form(&mut analyzer.at("customContentDigest"));
    analyzer.at("reason").bytes(256);
    analyzer.at("newRuleHunt").length(0, 512);
    analyzer.at("mutesDigest").length(0, 64);
    analyzer
        .at("unknownRules")
        .items(0, limits::MAX_UNKNOWN_RULES)
        .is_atomic();
    analyzer.at("unknownRules.[]").counter();
    analyzer.at("feedReason").length(0, 256);
    for counter in [
        "packets",
        "kernelDrops",
        "feedDrops",
        "packetsMissed",
        "rulesLoaded",
        "threads",
        "feedLagMilliseconds",
        "packetsFiltered",
        "packetsCutOff",
        "packetsCutEncrypted",
        "packetsWrongChecksum",
        "memcapDrops",
        "reassemblyGaps",
    ] {
        analyzer.at(counter).counter();
    }
}
