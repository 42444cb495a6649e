//! `trawlctl alerts`, `trawlctl search` and `trawlctl timeline`.

use std::ops::ControlFlow;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use trawl_api::{CapturePolicy, NetworkTap};
use trawl_coverage::Kind;
use trawl_events::details::ObservationType;
use trawl_search::Filter;
use trawl_search::answer::{Context, Coverage, PacketIndex, Records};
use trawl_search::filter::Id;
use trawl_search::join::shift;
use trawl_search::request::MAX_LIMIT;

use super::completeness::{self, SearchOutcome};
use super::describe::visible;
use super::files::Files;
use super::packets::{Captures, PacketJudge};
use super::print::{self, Printer};
use super::timeline::RecordTimeline;
use super::{Client, follow, rules, unknown_id};
use crate::cli::{AlertsArgs, ClusterArgs, QueryArgs, ReportFormat, RouteArgs, SearchArgs, TimelineArgs};
use crate::connect::Cluster;
use crate::download::{Installation, TokenSource};
use crate::output::{self, note, warn};
use crate::resource::{self, Printable};
use crate::{Failure, Platform, capture};

/// Time for a list of taps, policies or captures. A search with a token does not need the API server.
const LIST_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);

/// `trawlctl alerts`.
pub async fn alerts(
    cluster_args: &ClusterArgs,
    args: &AlertsArgs,
    files: Option<&Files>,
) -> Result<(), Failure> {
    let task = match args.by_rule {
        true => Task::ListRules(&args.query),
        false => Task::List(&args.query, &[ObservationType::Signature]),
    };
    run(cluster_args, &args.gateway, files, args.output, task).await
}

/// `trawlctl search`.
pub async fn search(
    cluster_args: &ClusterArgs,
    args: &SearchArgs,
    files: Option<&Files>,
) -> Result<(), Failure> {
    let task = args.id.map_or(Task::List(&args.query, &args.types), Task::Show);
    run(cluster_args, &args.gateway, files, args.output, task).await
}

/// `trawlctl timeline`.
pub async fn timeline(
    cluster_args: &ClusterArgs,
    args: &TimelineArgs,
    files: Option<&Files>,
) -> Result<(), Failure> {
    run(
        cluster_args,
        &args.gateway,
        files,
        args.output,
        Task::Timeline(args),
    )
    .await
}

enum Task<'a> {
    Timeline(&'a TimelineArgs),
    List(&'a QueryArgs, &'a [ObservationType]),
    ListRules(&'a QueryArgs),
    Show(Id),
}

async fn run(
    cluster_args: &ClusterArgs,
    gateway: &RouteArgs,
    files: Option<&Files>,
    format: Option<ReportFormat>,
    task: Task<'_>,
) -> Result<(), Failure> {
    if let Some(files) = files {
        let search = async |client: Client<'_>| {
            let session = Session {
                client,
                cluster: None,
                files: Some(files),
            };
            perform(&session, format, task).await
        };
        return files.search(search).await;
    }
    let Installation { cluster, namespace } = Installation::find(cluster_args, gateway)?;
    let tokens = TokenSource::choose(gateway)?;
    let session = Session {
        client: Client::new(gateway, &tokens, cluster.as_ref(), &namespace).await?,
        cluster: cluster.as_ref(),
        files: None,
    };
    perform(&session, format, task).await
}

async fn perform(session: &Session<'_>, format: Option<ReportFormat>, task: Task<'_>) -> Result<(), Failure> {
    let (query, filter) = match task {
        Task::Timeline(args) => return session.show_timeline(args).await,
        Task::Show(id) => return session.show(id, format).await,
        Task::ListRules(query) => return session.list_rules(query, format).await,
        Task::List(query, types) => (query, query.filter(types)),
    };
    let mut printer = Printer::new(format);
    if query.follow {
        return follow::run(session, &filter, query.limit, &mut printer).await;
    }
    let records = session.client.records(&filter, query.limit).await?;
    if session.print(&records, &mut printer).await?.is_continue() {
        session.print_warnings(&filter, &records).await;
    }
    Ok(())
}

/// The gateway with the API server that knows the taps and the policies, or files.
pub struct Session<'a> {
    pub client: Client<'a>,
    cluster: Option<&'a Cluster>,
    files: Option<&'a Files>,
}

