//! The fields of the section `notifications`.

use crate::schema::{Field, ValueType, optional, required, with_default};

const RECEIVER: &[Field] = &[
    required(
        "name",
        ValueType::String,
        r#""on-call""#,
        "Name of the receiver in logs and checks.",
    ),
    required(
        "format",
        ValueType::Word(&["json", "slack", "alertmanager", "teams"]),
        r#""json""#,
        "`json`, `slack`, `teams` or `alertmanager`.",
    ),
    optional(
        "url",
        ValueType::String,
        r#""https://receiver.example""#,
        "The URL, if it is no secret. For Alertmanager, Trawl appends `/api/v2/alerts`.",
    ),
    optional(
        "urlSecret",
        ValueType::String,
        r#""url""#,
        "In place of `url`: the key of the Secret `trawl-notifications` that contains the URL.",
    ),
    optional(
        "tokenSecret",
        ValueType::String,
        r#""token""#,
        "The key of the same Secret that contains a bearer token.",
    ),
    optional(
        "caPem",
        ValueType::String,
        r#""-----BEGIN CERTIFICATE-----""#,
        "PEM bundle of the only CAs that are trusted for this receiver. Without it, the public CAs are trusted.",
    ),
    optional(
        "proxy",
        ValueType::String,
        r#""http://proxy.example:3128""#,
        "The HTTP proxy for this receiver. Proxy authentication is not supported.",
    ),
    with_default(
        "topics",
        ValueType::WordList(&["captures", "manualCaptures", "blindness", "alerts"]),
        r#"["alerts", "captures", "blindness"]"#,
        "What the receiver gets: severe `alerts`, `captures` of policies, `manualCaptures`, and `blindness` of sensors, which includes those that store nothing.",
    ),
    optional(
        "labels",
        ValueType::StringMap,
        r#"{"team": "security"}"#,
        "For Alertmanager: at most 16 further labels. They can replace `namespace`, `service` and `instance`, but no other label of Trawl.",
    ),
    optional(
        "severityInName",
        ValueType::Bool,
        "true",
        "For Alertmanager: names the alerts of captures `TrawlCaptureCritical`, `TrawlCaptureWarning` and `TrawlCaptureInfo`.",
    ),
];

pub(crate) const NOTIFICATIONS: Field = with_default(
    "notifications",
    ValueType::Object(&[
        optional(
            "installation",
            ValueType::String,
            r#""berlin""#,
            "Name of this installation in messages. Without it, the namespace is used.",
        ),
        with_default(
            "blindSeconds",
            ValueType::Integer,
            "60",
            "How long a sensor must be blind, or no longer blind, before a message is sent: 0 to 3600.",
        ),
        with_default(
            "receivers",
            ValueType::ObjectList(RECEIVER),
            "[]",
            "At most 8 receivers.",
        ),
    ]),
    "",
    "[Notifications](../detect/notifications.md) of severe alerts, finished captures and blind sensors.",
);
