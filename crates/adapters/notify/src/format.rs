//! The bodies of requests.

use jiff::{SignedDuration, Timestamp};
use serde::Serialize;
use serde_json::{Value, json};

use trawl_config::notifications::NotificationReceiver;

use crate::{CaptureResult, Message, MessageKind};

const CAPTURE_ALERT: &str = "TrawlCapture";
/// How long the alert of a single event fires. It exceeds Alertmanager's default `group_interval`.
const EVENT_LIFETIME: SignedDuration = SignedDuration::from_mins(15);
/// How long an outage fires without being repeated, so that a stopped sender does not look like a recovery.
const OUTAGE_LIFETIME: SignedDuration = SignedDuration::from_hours(24);
/// An end that is in Alertmanager's future does not replace a later one, so it allows for a clock that is behind.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(1);

#[derive(Serialize)]
struct WebhookBody<'a> {
    version: &'static str,
    installation: &'a str,
    text: String,
    #[serde(flatten)]
    message: &'a Message,
}

/// Receivers such as ntfy show `summary` and `detail` like `text`. The fields of captures and alerts keep the exact rule name.
pub fn webhook(message: &Message, installation: &str) -> Value {
    let shown = Message {
        summary: without_markup(&message.summary),
        detail: without_markup(&message.detail),
        ..message.clone()
    };
    json!(WebhookBody {
        version: "trawl.notification/v1",
        installation,
        text: text(message, installation),
        message: &shown
    })
}

/// A code block in `text` is the one form that Slack and the chats that accept its format all show literally.
pub fn slack(message: &Message, installation: &str) -> Value {
    let text = text(message, installation);
    json!({"text": format!("```\n{text}\n```"), "unfurl_links": false, "unfurl_media": false})
}

/// An Adaptive Card for a workflow of Teams. A `TextBlock` would render Markdown, and a `TextRun` does not.
pub fn teams(message: &Message, installation: &str) -> Value {
    let text = text(message, installation);
    let lines = text.lines().enumerate().map(|(index, line)| {
        let weight = if index == 0 { "Bolder" } else { "Default" };
        json!({"type": "RichTextBlock", "spacing": "None", "inlines": [{"type": "TextRun", "text": line, "weight": weight}]})
    });
    let card = json!({"type": "AdaptiveCard", "version": "1.2", "body": Vec::from_iter(lines)});
    let attachment = json!({"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": null, "content": card});
    json!({"type": "message", "attachments": [attachment]})
}

/// Adapts alerts to a receiver. An `AlertmanagerConfig` routes only the alerts that have its `namespace`.
pub fn for_receiver(
    mut alerts: Vec<Value>,
    receiver: &NotificationReceiver,
    namespace: Option<&str>,
) -> Value {
    for labels in alerts.iter_mut().map(|alert| &mut alert["labels"]) {
        if receiver.severity_in_name && labels["alertname"] == CAPTURE_ALERT {
            let (first, rest) = labels["severity"]
                .as_str()
                .and_then(|word| word.split_at_checked(1))
                .unwrap_or_default();
            labels["alertname"] = format!("{CAPTURE_ALERT}{}{rest}", first.to_uppercase()).into();
        }
        let own = receiver
            .labels
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        for (name, value) in namespace.map(|name| ("namespace", name)).into_iter().chain(own) {
            labels[name] = value.into();
        }
    }
    alerts.into()
}

