use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, ResourceExt};
use trawl_api::{CaptureJob, CaptureJobSpec, GoDuration, LocalRef, NetworkTap, RequestType, TargetStatus};
use trawl_search::answer::Context;
use trawl_search::filter::IdPrefix;
use trawl_text::TypedTime;

use super::for_record::{self, Overrides, Plan, Reach, RecordFlow};
use super::watch::follow;
use super::{for_pod, observation_file};
use crate::admission::retrying;
use crate::cli::{ClusterArgs, CreateArgs, GatewayArgs, ObjectFormat, PacketSource};
use crate::connect::{Cluster, Connected, api_failure};
use crate::download::{self, CaptureRef, Destination, TokenSource};
use crate::resource::{Printable, print_name};
use crate::{Failure, output, resource, search, trust, warnings};

/// Longest wait for the list of captures, which only serves a hint.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates a capture, follows it with `--wait`, and also downloads it with `--download`.
pub async fn create(cluster_args: &ClusterArgs, mut args: CreateArgs) -> Result<(), Failure> {
    if let Some(text) = &args.filter {
        check_filter(text)?;
    }
    if args.gateway.route.token_stdin
        && args
            .observations
            .as_deref()
            .is_some_and(observation_file::is_stdin)
    {
        return Err(Failure::usage(
            "--observations - and --token-stdin cannot both read standard input",
        ));
    }
    // Before any request, so that a wrong time is the first error.
    past_period(&args, Timestamp::now())?;
    let download = args
        .download
        .as_deref()
        .map(|file| PlannedDownload::new(file, &args.gateway, cluster_args))
        .transpose()?;
    let tokens = TokenSource::choose(&args.gateway.route)?;
    let cluster = Cluster::load(cluster_args)?;
    let connected = cluster.connect().await?;
    let Connected {
        client, namespace, ..
    } = &connected;
    for_pod::resolve(&mut args, client, namespace).await?;
    let planned = match args.record {
        Some(id) => Some(plan_for(id, &args, &cluster, &tokens).await?),
        None => None,
    };
    let (plan, context) = planned.unzip();
    let wanted = match &plan {
        Some(plan) => plan.job.clone(),
        None => job_on_tap(&args, &connected).await?,
    };
    let (wait, format) = (args.wait, args.output);
    let wanted = with_bounds(wanted, args)?;
    let jobs: Api<CaptureJob> = Api::namespaced(client.clone(), namespace);
    let creation = retrying(async || jobs.create(&PostParams::default(), &wanted).await);
    let job = match plan {
        // The verdict has said how far the history reaches.
        Some(_) => warnings::without("spec.preTrigger", creation).await,
        None => creation.await,
    };
    let job = job.map_err(|error| api_failure("no capture was created", namespace, &error))?;
    if wanted.spec.start_time.is_some() && job.spec.start_time.is_none() {
        let name = job.name_any();
        let problem =
            format!("the installation is too old for --to, so the capture {name} does not have that period");
        return Err(Failure::new(problem).hint("upgrade Trawl, or use --from without --to"));
    }
    output::warn(plan.iter().flat_map(|plan| plan.warnings(&job)));
    // After the creation, because the history moves on while the captures are listed.
    if let Some(context) = context.filter(|_| plan.is_some_and(|plan| plan.reach != Reach::Whole)) {
        output::warn(complete_capture(&context, &connected).await);
    }
    let name = job.name_any();
    match format {
        None => output::line(&format!(
            "{} created",
            CaptureJob::reference(cluster.platform(), &name)
        ))?,
        Some(ObjectFormat::Name) => print_name(&job)?,
        Some(ObjectFormat::Json) => output::json(&job)?,
        Some(ObjectFormat::Yaml) => output::yaml(&job)?,
    }
    if !wait && download.is_none() {
        return Ok(());
    }
    let show: output::Show = match format {
        None => output::line,
        // Standard output holds the object alone.
        Some(_) => |line| {
            eprintln!("{line}");
            Ok(())
        },
    };
    follow(&connected, &name, show).await?;
    let Some(download) = download else {
        return Ok(());
    };
    let saved = download.run(&name, &tokens, show).await;
    saved.map_err(|failure| {
        let again = format!(
            "the capture is stored; download it with: {} capture download {name} -o FILE",
            connected.command_prefix()
        );
        let hint = failure
            .advice()
            .map_or(again.clone(), |advice| format!("{advice}\n{again}"));
        failure.hint(hint)
    })
}

/// What `--download` does once the capture is Completed.
struct PlannedDownload {
    destination: Destination,
    gateway: GatewayArgs,
    cluster: Cluster,
}

