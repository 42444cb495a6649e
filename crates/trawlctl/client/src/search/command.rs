//! `trawlctl alerts`, `trawlctl search` and `trawlctl timeline`.

use std::ops::ControlFlow;
use std::sync::atomic::AtomicU8;

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::{CapturePolicy, NetworkTap};
use trawl_coverage::Kind;
use trawl_events::details::ObservationType;
use trawl_search::Filter;
use trawl_search::answer::{Context, Coverage, PacketIndex, Records};
use trawl_search::filter::IdPrefix;
use trawl_search::hunt::IndicatorAnswer;
use trawl_search::request::MAX_LIMIT;
use trawl_search::typed;

use super::completeness::{self, SearchOutcome};
use super::describe::visible;
use super::files::Files;
use super::layout::terminal_width;
use super::packets::{Captures, PacketJudge};
use super::print::{self, Printer};
use super::timeline::RecordTimeline;
use super::{Client, follow, rules, unknown_id};
use crate::cli::{
    AlertsArgs, ClusterArgs, QueryArgs, ReportFormat, RouteArgs, SearchArgs, TimelineArgs, invalid_search,
};
use crate::connect::Cluster;
use crate::download::{Installation, TokenSource};
use crate::hunt::list::List;
use crate::hunt::{self, Summary, TypedScope};
use crate::output::{self, note, warn};
use crate::resource::{self, Printable};
use crate::{Failure, capture};

/// Time for a list of taps, policies or captures. A search with a token does not need the API server.
const LIST_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);

