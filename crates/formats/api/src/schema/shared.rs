//! Shapes that several kinds share.

use serde_json::json;

use super::schema_node::{Rule, SchemaNode};
use super::{Kind, cel};
use crate::conditions::MAX_REASON_BYTES;
use crate::limits::{self, DurationRange};
use crate::{MAX_MESSAGE_BYTES, messages};

const DNS_SUBDOMAIN: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";
const DNS_LABEL: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$";
/// What the kernel accepts and every tool prints unharmed; never `.` or `..`.
const INTERFACE: &str = r"^[A-Za-z0-9_][A-Za-z0-9_.-]*$";
const WORD: &str = r"^[\x20-\x7e]+$";
const SHA256: &str = r"^[a-f0-9]{64}$";
const SHA256_FORM: &str = r"^sha256:[a-f0-9]{64}$";
/// A quantity with at most six decimal places and no suffix below `m`.
const SIZE: &str = r"^\+?([0-9]{1,16}(\.[0-9]{0,6})?|\.[0-9]{1,6})([KMGTPE]i|[mkMGTPE]|[eE]\+?[0-9]{1,2})?$";

/// Name of an object or node.
pub fn name(node: &mut SchemaNode<'_>) {
    node.form(limits::MAX_NAME, DNS_SUBDOMAIN, messages::name());
}

/// Name of a node in a long list that only Trawl writes.
pub fn reported_name(node: &mut SchemaNode<'_>) {
    node.length(1, limits::MAX_NAME).pattern(DNS_SUBDOMAIN);
}

/// Reference to an object in the same namespace.
pub fn local_ref(node: &mut SchemaNode<'_>) {
    name(&mut node.at("name"));
    node.set("x-kubernetes-map-type", "atomic");
}

/// Namespace.
pub fn namespace(node: &mut SchemaNode<'_>) {
    node.form(63, DNS_LABEL, messages::namespace());
}

/// UID of an object.
pub fn uid(node: &mut SchemaNode<'_>) {
    node.length(1, limits::MAX_UID);
}

/// Linux interface name.
pub fn interface(node: &mut SchemaNode<'_>) {
    node.form(limits::MAX_INTERFACE, INTERFACE, messages::interface());
}

/// Linux interface name in a status.
pub fn reported_interface(node: &mut SchemaNode<'_>) {
    node.length(1, limits::MAX_INTERFACE).pattern(INTERFACE);
}

/// A word of another system, such as a category: printable ASCII.
pub fn word(node: &mut SchemaNode<'_>) {
    node.form(limits::MAX_WORD, WORD, messages::word());
}

/// A word that comes out of recorded traffic. The rule stands on the parent, because the API server repeats the value
/// of a field that breaks a rule of its own.
pub fn recorded_word(parent: &mut SchemaNode<'_>, field: &'static str) {
    let name = field.trim_start_matches('.');
    parent.at(name).length(0, limits::MAX_WORD);
    parent.rule(
        Rule::new(
            format!("!has(self.{name}) || self.{name}.matches(r'{WORD}')"),
            messages::word(),
        )
        .names(field),
    );
}

/// Lower-case hex of a SHA-256.
pub fn sha256(node: &mut SchemaNode<'_>) {
    node.length(64, 64).pattern(SHA256);
}

/// `sha256:` and the hex.
pub fn sha256_form(node: &mut SchemaNode<'_>) {
    node.form(71, SHA256_FORM, messages::SHA256_FORM);
}

/// `sha256:` and the hex, in a status.
pub fn reported_sha256_form(node: &mut SchemaNode<'_>) {
    node.length(71, 71).pattern(SHA256_FORM);
}

/// A duration within `range`.
pub fn duration(node: &mut SchemaNode<'_>, range: DurationRange) {
    let rule = format!(
        "self.matches(r'{}') && {}",
        cel::DURATION_PATTERN,
        cel::within("self", range)
    );
    node.length(0, limits::MAX_DURATION_TEXT)
        .rule(Rule::new(rule, messages::duration(range)));
}

/// `snaplen`: whole packets, or a length.
pub fn snaplen(node: &mut SchemaNode<'_>) {
    let (min, max) = (limits::MIN_SNAPLEN, limits::MAX_SNAPLEN);
    node.range(0, max.into()).rule(Rule::new(
        format!("self == 0 || self >= {min}"),
        messages::snaplen(),
    ));
}