/// Converts a message to alerts for Alertmanager. The end of an outage that `is_delayed` also raises an alert of its own,
/// because Alertmanager sends no notification for an alert that is resolved as soon as it has arrived.
pub fn alerts(message: &Message, installation: &str, is_delayed: bool, now: Timestamp) -> Vec<Value> {
    let alert = |name: &str, severity: &str, start: Timestamp, end: Timestamp| {
        let mut labels = json!({"alertname": name, "severity": severity, "installation": installation});
        let capture = message.capture.as_ref();
        let first = message.alerts.iter().flatten().next();
        let instance = capture
            .map(|capture| capture.name.clone())
            .or(first.map(|_| message.id.clone()));
        let rule_id = capture
            .and_then(|capture| capture.rule_id)
            .or(first.map(|first| first.rule_id));
        for (label, value) in [
            ("tap", message.tap.clone()),
            ("capture", capture.map(|capture| capture.name.clone())),
            // Stock rules let a critical alert inhibit the warnings of its name, unless one of these two differs.
            ("service", instance.as_ref().map(|_| format!("trawl-{severity}"))),
            ("instance", instance),
            ("result", capture.map(|capture| capture.result.to_string())),
            ("policy", capture.and_then(|capture| capture.policy.clone())),
            ("rule_id", rule_id.map(|id| id.to_string())),
            (
                "test",
                (message.kind == MessageKind::Test).then(|| message.time.to_string()),
            ),
        ] {
            if let Some(value) = value {
                labels[label] = without_markup(&value).into();
            }
        }
        let annotations = json!({"summary": without_markup(&message.summary), "description": description(message, installation)});
        json!({"labels": labels, "annotations": annotations, "startsAt": start.min(end), "endsAt": end})
    };
    let event = |name, severity| alert(name, severity, message.time, now + EVENT_LIFETIME);
    let outage = |end| {
        let (name, severity) = match message.kind {
            MessageKind::SensorNotStoring | MessageKind::SensorStoring => ("TrawlTapNotStoring", "warning"),
            _ => ("TrawlTapBlind", "critical"),
        };
        alert(name, severity, message.blind_since.unwrap_or(message.time), end)
    };
    match (message.kind, &message.capture) {
        (MessageKind::SensorBlind | MessageKind::SensorNotStoring, _) => vec![outage(now + OUTAGE_LIFETIME)],
        (MessageKind::SensorRecovered | MessageKind::SensorRemoved | MessageKind::SensorStoring, _) => {
            let name = if message.kind == MessageKind::SensorStoring {
                "TrawlTapWasNotStoring"
            } else {
                "TrawlTapWasBlind"
            };
            let mut alerts = vec![outage(message.time.min(now - CLOCK_SKEW))];
            alerts.extend(is_delayed.then(|| event(name, "warning")));
            alerts
        }
        (MessageKind::SevereAlert, _) => vec![event("TrawlSevereAlert", "critical")],
        (MessageKind::AlertSummary, _) => vec![event("TrawlAlertSummary", "warning")],
        (_, Some(capture)) => {
            let severity = match (capture.severity, capture.result) {
                (Some(1), _) => "critical",
                (None | Some(3..), CaptureResult::Complete) => "info",
                (None | Some(3..), _) if capture.verdict == trawl_api::Reason::NeverRecorded.as_str() => {
                    "info"
                }
                _ => "warning",
            };
            vec![event(CAPTURE_ALERT, severity)]
        }
        (_, None) => vec![event("TrawlTest", "info")],
    }
}

fn text(message: &Message, installation: &str) -> String {
    format!(
        "{}\n{}",
        without_markup(&message.summary),
        description(message, installation)
    )
}

fn description(message: &Message, installation: &str) -> String {
    let mut lines = Vec::new();
    match &message.capture {
        Some(capture) => {
            let rule = capture.rule_id.zip(capture.severity);
            let hosts = capture.source.as_ref().zip(capture.destination.as_ref());
            lines.extend(rule.map(|(id, severity)| format!("Rule: {id}, severity {severity}")));
            lines.extend(hosts.map(|(source, destination)| format!("Hosts: {source} to {destination}")));
            lines.push(format!("Verdict: {}", message.detail));
        }
        None => lines.push(message.detail.clone()),
    }
    for alerts in message.alerts.iter().flatten() {
        lines.push(match message.kind {
            MessageKind::SevereAlert => format!(
                "Rule: {}, severity 1\nHosts: {} to {}",
                alerts.rule_id, alerts.source, alerts.destination
            ),
            _ => format!(
                "{} of rule {}, {}; new hosts: {}",
                alerts.count,
                alerts.rule_id,
                alerts.rule,
                alerts.hosts()
            ),
        });
    }
    let tap = message.tap.as_ref().map(|tap| format!(", tap {tap}"));
    lines.push(format!(
        "From: {installation}{}, at {:.0}",
        tap.unwrap_or_default(),
        message.time
    ));
    lines.extend_from_slice(&message.commands);
    without_markup(&lines.join("\n"))
}