impl PlannedDownload {
    /// Checks the flags, so that a mistake in them costs no capture.
    fn new(file: &Path, gateway: &GatewayArgs, cluster_args: &ClusterArgs) -> Result<Self, Failure> {
        let destination = Destination::new(["--download"; 2], file, None)?;
        if let Some(directory) = file
            .parent()
            .filter(|path| *path != Path::new("") && !path.is_dir())
        {
            return Err(Failure::usage(format!(
                "--download: there is no directory {}",
                directory.display()
            )));
        }
        download::check_flags(&gateway.route)?;
        trust::parse_keys(&gateway.trust.manifest_key)?;
        Ok(Self {
            destination,
            gateway: gateway.clone(),
            // Its client is made after the capture, when the credential of the first one may have expired.
            cluster: Cluster::load(cluster_args)?,
        })
    }

    async fn run(&self, name: &str, tokens: &TokenSource, show: output::Show) -> Result<(), Failure> {
        let capture = CaptureRef {
            namespace: &self.cluster.namespace,
            name,
            partial: false,
        };
        download::save(
            &self.gateway,
            Some(&self.cluster),
            &capture,
            tokens,
            &self.destination,
            show,
        )
        .await
    }
}

/// Compiles the filter before the request, so that errors are explained without a round trip.
fn check_filter(text: &str) -> Result<(), Failure> {
    let compiled = trawl_filter::compile_with(text, &trawl_filter::Options::default());
    let compiled = compiled.map_err(|error| {
        Failure::usage(format!("--filter: {error}"))
            .hint("check the expression: trawlctl filter explain 'EXPRESSION'")
    })?;
    for warning in compiled.warnings {
        eprintln!("warning: --filter: {warning}");
    }
    Ok(())
}

/// The source that the flags demand. Only a capture from the history goes on into the future.
fn demanded_source(args: &CreateArgs) -> Result<Option<PacketSource>, Failure> {
    let needs_history = args.force || args.duration.get() != Duration::from_secs(1);
    match args.source {
        _ if args.with_context && needs_history => {
            Err(Failure::usage("--with-context cannot be used with --duration")
                .hint("a context ends ten minutes after its alert"))
        }
        _ if args.with_context => Ok(Some(PacketSource::Archive)),
        Some(PacketSource::Archive) if needs_history => Err(Failure::usage(
            "--source archive cannot be used with --duration or --force",
        )
        .hint("a file from the archive ends with its flow")),
        source => Ok(source.or(needs_history.then_some(PacketSource::History))),
    }
}

/// Plans the capture of the flow of an observation, and says what the archive or the history has of it.
async fn plan_for(
    id: IdPrefix,
    args: &CreateArgs,
    cluster: &Cluster,
    tokens: &TokenSource,
) -> Result<(Plan, Context), Failure> {
    let (namespace, source) = (&cluster.namespace, demanded_source(args)?);
    let (context, gateway) = match &args.observations {
        Some(path) => (observation_file::context(path, id)?, None),
        None => {
            let gateway = search::Client::new(&args.gateway.route, tokens, Some(cluster), namespace).await?;
            let id = gateway.resolve(id).await?;
            (
                gateway.context(id).await?.ok_or_else(|| search::unknown_id(id))?,
                Some(gateway),
            )
        }
    };
    let connected = cluster.connect().await?;
    let taps = resource::all::<NetworkTap>(&connected.client, namespace).await;
    let taps = taps.map_err(|error| api_failure("cannot list the taps", namespace, &error))?;
    let tap = for_record::tap_of(&context, &taps, args.tap.as_deref())?;
    let node = match args.node.clone() {
        None if !for_record::is_on_node_of(tap, &context.observation) => {
            Some(only_node(&connected, &tap.name_any()).await?)
        }
        node => node,
    };
    let overrides = Overrides {
        node: node.as_deref(),
        max_size: args.max_size.as_ref(),
        source,
    };
    let plan_for = |context: &_| for_record::plan_with(context, tap, overrides, Timestamp::now());
    let mut plan = match &gateway {
        Some(gateway) => for_record::best_plan(&context, source, plan_for, |id| gateway.context(id)).await?,
        None => plan_for(&context)?,
    };
    plan.job.spec.with_context = args.with_context.then_some(true);
    match plan.reach {
        Reach::Whole => output::note(&plan.verdict),
        Reach::Gone if !args.force && !plan.job.spec.is_from_archive() => {
            let hint = complete_capture(&context, &connected).await.unwrap_or_else(|| {
                "--force captures anyway, for a flow that may still go on; --source archive, without --duration, asks the archive; docs/investigate/history.md says how to keep more".into()
            });
            return Err(Failure::new(format!("no capture was created: {}", plan.verdict)).hint(hint));
        }
        Reach::Part | Reach::Gone | Reach::Unknown => {}
    }
    let warnings = plan.warnings_beforehand();
    output::warn(&warnings);
    if plan.job.spec.is_from_archive() && plan.history_reach != Reach::Gone && !warnings.is_empty() {
        output::note("The packet history may have more of the flow; try --source history.");
    }
    if args.observations.is_some()
        && source.is_none()
        && !plan.job.spec.is_from_archive()
        && plan.reach != Reach::Whole
    {
        output::note("If a policy has archived the flow, try --source archive.");
    }
    Ok((plan, context))
}