/// `maxSize`: a quantity of whole bytes within the limits. `isInteger()` is false for `1.5Mi`, so the nearest whole
/// number is taken away instead. The pattern leaves out what could be finer than a quantity can hold and would be
/// rounded: whatever is accepted here must be readable by [`crate::ByteSize`], or no watcher could read the kind.
pub fn max_size(node: &mut SchemaNode<'_>) {
    size(node, ["1Mi", "1Gi"], &messages::max_size());
}

/// The same within other bounds.
pub fn size(node: &mut SchemaNode<'_>, [min, max]: [&str; 2], message: &str) {
    let value = cel::quantity("self");
    node.pattern(SIZE).rule(Rule::new(
        format!(
            "isQuantity(string(self)) && {value}.compareTo(quantity('{min}')) >= 0 && {value}.compareTo(quantity('{max}')) <= 0 && {value}.sub(int({value}.asApproximateFloat() + 0.5)).compareTo(quantity('0')) == 0"
        ),
        message,
    ));
}

/// A time that every client can represent; formats let more through.
pub fn time(node: &mut SchemaNode<'_>) {
    node.rule(Rule::new(
        "self >= timestamp('1970-01-01T00:00:00Z') && self < timestamp('9999-01-01T00:00:00Z')",
        messages::TIME,
    ));
}

/// A filter or a filter template: printable ASCII, which cannot hide anything from a reader. The rules stand on the
/// parent, because a refusal by the field's own rule or pattern would repeat the text.
pub fn filter(parent: &mut SchemaNode<'_>, field: &'static str) {
    filter_of(parent, field, r"\x20-\x7e", messages::PRINTABLE);
}

/// A filter that may also have line breaks and tabs.
pub fn multiline_filter(parent: &mut SchemaNode<'_>, field: &'static str) {
    filter_of(parent, field, r"\t\n\r\x20-\x7e", messages::PRINTABLE_LINES);
}

fn filter_of(parent: &mut SchemaNode<'_>, field: &'static str, characters: &str, refusal: &str) {
    let name = field.trim_start_matches('.');
    let max = limits::MAX_FILTER;
    parent.at(name).set("maxLength", max);
    for (holds, message) in [
        (
            format!("size(bytes(self.{name})) <= {max}"),
            messages::filter_size(),
        ),
        (
            format!("self.{name}.matches(r'^[{characters}]*$')"),
            refusal.to_owned(),
        ),
    ] {
        parent.rule(Rule::new(format!("!has(self.{name}) || {holds}"), message).names(field));
    }
}

/// A sanitized message.
pub fn message(node: &mut SchemaNode<'_>) {
    node.bytes(MAX_MESSAGE_BYTES);
}

/// Conditions: merged by type, bounded, and with reasons in the form of the closed list.
pub fn conditions(node: &mut SchemaNode<'_>) {
    node.items(0, 16).is_map("type");
    let mut item = node.at("[]");
    for (field, description) in [
        ("type", "What the condition is about."),
        ("status", "Whether the condition holds: True, False or Unknown."),
        (
            "reason",
            "Machine-readable cause of the status, from a closed list.",
        ),
        (
            "message",
            "Why, in a sentence; at most 512 bytes and without secrets. May be empty.",
        ),
        (
            "observedGeneration",
            "Generation of the spec that the condition was observed for. Lower than metadata.generation, or absent: it is stale.",
        ),
        ("lastTransitionTime", "When status last changed."),
    ] {
        item.at(field).set("description", description);
    }
    item.at("type").length(1, 64).pattern("^[A-Z][A-Za-z]*$");
    item.at("status").set("enum", json!(["True", "False", "Unknown"]));
    item.at("reason")
        .length(1, MAX_REASON_BYTES)
        .pattern("^[A-Z][A-Za-z]*$");
    item.at("observedGeneration").counter();
    message(&mut item.at("message"));
}

/// The two ways of a closed union: the branch is there when `tag` is `value`, and only then.
pub fn branch(union: &mut SchemaNode<'_>, tag: &str, value: &str, field: &'static str) {
    let name = field.trim_start_matches('.');
    union
        .rule(
            Rule::new(
                format!("self.{tag} != '{value}' || has(self.{name})"),
                messages::required_when(tag, value),
            )
            .names(field)
            .required(),
        )
        .rule(
            Rule::new(
                format!("self.{tag} == '{value}' || !has(self.{name})"),
                messages::allowed_only_when(tag, value),
            )
            .names(field)
            .forbidden(),
        );
}

/// A parent rule that refuses a change of `field`; a rule on the field itself would not see it appear or vanish.
pub fn immutable(parent: &mut SchemaNode<'_>, kind: Kind, field: &'static str, unchanged: String) {
    parent.rule(Rule::new(unchanged, messages::immutable(kind)).names(field));
}
