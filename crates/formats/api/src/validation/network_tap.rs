//! NetworkTap.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use trawl_text::parse_network;

use super::FieldProblem;
use super::capture_job::FIRST_SECOND_OF_9999;
use super::checks::{self, Problems};
use crate::quantities::nanos;
use crate::{AnalyzerConfig, InterfaceSource, Mute, NetworkTapSpec, TapType, limits, messages};

impl NetworkTapSpec {
    /// Every rule that this spec breaks; empty when it is sound.
    pub fn validate(&self) -> Vec<FieldProblem> {
        let mut problems = Problems::default();
        for (type_, source, field) in [
            (
                TapType::MirrorInterface,
                &self.mirror_interface,
                "spec.mirrorInterface",
            ),
            (TapType::NodeInterface, &self.node_interface, "spec.nodeInterface"),
        ] {
            let wanted = self.type_ == type_;
            problems.branch(source.is_some(), wanted, field, "type", type_.as_str());
            if let Some(source) = source {
                interface_source(&mut problems, field, source);
            }
        }
        if let Some(silence) = &self.max_silence {
            problems.duration("spec.maxSilence", silence, limits::MAX_SILENCE);
        }
        let (field, accepted) = (
            "spec.acceptedProblems",
            self.accepted_problems.as_deref().unwrap_or_default(),
        );
        problems.set(field, accepted, 0, limits::MAX_ACCEPTED_PROBLEMS);
        let is_acceptable = |kind: &String| limits::is_acceptable_problem(kind);
        each(
            &mut problems,
            field,
            accepted,
            is_acceptable,
            &messages::acceptable_problem(),
        );
        problems.multiline_filter("spec.neverRecord", self.never_record.as_deref());
        let (suricata, zeek) = (&self.analyzers.suricata, &self.analyzers.zeek);
        problems.require(
            suricata.enabled || zeek.enabled,
            "spec.analyzers",
            messages::ANALYZERS,
        );
        analyzer(&mut problems, "spec.analyzers.suricata", suricata);
        extra_logs(
            &mut problems,
            "suricata",
            suricata,
            is_eve_type,
            &messages::eve_type(),
        );
        analyzer(&mut problems, "spec.analyzers.zeek", zeek);
        extra_logs(&mut problems, "zeek", zeek, is_log_name, messages::LOG_NAME);
        for (field, networks) in [
            ("spec.analyzers.homeNetworks", &self.analyzers.home_networks),
            (
                "spec.analyzers.externalNetworks",
                &self.analyzers.external_networks,
            ),
        ] {
            if let Some(networks) = networks {
                problems.set(field, networks, 1, limits::MAX_NETWORKS);
                each(
                    &mut problems,
                    field,
                    networks,
                    |text| parse_network(text).is_some(),
                    messages::NETWORK,
                );
            }
        }
        problems.into_vec()
    }

    /// The source that `type` selects, or `None` when a stored object lacks it.
    pub fn source(&self) -> Option<&InterfaceSource> {
        match self.type_ {
            TapType::MirrorInterface => self.mirror_interface.as_ref(),
            TapType::NodeInterface => self.node_interface.as_ref(),
        }
    }
}

fn interface_source(problems: &mut Problems, field: &str, source: &InterfaceSource) {
    problems.interface(&format!("{field}.interface"), &source.interface);
    let at = format!("{field}.additionalInterfaces");
    let additional = source.additional_interfaces.as_deref().unwrap_or_default();
    problems.set(&at, additional, 0, limits::MAX_ADDITIONAL_INTERFACES);
    for (index, name) in additional.iter().enumerate() {
        problems.interface(&format!("{at}[{index}]"), name);
    }
    problems.require(
        !additional.contains(&source.interface),
        at,
        messages::REPEATS_INTERFACE,
    );
    selector(problems, &format!("{field}.nodeSelector"), &source.node_selector);
}

fn selector(problems: &mut Problems, field: &str, selector: &LabelSelector) {
    let labels = selector.match_labels.iter().flatten();
    let expressions = selector.match_expressions.as_deref().unwrap_or_default();
    let empty = labels.clone().next().is_none() && expressions.is_empty();
    problems.require(!empty, field, messages::SELECTOR);

    let field_of_labels = format!("{field}.matchLabels");
    problems.entries(&field_of_labels, labels.clone().count(), 0, limits::MAX_SELECTOR);
    let mut keys = true;
    for (key, value) in labels {
        keys &= is_label_key(key);
        // The key is the way to the value; a key that is none would make the path unreadable.
        if is_label_key(key) {
            problems.require(
                is_label_value(value),
                format!("{field_of_labels}.{key}"),
                messages::LABEL_VALUE,
            );
        }
    }
    problems.require(keys, field_of_labels, messages::LABEL_KEYS);

    let field = format!("{field}.matchExpressions");
    problems.entries(&field, expressions.len(), 0, limits::MAX_SELECTOR);
    for (index, expression) in expressions.iter().enumerate() {
        self::expression(problems, &format!("{field}[{index}]"), expression);
    }
}