/// Points to an existing capture that lacks nothing of the record's flow.
async fn complete_capture(context: &Context, connected: &Connected) -> Option<String> {
    let flow = RecordFlow::new(context, Timestamp::now());
    let captures = tokio::time::timeout(LIST_TIMEOUT, flow.list(&connected.client, &connected.namespace))
        .await
        .ok()?
        .ok()?;
    let name = &flow
        .best_stored(&captures)
        .filter(|capture| flow.is_complete(capture))?
        .name;
    Some(format!(
        "the capture {name} already has this flow without a known gap; download it with: \
         {} capture download {name} -o FILE",
        connected.command_prefix()
    ))
}

/// The job of a request without `--for`.
async fn job_on_tap(args: &CreateArgs, connected: &Connected) -> Result<CaptureJob, Failure> {
    let (Some(tap), Some(max_size)) = (&args.tap, &args.max_size) else {
        unreachable!("without --for, clap requires --tap or --pod, and sets --max-size");
    };
    let node = match args.node.clone() {
        Some(node) => node,
        None => only_node(connected, tap).await?,
    };
    let spec = CaptureJobSpec {
        request_type: RequestType::Manual,
        tap_ref: LocalRef::new(tap),
        target_node: Some(node),
        filter: args.filter.clone(),
        filter_tunnels: (args.tunnels || args.no_tunnels).then_some(args.tunnels),
        duration: args.duration.clone(),
        snaplen: 0,
        max_size: max_size.clone(),
        pre_trigger: None,
        start_time: None,
        retention: None,
        policy_ref: None,
        trigger: None,
        deduplication_key: None,
        for_event: None,
        from_archive: None,
        with_context: None,
        exclude_from_context: None,
        other_flows_pre_trigger: None,
    };
    Ok(CaptureJob {
        metadata: ObjectMeta {
            generate_name: Some("manual-".into()),
            ..ObjectMeta::default()
        },
        spec,
        status: None,
    })
}

/// Applies the flags that hold with and without `--for`.
fn with_bounds(mut job: CaptureJob, args: CreateArgs) -> Result<CaptureJob, Failure> {
    let period = past_period(&args, Timestamp::now())?;
    if args.name.is_some() {
        (job.metadata.name, job.metadata.generate_name) = (args.name, None);
    }
    job.spec = CaptureJobSpec {
        duration: args.duration,
        snaplen: args.snaplen,
        max_size: args.max_size.unwrap_or(job.spec.max_size),
        retention: args.retention,
        ..job.spec
    };
    match period {
        Some(PastPeriod::Last(age)) => job.spec.pre_trigger = Some(age),
        Some(PastPeriod::From(from, length)) => (job.spec.set_period(Time(from), length))
            .map_err(|problem| Failure::usage(format!("--from and --to: {problem}")))?,
        None => {}
    }
    Ok(job)
}

/// What `--from` and `--to` name.
enum PastPeriod {
    /// Reaches until the request.
    Last(GoDuration),
    From(Timestamp, Duration),
}

fn past_period(args: &CreateArgs, now: Timestamp) -> Result<Option<PastPeriod>, Failure> {
    let (Some(from), to) = TypedTime::period(args.from, args.to, now, now) else {
        return Ok(None);
    };
    let age = Duration::try_from(from.duration_until(now))
        .map_err(|_| Failure::usage("--from must be in the past"))?;
    let Some(to) = to else {
        let text = match args.from {
            Some(TypedTime::Ago(age)) if age.subsec_nanos() > 0 => format!("{}ms", age.as_millis()),
            _ => format!("{}s", age.as_secs_f64().ceil()),
        };
        let age = GoDuration::parse(&text).map_err(|error| Failure::usage(format!("--from: {error}")))?;
        return Ok(Some(PastPeriod::Last(age)));
    };
    // The present day is named by its end.
    if to > now
        && args
            .to
            .is_some_and(|to| to.start(now) > now || to.start(now) == to.end(now))
    {
        return Err(Failure::usage("--to must be in the past"));
    }
    let length = Duration::try_from(from.duration_until(to.min(now)));
    let length = length.map_err(|_| Failure::usage("--to must be later than --from"))?;
    Ok(Some(PastPeriod::From(from, length)))
}