/// Replaces what begins a tag, a mention, a link, a code block or an escape by a similar character. Escaping would not do, because
/// Alertmanager passes the text on to mail and chats, which each have escapes of their own.
fn without_markup(text: &str) -> String {
    let replace = |character| match character {
        '<' => '\u{2039}',
        '>' => '\u{203a}',
        '@' => '\u{ff20}',
        '`' => '\u{2cb}',
        '&' => '\u{ff06}',
        '\\' => '\u{ff3c}',
        other => other,
    };
    String::from_iter(text.chars().map(replace)).replace("](", "] (")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capture::tests::message;

    #[test]
    fn markup_mentions_and_escapes_stay_text() {
        let hostile = "<b> <!channel> @here ``` [a](b) C&C C:\\net.exe \u{1b}[2J \u{202e} \nHosts: forged";
        let failure =
            json!({"reason": "CaptureFailed", "message": hostile, "failedPhase": "Capturing", "attempts": 1});
        let message = message(hostile, json!({"failure": failure}));
        let alert = &alerts(&message, "lab", false, message.time)[0]["annotations"];
        for text in [
            &slack(&message, "lab")["text"],
            &webhook(&message, "lab")["text"],
            &webhook(&message, "lab")["summary"],
            &webhook(&message, "lab")["detail"],
            &alert["summary"],
            &alert["description"],
        ] {
            let text = text.as_str().unwrap().trim_matches('`');
            for markup in [
                "<",
                ">",
                "@",
                "`",
                "&",
                "\\",
                "](",
                "\u{1b}",
                "\u{202e}",
                "\nHosts: forged",
            ] {
                assert!(text.contains("!channel") && !text.contains(markup), "{text}");
            }
        }
    }

    #[test]
    fn summary_is_the_first_line_and_the_rule_stays_exact() {
        let rule = r"ET C:\windows\net.exe";
        let body = webhook(&message(rule, json!({})), "lab");
        assert_eq!(
            body["text"].as_str().unwrap().lines().next(),
            body["summary"].as_str()
        );
        assert_eq!(body["capture"]["rule"], rule);
    }

    #[test]
    fn receiver_gets_the_namespace_its_labels_and_on_request_a_name_for_each_severity() {
        let message = message("", json!({}));
        for (settings, name, namespace) in [
            (json!({}), "TrawlCapture", "trawl-system"),
            (
                json!({"severityInName": true, "labels": {"namespace": "own"}}),
                "TrawlCaptureCritical",
                "own",
            ),
        ] {
            let mut receiver = settings;
            (receiver["name"], receiver["format"]) = ("am".into(), "alertmanager".into());
            let receiver = serde_json::from_value(receiver).unwrap();
            let sent = for_receiver(
                alerts(&message, "lab", false, message.time),
                &receiver,
                Some("trawl-system"),
            );
            assert_eq!(
                [&sent[0]["labels"]["alertname"], &sent[0]["labels"]["namespace"]],
                [name, namespace]
            );
        }
    }

    #[test]
    fn text_has_rule_hosts_verdict_and_command() {
        let mut message = message("ET MALWARE", json!({"packetCount": 0}));
        message.commands = vec!["open it".into()];
        assert_eq!(
            Vec::from_iter(text(&message, "lab").lines()),
            [
                "Empty capture: ET MALWARE",
                "Rule: 2024897, severity 1",
                "Hosts: 10.0.0.50:49832 to 192.168.1.100:443",
                "Verdict: NoPackets: the file contains no packet",
                "From: lab, tap north-south-mirror, at 1970-01-01T00:00:00Z",
                "open it"
            ]
        );
    }
}