fn expression(problems: &mut Problems, field: &str, expression: &LabelSelectorRequirement) {
    problems.require(
        is_label_key(&expression.key),
        format!("{field}.key"),
        messages::LABEL_KEY,
    );
    let values = expression.values.as_deref().unwrap_or_default();
    let wanted = match expression.operator.as_str() {
        "In" | "NotIn" => true,
        "Exists" | "DoesNotExist" => false,
        _ => {
            return problems.add(
                format!("{field}.operator"),
                "must be In, NotIn, Exists or DoesNotExist",
            );
        }
    };
    let field = format!("{field}.values");
    problems.require(wanted != values.is_empty(), &field, messages::IN_REQUIRED);
    problems.entries(&field, values.len(), 0, limits::MAX_VALUES);
    for (index, value) in values.iter().enumerate() {
        problems.require(
            is_label_value(value),
            format!("{field}[{index}]"),
            messages::LABEL_VALUE,
        );
    }
}

fn is_label_key(key: &str) -> bool {
    let (prefix, name) = key
        .split_once('/')
        .map_or((None, key), |(prefix, name)| (Some(prefix), name));
    prefix.is_none_or(checks::is_subdomain) && !name.is_empty() && is_label_value(name)
}

fn is_label_value(value: &str) -> bool {
    let ends = |b: Option<u8>| b.is_none_or(|b| b.is_ascii_alphanumeric());
    value.len() <= 63
        && ends(value.bytes().next())
        && ends(value.bytes().last())
        && value
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b))
}

fn analyzer(problems: &mut Problems, field: &str, config: &AnalyzerConfig) {
    resources(problems, field, config);
    if let Some(content) = &config.custom_content {
        problems.require(
            is_pinned(&content.reference),
            format!("{field}.customContent.reference"),
            messages::PINNED,
        );
    }
    if let Some(config_map) = &config.config_map {
        problems.name(&format!("{field}.configMap.name"), &config_map.name);
    }
    problems.filter(&format!("{field}.filter"), config.filter.as_deref());
    if let Some(size) = &config.cut_off {
        let holds = (limits::MIN_CUT_OFF..=limits::MAX_SIZE).contains(&size.bytes());
        problems.require_found(holds, format!("{field}.cutOff"), size, messages::CUT_OFF);
    }
    let (at, rules) = (
        format!("{field}.disabledRules"),
        config.disabled_rules.as_deref().unwrap_or_default(),
    );
    problems.set(&at, rules, 0, limits::MAX_DISABLED_RULES);
    each(problems, &at, rules, |id| is_rule_id(*id), RULE_ID);
    let (at, lines) = (
        format!("{field}.thresholds"),
        config.thresholds.as_deref().unwrap_or_default(),
    );
    problems.entries(&at, lines.len(), 0, limits::MAX_THRESHOLDS);
    each(
        problems,
        &at,
        lines,
        |line| is_threshold(line),
        messages::THRESHOLD,
    );
    let mutes = config.mutes.as_deref().unwrap_or_default();
    problems.entries(&format!("{field}.mutes"), mutes.len(), 0, limits::MAX_MUTES);
    for (index, mute) in mutes.iter().enumerate() {
        for problem in mute.problems() {
            problems.add(
                format!("{field}.mutes[{index}].{}", problem.field),
                problem.message,
            );
        }
    }
}

impl Mute {
    /// Every rule that this mute breaks, by the names of its own fields.
    #[must_use]
    pub fn problems(&self) -> Vec<FieldProblem> {
        let mut problems = Problems::default();
        problems.require(is_rule_id(self.rule_id), "ruleID", RULE_ID);
        if let Some(network) = &self.network {
            problems.require(parse_network(network).is_some(), "network", messages::NETWORK);
        }
        if let Some(reason) = &self.reason {
            let fits = (1..=limits::MAX_MUTE_REASON).contains(&reason.chars().count());
            problems.require(
                fits && !reason.contains(char::is_control),
                "reason",
                messages::MUTE_REASON,
            );
        }
        if let Some(until) = &self.until {
            let holds = (0..FIRST_SECOND_OF_9999).contains(&until.0.as_second());
            problems.require(holds, "until", messages::TIME);
        }
        problems.into_vec()
    }
}