impl Session<'_> {
    /// A gateway that is asked without a kubeconfig belongs to a cluster too.
    fn platform(&self) -> Platform {
        match self.client {
            Client::Gateway(_) => Platform::Cluster,
            Client::Local(_) => Platform::Machine,
        }
    }

    async fn context(&self, id: Id) -> Result<Context, Failure> {
        let found = self.client.context(id).await?;
        found.ok_or_else(|| {
            self.files
                .map_or_else(|| unknown_id(id), |files| files.unknown_id(id))
        })
    }

    fn note_no_match(&self, filter: &Filter, coverage: &Coverage) {
        let since = filter
            .since
            .map(|since| format!(" since {since:.0}"))
            .unwrap_or_default();
        let Some(files) = self.files else {
            let types = Vec::from_iter(coverage.stored_types.iter().map(|type_| type_.as_str())).join(", ");
            let stored = (!types.is_empty()).then(|| format!(" These types are stored: {types}."));
            return note(&format!(
                "No stored observation{since} matches.{}",
                stored.unwrap_or_default()
            ));
        };
        note(&format!("No record{since} matches. {}.", files.description()));
        files
            .report
            .notes
            .iter()
            .for_each(|line| note(&visible(&format!("note: {line}"))));
    }

    async fn list<K: Printable>(&self) -> Option<Vec<K>> {
        let cluster = self.cluster?;
        let list = async {
            resource::all(&cluster.client().await.ok()?, &cluster.namespace)
                .await
                .ok()
        };
        tokio::time::timeout(LIST_TIMEOUT, list).await.ok()?
    }

    async fn captures(&self, index: &PacketIndex) -> Option<Captures> {
        let states = capture::states(self.cluster?, index);
        tokio::time::timeout(LIST_TIMEOUT, states).await.ok()?
    }

    /// Prints the oldest first. `Break` when the reader has closed the pipe.
    pub async fn print(&self, records: &Records, printer: &mut Printer) -> Result<ControlFlow<()>, Failure> {
        let index = &records.packets;
        let (taps, captures) = match printer.shows_packets() && !index.is_empty() {
            true => tokio::join!(self.list::<NetworkTap>(), self.captures(index)),
            false => (None, None),
        };
        let judge = PacketJudge {
            files: self.files,
            index,
            taps: taps.as_deref(),
            captures: captures.as_ref(),
            now: Timestamp::now(),
        };
        printer.print(records.observations.iter().rev(), &judge)
    }

    /// What an answer with this coverage may lack, by the present status of the taps. A search for alerts up to now also
    /// names the policies that are at a limit.
    pub async fn warnings(&self, filter: &Filter, coverage: &Coverage, is_empty: bool) -> Vec<String> {
        let policies = async {
            let is_past = filter.until.is_some_and(|until| until < Timestamp::now());
            match filter.types.contains(&ObservationType::Signature) && !is_past {
                true => self.list().await.unwrap_or_default(),
                false => Vec::new(),
            }
        };
        let (taps, policies) = tokio::join!(self.list::<NetworkTap>(), policies);
        let mut warnings = completeness::warnings_of(
            self.files,
            &SearchOutcome {
                platform: self.platform(),
                filter,
                coverage,
                taps: taps.as_deref(),
                is_empty,
                now: Timestamp::now(),
            },
        );
        warnings.extend(policies.iter().filter_map(limit_warning));
        warnings
    }

    /// Says on standard error that a list is empty, cut or incomplete. Returns the warnings of the last kind.
    pub async fn print_warnings(&self, filter: &Filter, records: &Records) -> Vec<String> {
        let is_empty = records.observations.is_empty();
        if is_empty {
            self.note_no_match(filter, &records.coverage);
        }
        warn(cut_warning(records));
        if records.truncated && filter.includes(ObservationType::Signature) {
            warn(rules::unlisted_warnings(records.unlisted_rules.as_ref()));
        }
        let warnings = self.warnings(filter, &records.coverage, is_empty).await;
        warn(&warnings);
        warnings
    }

    async fn list_rules(&self, query: &QueryArgs, format: Option<ReportFormat>) -> Result<(), Failure> {
        let filter = query.filter(&[ObservationType::Signature]);
        // Without a start, the gateway would count one day instead of all time.
        let since = filter.since.or(Some(Timestamp::UNIX_EPOCH));
        let summary = self
            .client
            .alerts(&Filter {
                since,
                ..filter.clone()
            })
            .await?;
        let text = match format {
            Some(ReportFormat::Json) => Vec::from_iter(summary.rules.iter().map(print::json_line)).join("\n"),
            None => rules::table(&summary.rules),
        };
        let is_empty = summary.rules.is_empty();
        if is_empty {
            self.note_no_match(&filter, &summary.coverage);
        } else if output::line_while_open(&text)?.is_break() {
            return Ok(());
        }
        if summary.rules_truncated {
            warn([format!(
                "the result is cut to the {} most severe rules; narrow the search to see the others",
                summary.rules.len()
            )]);
        }
        warn(self.warnings(&filter, &summary.coverage, is_empty).await);
        Ok(())
    }

    async fn show_timeline(&self, args: &TimelineArgs) -> Result<(), Failure> {
        let context = self.context(args.id).await?;
        let found = RecordTimeline::fetch(&self.client, &context, args.address).await?;
        let found = found
            .ok_or_else(|| Failure::usage("this record names no host").hint("name one with --address"))?;
        let (taps, captures) = tokio::join!(self.list::<NetworkTap>(), self.captures(found.packets()));
        let judge = PacketJudge {
            files: self.files,
            index: found.packets(),
            taps: taps.as_deref(),
            captures: captures.as_ref(),
            now: Timestamp::now(),
        };
        output::line(&match args.output {
            Some(ReportFormat::Json) => print::json_line(&found.answer),
            None => found.text(&judge),
        })?;
        warn(found.limits());
        warn(
            self.warnings(
                &found.scope(),
                &found.answer.coverage,
                found.answer.entries.is_empty(),
            )
            .await,
        );
        Ok(())
    }

    async fn show(&self, id: Id, format: Option<ReportFormat>) -> Result<(), Failure> {
        let context = self.context(id).await?;
        let (taps, now) = (self.list::<NetworkTap>().await, Timestamp::now());
        output::line(&match format {
            Some(ReportFormat::Json) => print::json_line(&context),
            None => {
                let captures = self.captures(&context.packets).await;
                let judge = PacketJudge {
                    files: self.files,
                    index: &context.packets,
                    taps: taps.as_deref(),
                    captures: captures.as_ref(),
                    now,
                };
                print::context(&context, self.platform(), &judge)
            }
        })?;
        if context.truncated {
            note(
                "warning: the flow has more records than those nearest in time; search by --address, --peer and --port",
            );
        }
        warn(completeness::warnings_of(
            self.files,
            &SearchOutcome {
                platform: self.platform(),
                filter: &completeness::scope_of(&context),
                coverage: &context.coverage,
                taps: taps.as_deref(),
                is_empty: false,
                now,
            },
        ));
        Ok(())
    }
}