/// The node of a tap that reports exactly one.
async fn only_node(connected: &Connected, name: &str) -> Result<String, Failure> {
    let Connected {
        client, namespace, ..
    } = connected;
    let taps: Api<NetworkTap> = Api::namespaced(client.clone(), namespace);
    let found = taps
        .get_opt(name)
        .await
        .map_err(|error| api_failure("cannot read the tap", namespace, &error))?;
    let found = found.ok_or_else(|| {
        Failure::new(format!(
            "--tap: there is no tap \"{name}\" {}",
            connected.location()
        ))
        .hint(format!("list them: {} tap list", connected.command_prefix()))
    })?;
    let problem = trawl_coverage::of_tap(&found, Timestamp::now())
        .into_iter()
        .next();
    let problem = problem.filter(|_| !connected.platform().is_cluster());
    let targets = found.status.map(|status| status.targets).unwrap_or_default();
    let targets = reporting(targets, Timestamp::now());
    match targets.as_slice() {
        [target] => Ok(target.node_name.clone()),
        [] => Err(match problem {
            Some(problem) => Failure::new(format!("no capture was created: {}", problem.message)),
            None => Failure::usage(format!("--node is needed: tap \"{name}\" reports no node yet"))
                .hint("give --node NAME, or wait until trawlctl tap list shows the tap with a target"),
        }),
        many => {
            let nodes: Vec<&str> = many.iter().map(|target| target.node_name.as_str()).collect();
            Err(Failure::usage(format!(
                "--node is needed: tap \"{name}\" has {} nodes",
                many.len()
            ))
            .hint(format!("choose one of: {}", nodes.join(", "))))
        }
    }
}

/// The targets that report, or all targets when none does: a node that was replaced stays in the list.
fn reporting(mut targets: Vec<TargetStatus>, now: Timestamp) -> Vec<TargetStatus> {
    if targets
        .iter()
        .any(|target| !trawl_coverage::is_stale(target, now))
    {
        targets.retain(|target| !trawl_coverage::is_stale(target, now));
    }
    targets
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;
    use serde_json::json;

    use super::*;

    #[test]
    fn from_and_to_give_exactly_that_window() {
        use clap::{Args, FromArgMatches};
        let spec = |flags: &str| {
            let words = ["create", "--tap=t"].into_iter().chain(flags.split(' '));
            let matches = CreateArgs::augment_args(clap::Command::new("create")).try_get_matches_from(words);
            let args = CreateArgs::from_arg_matches(&matches.ok()?).unwrap();
            let spec =
                json!({"tapRef": {"name": "t"}, "targetNode": "n", "duration": "1s", "maxSize": "1Mi"});
            let job = CaptureJob::new("j", serde_json::from_value(spec).unwrap());
            Some(with_bounds(job, args).ok()?.spec)
        };
        let from = "2020-03-01T12:00:00.25Z";
        for to in ["2020-03-01T12:00:01.5Z", "2020-03-22T13:14:15.999Z"] {
            let spec = spec(&format!("--from={from} --to={to}")).unwrap();
            assert_eq!(spec.validate(), []);
            let start = spec.start_time.as_ref().unwrap().0;
            let window = [start - spec.effective_pre_trigger(), start + spec.duration.get()];
            assert_eq!(window.map(|time| time.to_string()), [from, to]);
        }
        for (flags, seconds) in [
            ("--from=-31d --to=-1d", 30 * 86_400),
            ("--from=yesterday --to=yesterday", 86_400),
            ("--from=2020-03-01T08:05 --to=8:10", 300),
            ("--from=10m --to=now", 600),
            ("--from=10m --duration=1s", 601),
        ] {
            let spec = spec(flags).unwrap();
            assert_eq!(
                (spec.effective_pre_trigger() + spec.duration.get()).as_secs(),
                seconds,
                "{flags}"
            );
        }
        for bad in [
            "--from=-1m --to=-2m",
            "--from=-32d --to=-1d",
            "--to=-1m",
            "--from=2999-01-01",
            "--from=1m --to=2999-01-01",
            "--from=-2m --to=-1m --duration=5s",
        ] {
            assert!(spec(bad).is_none(), "{bad}");
        }
    }

    #[test]
    fn ignores_stale_nodes_unless_all_are_stale() {
        let now = Timestamp::now();
        let target = |node: &str, age: i64| -> TargetStatus {
            let heartbeat = now - SignedDuration::from_secs(age);
            serde_json::from_value(json!({"nodeName": node, "interface": "mirror0", "reporterInstance": "p/1",
                "heartbeatTime": heartbeat, "packetsObserved": 0, "duplication": "Unknown", "rejectedRecords": 0,
                "analyzers": []}))
            .unwrap()
        };
        let names = |targets| -> Vec<String> {
            let left = reporting(targets, now);
            left.into_iter().map(|target| target.node_name).collect()
        };
        assert_eq!(names(vec![target("old", 3600), target("new", 10)]), ["new"]);
        assert_eq!(names(vec![target("a", 3600), target("b", 3600)]), ["a", "b"]);
    }
}