const RULE_ID: &str = "must be from 1 to 4294967295";

fn is_rule_id(id: i64) -> bool {
    (1..=u32::MAX.into()).contains(&id)
}

fn each<T>(problems: &mut Problems, field: &str, list: &[T], holds: impl Fn(&T) -> bool, message: &str) {
    for (index, entry) in list.iter().enumerate() {
        problems.require(holds(entry), format!("{field}[{index}]"), message);
    }
}

fn extra_logs(
    problems: &mut Problems,
    analyzer: &str,
    config: &AnalyzerConfig,
    is_name: fn(&str) -> bool,
    message: &str,
) {
    let field = format!("spec.analyzers.{analyzer}.extraLogs");
    let logs = config.extra_logs.as_deref().unwrap_or_default();
    problems.set(&field, logs, 0, limits::MAX_EXTRA_LOGS);
    each(
        problems,
        &field,
        logs,
        |name| name == "*" || is_name(name),
        message,
    );
}

fn is_eve_type(name: &str) -> bool {
    limits::EVE_TYPES.split(' ').any(|known| known == name)
}

fn is_log_name(name: &str) -> bool {
    let is_plain = name
        .bytes()
        .all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b));
    is_plain && (1..=64).contains(&name.len()) && !name.starts_with('-')
}

/// A backslash would continue the line with the next.
fn is_threshold(line: &str) -> bool {
    let (kind, rest) = line.split_once(' ').unwrap_or_default();
    ["threshold", "suppress", "event_filter", "rate_filter"].contains(&kind)
        && !rest.is_empty()
        && line.len() <= limits::MAX_THRESHOLD
        && rest.bytes().all(|b| matches!(b, b' '..=b'~') && b != b'\\')
}

/// A repository, with or without a registry, and a digest; no tag.
fn is_pinned(reference: &str) -> bool {
    let Some((repository, digest)) = reference.split_once('@') else {
        return false;
    };
    let part = |part: &str| {
        let plain = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit();
        part.bytes().next().is_some_and(plain)
            && part.bytes().last().is_some_and(plain)
            && part.bytes().all(|b| plain(b) || b"._-".contains(&b))
    };
    let registry = |text: &str| {
        let (host, port) = text.split_once(':').unwrap_or((text, "0"));
        host.bytes().next().is_some_and(|b| b.is_ascii_alphanumeric())
            && host
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b".-".contains(&b))
            && (1..=5).contains(&port.len())
            && port.bytes().all(|b| b.is_ascii_digit())
    };
    let repository = match repository.split_once('/') {
        Some((first, rest)) => (part(first) || registry(first)) && rest.split('/').all(part),
        None => part(repository),
    };
    reference.len() <= limits::MAX_REFERENCE && repository && checks::is_sha256_form(digest)
}

fn resources(problems: &mut Problems, field: &str, config: &AnalyzerConfig) {
    let empty = ResourceRequirements::default();
    let resources = config.resources.as_ref().unwrap_or(&empty);
    let field = format!("{field}.resources");
    for (list, amounts) in [("requests", &resources.requests), ("limits", &resources.limits)] {
        let count = amounts.as_ref().map_or(0, BTreeMap::len);
        problems.entries(&format!("{field}.{list}"), count, 0, limits::MAX_SELECTOR);
        for (name, amount) in amounts.iter().flatten() {
            let readable = nanos(&amount.0).is_some();
            problems.require(readable, format!("{field}.{list}.{name}"), messages::QUANTITY);
        }
    }
    let claims = resources.claims.as_ref().map_or(0, Vec::len);
    problems.entries(&format!("{field}.claims"), claims, 0, limits::MAX_SELECTOR);
    if !config.enabled {
        return;
    }
    for name in ["cpu", "memory"] {
        let request = amount(&resources.requests, name);
        let limit = amount(&resources.limits, name);
        let both = request.is_some() && limit.is_some();
        problems.require(both, &field, messages::needs_resource(name));
        if let (Some(Some(request)), Some(Some(limit))) = (request, limit) {
            problems.require(request <= limit, &field, messages::not_above_limit(name));
        }
    }
}

/// The amount of a resource: absent, unreadable, or in units of 10^-9.
fn amount(list: &Option<BTreeMap<String, Quantity>>, name: &str) -> Option<Option<u128>> {
    Some(nanos(&list.as_ref()?.get(name)?.0))
}
