//! Metrics of the analyzers and of the alert push.

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trawl_analyzer::logs::Sign;
use trawl_api::counter;
use trawl_api::{AnalyzerName, AnalyzerState};
use trawl_events::details::ObservationType;
use trawl_search_engine::outbox::OutboxState;
use trawl_serve::metrics::encoding::NoLabelSet;
use trawl_serve::metrics::metrics::MetricType::{self, Counter, Gauge};

use super::Exporter;
use crate::alerts::AlertState;
use crate::analyzer::AnalyzerReport;

struct Sample {
    /// The name and value of a label beside `analyzer`.
    label: Option<(&'static str, &'static str)>,
    /// `None` when it is not measured.
    value: Option<i64>,
}

struct Family {
    name: &'static str,
    kind: MetricType,
    help: &'static str,
    read: fn(&AnalyzerReport) -> Vec<Sample>,
}

impl Family {
    const fn new(
        name: &'static str,
        kind: MetricType,
        help: &'static str,
        read: fn(&AnalyzerReport) -> Vec<Sample>,
    ) -> Self {
        Self {
            name,
            kind,
            help,
            read,
        }
    }
}

const FAMILIES: [Family; 18] = [
    Family::new(
        "analyzer_healthy",
        Gauge,
        "Whether the analyzer is healthy",
        |r| single(Some(r.status.healthy.into())),
    ),
    Family::new(
        "analyzer_state",
        Gauge,
        "1 for the current state of the analyzer",
        |r| {
            labelled(
                "state",
                AnalyzerState::ALL
                    .iter()
                    .map(|s| (s.as_str(), (r.status.state == Some(*s)).into())),
            )
        },
    ),
    Family::new("analyzer_restarts", Counter, "Restarts after a failure", |r| {
        single(r.restarts.try_into().ok())
    }),
    Family::new(
        "analyzer_packets",
        Counter,
        "Packets that the analyzer received",
        |r| single(r.status.packets),
    ),
    Family::new(
        "analyzer_lost_packets",
        Counter,
        "Packets of the tap that the analyzer did not receive",
        |r| {
            let stages = [
                ("feed", r.status.feed_drops),
                ("socket", r.status.kernel_drops),
                ("down", r.status.packets_missed),
            ];
            stages
                .map(|(stage, lost)| Sample {
                    label: Some(("stage", stage)),
                    value: lost,
                })
                .into()
        },
    ),
    Family::new(
        "analyzer_skipped_packets",
        Counter,
        "Packets that the analyzer's filter, cutOff or cutEncrypted excluded, or that had a wrong checksum",
        |r| {
            vec![
                Sample {
                    label: Some(("reason", "filter")),
                    value: r.status.packets_filtered,
                },
                Sample {
                    label: Some(("reason", "cut_off")),
                    value: r.status.packets_cut_off,
                },
                Sample {
                    label: Some(("reason", "encrypted")),
                    value: r.status.packets_cut_encrypted,
                },
                Sample {
                    label: Some(("reason", "wrong_checksum")),
                    value: r.status.packets_wrong_checksum,
                },
            ]
        },
    ),
    Family::new(
        "analyzer_feed_lag_milliseconds",
        Gauge,
        "Age of the oldest packet that waits for the analyzer",
        |r| single(r.status.feed_lag_milliseconds),
    ),
    Family::new(
        "analyzer_memcap_drops",
        Counter,
        "Times that the analyzer skipped traffic because a memory cap was reached",
        |r| {
            let mut caps = Sign::MEMCAPS.map(|(_, cap)| cap).to_vec();
            caps.dedup();
            let sample = |cap| Sample {
                label: Some(("cap", cap)),
                value: r.statistics.memcap_drops(Some(cap)).map(counter),
            };
            caps.into_iter().map(sample).collect()
        },
    ),
    Family::new(
        "analyzer_emergencies",
        Counter,
        "Times that the analyzer entered its emergency mode",
        |r| single(r.statistics.sign(Sign::Emergency).map(counter)),
    ),
    Family::new(
        "analyzer_reassembly_gaps",
        Counter,
        "Gaps that the analyzer found in TCP streams",
        |r| single(r.status.reassembly_gaps),
    ),
    Family::new(
        "analyzer_rules",
        Gauge,
        "Rules that the analyzer has loaded",
        |r| single(r.status.rules_loaded),
    ),
    Family::new(
        "upstream_fetched_timestamp_seconds",
        Gauge,
        "When the analyzer's upstream content was fetched",
        |r| time(&r.status.upstream_fetched_at),
    ),
    Family::new(
        "last_record_timestamp_seconds",
        Gauge,
        "When the analyzer's last observation was read",
        |r| time(&r.status.last_record_time),
    ),
    Family::new(
        "log_volume_used_percent",
        Gauge,
        "How full the analyzer's log volume is",
        |r| single(r.log_volume_usage.map(|share| (share * 100.0) as i64)),
    ),
    Family::new("records", Counter, "Lines read from the analyzer's logs", |r| {
        let lines = r.records;
        labelled(
            "result",
            [
                ("accepted", lines.accepted),
                ("unsupported", lines.unsupported),
                ("malformed", lines.malformed),
            ],
        )
    }),
    Family::new("observations", Counter, "Observations on standard output", |r| {
        labelled(
            "type",
            ObservationType::ALL
                .iter()
                .map(|type_| type_.as_str())
                .zip(r.records.by_type),
        )
    }),
    Family::new(
        "duplicate_observations",
        Counter,
        "Observations marked as suspected duplicates",
        |r| single(r.records.duplicates.try_into().ok()),
    ),
    Family::new(
        "alerts",
        Counter,
        "Alerts; severity 1 is the highest",
        |r| match r.status.name {
            AnalyzerName::Suricata => labelled(
                "severity",
                ["1", "2", "3", "4", "5+"].into_iter().zip(r.records.by_severity),
            ),
            AnalyzerName::Zeek => Vec::new(),
        },
    ),
];