fn limit_warning(policy: &CapturePolicy) -> Option<String> {
    policy.spec.trigger.suricata_alert.as_ref()?;
    let limit = trawl_coverage::of_policy(policy)
        .into_iter()
        .find(|problem| problem.kind == Kind::LimitReached)?;
    let consequence = match policy.spec.archives_flows() {
        true => "archives flows, but does not start a capture for",
        false => "does not capture",
    };
    Some(visible(&format!(
        "the policy {} {consequence} every matching alert ({}): {}",
        policy.name_any(),
        limit.kind,
        limit.message
    )))
}

fn cut_warning(records: &Records) -> Option<String> {
    // Other records can have the time of the oldest one, so the next search includes that time.
    let oldest = records.observations.last().map(|record| record.event_time);
    let until = oldest.map(|time| {
        format!(
            "add --until {} for the older ones, ",
            shift(time, SignedDuration::from_nanos(1))
        )
    });
    records.truncated.then(|| {
        format!(
            "the result is cut to the newest {}; {}raise --limit up to {MAX_LIMIT}, or narrow the search",
            records.observations.len(),
            until.unwrap_or_default()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn armed_policy_at_a_limit_is_a_warning() {
        for mut policy in trawl_testbed::reports::limited_policies() {
            assert!(
                limit_warning(&policy)
                    .unwrap()
                    .ends_with("alert (LimitReached): <limit> is reached")
            );
            policy.spec.armed = false;
            assert_eq!(limit_warning(&policy), None);
        }
    }
}