/// `trawlctl alerts`.
pub async fn alerts(
    cluster_args: &ClusterArgs,
    args: &AlertsArgs,
    files: Option<&Files>,
) -> Result<(), Failure> {
    let alerts = ["alert".into()];
    let task = match args.by_rule {
        true => Task::ListRules(&args.query),
        false => Task::List(&args.query, &alerts),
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
    List(&'a QueryArgs, &'a [String]),
    ListRules(&'a QueryArgs),
    Show(IdPrefix),
}

async fn run(
    cluster_args: &ClusterArgs,
    gateway: &RouteArgs,
    files: Option<&Files>,
    format: Option<ReportFormat>,
    task: Task<'_>,
) -> Result<(), Failure> {
    with_session(cluster_args, gateway, files, async |session| {
        perform(session, format, task).await
    })
    .await
}

/// Runs `work` on the files, or else on the installation that the arguments name.
pub async fn with_session<T>(
    cluster_args: &ClusterArgs,
    gateway: &RouteArgs,
    files: Option<&Files>,
    work: impl AsyncFnOnce(&Session<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    if let Some(files) = files {
        let search = async |client: Client<'_>| {
            let session = Session {
                client,
                cluster: None,
                files: Some(files),
            };
            work(&session).await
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
    work(&session).await
}

async fn perform(session: &Session<'_>, format: Option<ReportFormat>, task: Task<'_>) -> Result<(), Failure> {
    let (query, filter) = match task {
        Task::Timeline(args) => return session.show_timeline(args).await,
        Task::Show(id) => return session.show(id, format).await,
        Task::ListRules(query) => return session.list_rules(query, format).await,
        Task::List(query, types) => (query, query.filter(types, session.end_of_files())?),
    };
    let mut printer = Printer::new(format);
    if query.follow {
        return follow::run(session, &filter, query.limit, &mut printer).await;
    }
    let records = session.client.records(&filter, query.limit).await?;
    if records.observations.is_empty() {
        session.check_taps(&filter, &records.coverage).await?;
    }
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
    /// The time after the last record of the files that are searched.
    fn end_of_files(&self) -> Option<Timestamp> {
        self.files.map(|files| files.period(Timestamp::now()).end)
    }

    async fn context(&self, prefix: IdPrefix) -> Result<Context, Failure> {
        let found = self.client.context_by_prefix(prefix).await?;
        found.ok_or_else(|| {
            self.files
                .map_or_else(|| unknown_id(prefix), |files| files.unknown_id(prefix))
        })
    }

    /// Refuses an empty answer for a tap that does not exist.
    pub async fn check_taps(&self, filter: &Filter, coverage: &Coverage) -> Result<(), Failure> {
        let taps = match self.files {
            None if !filter.taps.is_empty() => self.list::<NetworkTap>().await,
            _ => Some(Vec::new()),
        };
        completeness::check_taps(filter, coverage, taps.as_deref()).map_err(invalid_search)
    }

    fn note_searched(&self, filter: &Filter, coverage: &Coverage, is_empty: bool) {
        note(&visible(&format!("Searched {}.", typed::describe(filter))));
        match self.files {
            _ if !is_empty => {}
            Some(files) => {
                note(&format!("No record matches. {}.", files.description()));
                files
                    .report
                    .notes
                    .iter()
                    .for_each(|line| note(&visible(&format!("note: {line}"))));
            }
            None => {
                let types =
                    Vec::from_iter(coverage.stored_types.iter().map(|type_| type_.as_str())).join(", ");
                let stored = (!types.is_empty()).then(|| format!(" These types are stored: {types}."));
                note(&format!(
                    "No stored observation matches.{}",
                    stored.unwrap_or_default()
                ));
            }
        }
    }

    pub async fn hunt_indicators(
        &self,
        list: &List,
        scope: &TypedScope,
        percent: &AtomicU8,
    ) -> Result<(IndicatorAnswer, Summary), Failure> {
        let taps = self.list::<NetworkTap>().await;
        hunt::for_indicators(
            &self.client,
            (list, scope),
            (taps.as_deref(), self.files),
            percent,
        )
        .await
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
                platform: self.client.platform(),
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
        self.note_searched(filter, &records.coverage, is_empty);
        warn(cut_warning(filter, records));
        if records.truncated && filter.includes(ObservationType::Signature) {
            warn(rules::unlisted_warnings(records.unlisted_rules.as_ref()));
        }
        let warnings = self.warnings(filter, &records.coverage, is_empty).await;
        warn(&warnings);
        warnings
    }

    async fn list_rules(&self, query: &QueryArgs, format: Option<ReportFormat>) -> Result<(), Failure> {
        let filter = query.filter(&["alert".into()], self.end_of_files())?;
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
            None => rules::table(&summary.rules, terminal_width()),
        };
        let is_empty = summary.rules.is_empty();
        if is_empty {
            self.check_taps(&filter, &summary.coverage).await?;
        } else if output::line_while_open(&text)?.is_break() {
            return Ok(());
        }
        self.note_searched(&filter, &summary.coverage, is_empty);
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
        let context = match args.id {
            Some(id) => Some(self.context(id).await?),
            None => None,
        };
        let found = match (&context, args.address) {
            (Some(context), address) => RecordTimeline::fetch(&self.client, context, address).await?,
            (None, Some(address)) => {
                let time =
                    typed::time(args.at, Timestamp::now(), self.end_of_files()).map_err(invalid_search)?;
                Some(RecordTimeline::of_host(&self.client, address, time).await?)
            }
            (None, None) => None,
        };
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
            None => found.text(&judge, terminal_width()),
        })?;
        if found.answer.entries.is_empty() {
            self.note_searched(&found.scope(), &found.answer.coverage, true);
        }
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

    async fn show(&self, id: IdPrefix, format: Option<ReportFormat>) -> Result<(), Failure> {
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
                print::context(&context, self.client.platform(), &judge)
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
                platform: self.client.platform(),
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

fn cut_warning(filter: &Filter, records: &Records) -> Option<String> {
    // The next page keeps the period, although an age has moved on.
    let since = filter.since.map(|since| format!("--since {since} "));
    let until = filter.until.map(|until| format!("--until {until} "));
    let next = records.cut_at().map(|last| {
        let period: String = since.into_iter().chain(until).collect();
        format!("for the older ones, add {period}--before {last}, or ")
    });
    records.truncated.then(|| {
        format!(
            "the result is cut to the newest {}; {}raise --limit up to {MAX_LIMIT}",
            records.observations.len(),
            next.unwrap_or_default()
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