fn single(value: Option<i64>) -> Vec<Sample> {
    vec![Sample { label: None, value }]
}

fn time(time: &Option<Time>) -> Vec<Sample> {
    single(time.as_ref().map(|time| time.0.as_second()))
}

fn labelled(label: &'static str, values: impl IntoIterator<Item = (&'static str, u64)>) -> Vec<Sample> {
    values
        .into_iter()
        .map(|(name, value)| Sample {
            label: Some((label, name)),
            value: value.try_into().ok(),
        })
        .collect()
}

impl Exporter<'_, '_> {
    pub(super) fn analyzers(&mut self, reports: &[AnalyzerReport]) -> fmt::Result {
        for Family {
            name,
            kind,
            help,
            read,
        } in FAMILIES
        {
            self.family(name, help, kind, |encoder| {
                for report in reports {
                    for Sample { label, value } in read(report) {
                        let labels: Vec<_> = [("analyzer", report.status.name.as_str())]
                            .into_iter()
                            .chain(label)
                            .collect();
                        match (value, kind) {
                            (Some(value), Counter) => {
                                encoder
                                    .encode_family(&labels)?
                                    .encode_counter::<NoLabelSet, _, f64>(&value.unsigned_abs(), None)?;
                            }
                            (Some(value), _) => encoder.encode_family(&labels)?.encode_gauge(&value)?,
                            (None, _) => {}
                        }
                    }
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Nothing in an installation without a search engine.
    pub(super) fn search(&mut self, state: &OutboxState) -> fmt::Result {
        if state.has_engine != Some(true) {
            return Ok(());
        }
        self.counter(
            "search_stored",
            "Observations on the disk of the search engine",
            state.stored,
        )?;
        self.counter("search_lost", "Observations that no search will find", state.lost)?;
        self.gauge(
            "search_waiting",
            "Observations that wait for the engine",
            state.waiting as f64,
        )?;
        self.gauge(
            "search_spool_bytes",
            "Disk space of the observations that wait for the search engine",
            state.spool_bytes as f64,
        )?;
        self.gauge(
            "search_failing",
            "Whether delivery to the search engine fails",
            f64::from(state.problem.is_some()),
        )
    }

    pub(super) fn alerts(&mut self, alerts: &AlertState) -> fmt::Result {
        self.counter(
            "alerts_acknowledged",
            "Alerts that the worker has decided on",
            alerts.acknowledged,
        )?;
        self.counter(
            "alerts_lost",
            "Alerts that will not reach the worker",
            alerts.lost,
        )?;
        self.gauge(
            "spool_bytes",
            "Disk space of the alerts that wait for the worker",
            alerts.spool_bytes as f64,
        )
    }
}
