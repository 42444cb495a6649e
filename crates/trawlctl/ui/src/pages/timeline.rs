//! Packets per second, with the trigger, the requested window and the part of it that is covered.

use std::ops::Range;

use jiff::Timestamp;
use maud::{Markup, html};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::shortfall::{Class, Shape, Shortfall};
use trawl_view::table::{duration_ns, si};
use trawl_view::{Slices, View};

use crate::chart::{bar_height, percent};
use crate::html::{self, Level, badge, number};

/// Most bars across the chart.
const MAX_BARS: i128 = 160;
const MAX_TICKS: i128 = 5;
const TICK_STEPS_MS: [i128; 21] = [
    1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000, 30_000, 60_000, 120_000, 300_000, 900_000,
    1_800_000, 3_600_000, 21_600_000,
];
/// Vertical positions, in pixels.
const PLOT_TOP: u32 = 36;
const BASELINE: u32 = 150;
/// Packets that take less than this fraction of the window get a second chart of their own.
const ZOOM_BELOW: i128 = 4;

/// Nanoseconds since the epoch. Times of a file and of a manifest are outside input, and may be anything.
type TimeRange = Range<i128>;

/// What a manifest says of the time.
struct Window {
    requested: TimeRange,
    /// The covered time without the gaps in it, in order.
    covered: Vec<TimeRange>,
    /// The time of which the file has only some packets. That time does not count as covered.
    partial: Vec<TimeRange>,
    /// The time of which only the event's flow was requested.
    one_flow: Option<TimeRange>,
}

struct Bar {
    range: TimeRange,
    packets: u64,
}

struct Chart<'a> {
    axis: TimeRange,
    slices: Option<&'a Slices>,
    window: Option<&'a Window>,
    trigger: Option<i128>,
}

impl Window {
    fn of(manifest: &Manifest) -> Self {
        let between = |from: Timestamp, until: Timestamp| from.as_nanosecond()..until.as_nanosecond();
        let shortfalls = manifest.shortfalls();
        let periods = |select: fn(&Shortfall) -> bool| {
            let selected = shortfalls.iter().filter(move |found| select(found));
            selected
                .filter_map(|found| found.period.as_ref())
                .map(|period| between(period.start, period.end))
        };
        let whole = between(manifest.covered_from, manifest.covered_until());
        let gaps = Vec::from_iter(periods(|found| {
            matches!(found.shape(), Shape::Unrecorded | Shape::Opening)
        }));
        let partial = periods(|found| found.is_gap() || found.shape() == Shape::LoggedCopy);
        let covered = subtract(&whole, gaps.iter().cloned().chain(partial));
        Self {
            requested: between(manifest.requested_from, manifest.requested_until()),
            partial: subtract(&whole, gaps.into_iter().chain(covered.iter().cloned())),
            one_flow: trawl_view::other_flows_from(manifest).map(|from| between(manifest.covered_from, from)),
            covered,
        }
    }

    fn partial_ns(&self) -> i128 {
        self.partial.iter().map(length).sum()
    }

    fn covered_ns(&self) -> i128 {
        self.covered.iter().map(length).sum()
    }

    fn requested_ns(&self) -> i128 {
        length(&self.requested)
    }
}

/// The parts of `whole` outside all `gaps`, in order.
fn subtract(whole: &TimeRange, gaps: impl Iterator<Item = TimeRange>) -> Vec<TimeRange> {
    let mut gaps = Vec::from_iter(gaps);
    gaps.sort_by_key(|gap| gap.start);
    let (mut rest, mut parts) = (whole.clone(), Vec::new());
    for gap in gaps {
        parts.push(rest.start..gap.start.min(rest.end));
        rest.start = rest.start.max(gap.end).max(gap.start);
    }
    parts.push(rest);
    parts.retain(|part| !part.is_empty());
    parts
}

fn length(range: &TimeRange) -> i128 {
    range.end - range.start
}

fn duration(ns: i128) -> String {
    duration_ns(ns.unsigned_abs().try_into().unwrap_or(u64::MAX))
}

/// How much of the requested window the file covers.
pub fn coverage(manifest: Option<&Manifest>) -> Markup {
    let Some((window, shortfalls)) = manifest.map(|manifest| (Window::of(manifest), manifest.shortfalls()))
    else {
        return badge(Level::Unknown, "not known");
    };
    let covered = window.covered_ns();
    let requested = window.requested_ns();
    let partial = window.partial_ns();
    let missing = requested - covered - partial;
    // Ignores less than a millisecond, which is the resolution of a requested window.
    let is_short = missing >= 1_000_000;
    // The periods of these shapes do not say how much is missing.
    let has_known_length = !shortfalls
        .iter()
        .any(|found| matches!(found.shape(), Shape::Opening | Shape::LoggedCopy));
    let lacks_packets = shortfalls.worst() > Some(Class::NotAuthenticated);
    let level = if lacks_packets || is_short {
        Level::Warn
    } else {
        Level::Info
    };
    html! {
        @if has_known_length && covered + partial == 0 {
            (badge(Level::Bad, "nothing"))
        } @else if has_known_length && (is_short || partial > 0) {
            (badge(level, html! { (duration(covered)) " of " (duration(requested)) }))
        } @else if lacks_packets {
            (badge(level, html! { (duration(covered)) ", incomplete" }))
        } @else {
            (badge(Level::Good, html! { "all " (duration(requested)) }))
        }
        @if is_short && has_known_length { small { (duration(missing)) " missing" } }
        @if partial > 0 { small { (duration(partial)) " incomplete" } }
        @for sentence in shortfalls.sentences() { small { (sentence) } }
        @if let Some(part) = &window.one_flow { small { "only the event's flow in the first " (duration(length(part))) } }
    }
}

/// `manifest` is the file's manifest, if the file matches it.
pub fn content(view: &View, manifest: Option<&Manifest>) -> Markup {
    let (slices, window) = (view.timeline(), manifest.map(Window::of));
    let packets = slices.as_ref().map(|slices| {
        let start = i128::from(slices.start_ns);
        start..start + i128::from(slices.width_ns) * slices.counts.len() as i128
    });
    // The last slice reaches beyond the last packet, and would lengthen the axis beyond the window.
    let last = view
        .measured()
        .salvageable
        .span_ns
        .filter(|_| window.is_some())
        .map(|span| i128::from(span.latest));
    let used = packets
        .clone()
        .map(|packets| packets.start..last.map_or(packets.end, |last| last.min(packets.end)));
    let ranges = used
        .into_iter()
        .chain(window.as_ref().map(|window| window.requested.clone()));
    let Some(whole) = ranges
        .reduce(|a, b| a.start.min(b.start)..a.end.max(b.end))
        .filter(|whole| !whole.is_empty())
    else {
        return html! { p { "No packet has a time." } };
    };
    let chart = |axis| Chart {
        axis,
        slices: slices.as_ref(),
        window: window.as_ref(),
        trigger: view.trigger_ns().map(i128::from),
    };
    let timed: u64 = slices
        .iter()
        .flat_map(|slices| &slices.counts)
        .map(|count| count.packets)
        .sum();
    let untimed = view.count().packets - timed;
    let zoom = packets.filter(|packets| length(packets) * ZOOM_BELOW < length(&whole));
    html! {
        (chart(whole).figure())
        @if let Some(zoom) = zoom { h3 { "From the first packet to the last" } (chart(zoom).figure()) }
        @if untimed > 0 { p { (badge(Level::Warn, html! { "The chart leaves out " (html::counted(untimed, "packet")) " without a usable time." })) } }
        @if manifest.is_some_and(|manifest| manifest.context.is_some()) {
            small { "The file is from the archive. It has the event's flow and its context." }
        } @else if manifest.is_some_and(|manifest| manifest.archive.is_some()) {
            small { "The file is from the archive. It has only the event's flow, and its window is the time of that flow." }
        } @else if let Some(lead) = manifest.map(|manifest| manifest.bounds.lead_ms).filter(|lead| *lead > 0) {
            small { "The window is " (duration(i128::from(lead) * 1_000_000)) " longer than its bounds: the delay between request and start, or between packet and event." }
        }
        @if let Some(window) = &window {
            small { "Shaded time is not covered: the file says nothing about it." }
            @if !window.partial.is_empty() { small { "Time in amber is incomplete: the file has only some of its packets." } }
            @if let Some(part) = &window.one_flow { small { "The first " (duration(length(part))) " of the file are tinted: they have only the event's flow." } }
        } @else {
            small { "Without a manifest that the file matches, the requested and the covered window are not known." }
        }
    }
}

impl Chart<'_> {
    fn share(&self, time: i128) -> f64 {
        ((time - self.axis.start) as f64 / length(&self.axis) as f64).clamp(0.0, 1.0)
    }

    fn rect(&self, class: &str, range: &TimeRange, y: u32, height: u32) -> Markup {
        let (left, right) = (self.share(range.start), self.share(range.end));
        html! { rect.(class) x=(percent(left)) width=(percent(right - left)) y=(y) height=(height) {} }
    }

    /// Slices, merged until they are wide enough to be seen on this axis.
    fn bars(&self) -> Vec<Bar> {
        let Some(slices) = self.slices else {
            return Vec::new();
        };
        let width = i128::from(slices.width_ns);
        let merged = length(&self.axis) / (MAX_BARS * width) + 1;
        let chunks = slices.counts.chunks(merged.try_into().unwrap_or(usize::MAX));
        let bars = (0..).zip(chunks).map(|(index, chunk)| {
            let start = i128::from(slices.start_ns) + index * merged * width;
            Bar {
                range: start..start + merged * width,
                packets: chunk.iter().map(|count| count.packets).sum(),
            }
        });
        bars.collect()
    }

    /// The parts of the axis that the file does not cover.
    fn uncovered(&self, window: &Window) -> Vec<TimeRange> {
        subtract(&self.axis, window.covered.iter().chain(&window.partial).cloned())
    }

    fn origin(&self) -> i128 {
        self.trigger.unwrap_or(self.axis.start)
    }

    /// A time relative to the origin.
    fn offset(&self, time: i128) -> String {
        match time - self.origin() {
            0 => "0".into(),
            offset => format!("{}{}", if offset < 0 { "−" } else { "+" }, duration(offset)),
        }
    }

    fn figure(&self) -> Markup {
        let bars = self.bars();
        let rate = |bar: &Bar| bar.packets as f64 * 1e9 / length(&bar.range) as f64;
        let highest = bars.iter().max_by_key(|bar| bar.packets);
        let scale = highest.map_or("No packets".into(), |bar| match rate(bar) {
            // A rate from so few packets would mislead.
            rate if rate < 1.0 || bar.packets < 10 => {
                format!(
                    "Most packets: {} in {}",
                    bar.packets,
                    duration(length(&bar.range))
                )
            }
            rate => format!(
                "Highest bar: {}/s over {}",
                si(rate, "packets"),
                duration(length(&bar.range))
            ),
        });
        let origin = Timestamp::from_nanosecond(self.origin().clamp(0, Timestamp::MAX.as_nanosecond()))
            .unwrap_or_default();
        let origin = format!(
            "Times count from {}{}.",
            if self.trigger.is_some() {
                "the trigger, "
            } else {
                ""
            },
            origin.strftime("%F %T%.3f UTC")
        );
        let rows = html! {
            @for bar in &bars { tr { th scope="row" { (self.offset(bar.range.start)) } td { (number(bar.packets)) } td { (format!("{:.1}", rate(bar))) } } }
        };
        html! {
            svg.timeline role="img" aria-label={ "Packets per second. " (scale) ". " (origin) } height=(BASELINE + if self.window.is_some() { 84 } else { 22 }) {
                text y="12" { (scale) }
                @if let Some(window) = self.window {
                    @if let Some(part) = &window.one_flow { (self.rect("one-flow", part, PLOT_TOP, BASELINE - PLOT_TOP)) }
                    @for part in &window.partial { (self.rect("partial", part, PLOT_TOP, BASELINE - PLOT_TOP)) }
                }
                @for part in self.window.iter().flat_map(|window| self.uncovered(window)) { (self.rect("unobserved", &part, PLOT_TOP, BASELINE - PLOT_TOP)) }
                @for Bar { range, packets } in bars.iter().filter(|bar| bar.packets > 0) {
                    @let height = bar_height(*packets, highest.map_or(1, |bar| bar.packets), BASELINE - PLOT_TOP);
                    (self.rect("bar", range, BASELINE - height, height))
                }
                (self.ticks())
                (self.trigger_mark())
                @if let Some(window) = self.window { (self.bands(window)) }
            }
            small { (origin) }
            @if !bars.is_empty() {
                details { summary { "The values of this chart" } (html::table("counts", "Packets over time", &["From", "Packets", "Per second"], rows)) }
            }
        }
    }

    /// Round distances from the origin, few enough for a narrow window.
    fn ticks(&self) -> Markup {
        let least = length(&self.axis) / MAX_TICKS + 1;
        let step = TICK_STEPS_MS
            .iter()
            .map(|ms| ms * 1_000_000)
            .find(|step| *step >= least)
            .unwrap_or(least);
        let first = self.axis.start + (self.origin() - self.axis.start).rem_euclid(step);
        let times = (0..)
            .map(|index| first + index * step)
            .take_while(|time| *time <= self.axis.end);
        html! {
            line.axis x2="100%" y1=(BASELINE) y2=(BASELINE) {}
            @for time in times {
                @let (share, x) = (self.share(time), percent(self.share(time)));
                @let anchor = if share < 0.08 { "start" } else if share > 0.92 { "end" } else { "middle" };
                line.axis x1=(x) x2=(x) y1=(BASELINE) y2=(BASELINE + 4) {}
                text x=(x) y=(BASELINE + 17) text-anchor=(anchor) { (self.offset(time)) }
            }
        }
    }

    fn trigger_mark(&self) -> Markup {
        let Some(trigger) = self.trigger else {
            return html! {};
        };
        let (share, is_inside) = (
            self.share(trigger),
            (self.axis.start..=self.axis.end).contains(&trigger),
        );
        let x = percent(share);
        html! {
            @if is_inside { line.trigger x1=(x) x2=(x) y1=(PLOT_TOP - 4) y2=(BASELINE) {} }
            text.trigger x=(x) y=(PLOT_TOP - 8) text-anchor=(if share < 0.5 { "start" } else { "end" }) {
                @if is_inside { "Trigger" } @else if share < 0.5 { "← Trigger" } @else { "Trigger →" }
            }
        }
    }

    fn bands(&self, window: &Window) -> Markup {
        let covered = window.covered_ns();
        let requested = window.requested_ns();
        html! {
            (self.rect("requested", &window.requested, BASELINE + 28, 6))
            text y=(BASELINE + 48) { "Requested: " (duration(requested)) }
            @for part in &window.covered { (self.rect("covered", part, BASELINE + 58, 6)) }
            text y=(BASELINE + 78) { @if window.partial.is_empty() { "Covered: " } @else { "Fully covered: " } @if covered == 0 { "nothing" } @else { (duration(covered)) } }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use trawl_artifact::archive::ArchivePart;
    use trawl_artifact::manifest::{DiskPart, Gap};
    use trawl_artifact::omission::{Omission, OmissionCause};
    use trawl_fixtures::capture::{manifest, pcapng};
    use trawl_view::Count;

    use super::*;

    const SECOND: i128 = 1_000_000_000;

    /// A minute is requested from second 0 on.
    fn covering(from: i64, until: i64, gaps: &[(i64, i64)]) -> Manifest {
        let at = |second| Timestamp::from_second(second).expect("time");
        let gaps = gaps.iter().map(|(from, until)| Gap {
            from: at(*from),
            until: at(*until),
        });
        Manifest {
            requested_from: at(0),
            covered_from: at(from),
            ended_at: at(until),
            disk: Some(DiskPart {
                until: at(0),
                packets: 0,
                lost: 0,
                cut_off: None,
                encrypted: None,
                gaps: gaps.collect(),
            }),
            ..manifest("ns", "x", "uid", &pcapng(0))
        }
    }

    #[test]
    fn gaps_and_a_late_start_are_not_covered() {
        let window = Window::of(&covering(10, 99, &[(40, 45), (5, 12), (42, 50)]));
        assert_eq!(
            window.covered,
            [12 * SECOND..40 * SECOND, 50 * SECOND..60 * SECOND]
        );
        let chart = Chart {
            axis: window.requested.clone(),
            slices: None,
            window: Some(&window),
            trigger: None,
        };
        assert_eq!(
            chart.uncovered(&window),
            [0..12 * SECOND, 40 * SECOND..50 * SECOND]
        );
        for (manifest, words) in [
            (covering(0, 60, &[]), "all 60.0s"),
            (covering(0, 60, &[(1, 2)]), "59.0s of 60.0s"),
            (covering(70, 71, &[]), "nothing"),
        ] {
            assert!(coverage(Some(&manifest)).0.contains(words), "{words}");
        }
    }

    #[test]
    fn omissions_are_shaded_and_never_count_as_covered() {
        let view = View::read("f".into(), &pcapng(0)[..], None, |_| {}).unwrap();
        for (cause, until, words, class) in [
            (OmissionCause::LinkDown, 15, "15.0s missing", "unobserved"),
            (
                OmissionCause::OpeningMissing,
                15,
                "45.0s, incomplete",
                "unobserved",
            ),
            (OmissionCause::OnlyLoggedPacket, 60, "the alert logged", "partial"),
            (OmissionCause::InterfaceSilent, 60, "60.0s incomplete", "partial"),
            (
                OmissionCause::NoRoomForOtherFlows,
                15,
                "45.0s of 60.0s",
                "partial",
            ),
        ] {
            let mut manifest = covering(0, 60, &[]);
            manifest.omissions.push(Omission {
                cause,
                from: Timestamp::UNIX_EPOCH,
                until: Timestamp::from_second(until).unwrap(),
                interface: None,
                packets: None,
            });
            let tile = coverage(Some(&manifest)).0;
            assert!(tile.contains(words) && !tile.contains("good"), "{tile}");
            assert!(content(&view, Some(&manifest)).0.contains(class), "{class}");
        }
    }

    #[test]
    fn time_with_only_the_flow_of_the_event_is_named() {
        let mut manifest = covering(5, 100, &[]);
        manifest.bounds.pre_trigger_ms = 40_000;
        manifest.bounds.other_flows_pre_trigger_ms = Some(10_000);
        assert!(coverage(Some(&manifest)).0.contains("flow in the first 25.0s"));
    }

    #[test]
    fn archived_flow_is_complete_only_if_ended_and_uncut() {
        for (flow_ended, cut_bytes, words) in [
            (true, 0, "all 7.0s"),
            (false, 0, "had not ended"),
            (true, 9, "9 bytes were cut"),
        ] {
            let (mut manifest, until) = (covering(0, 900_000, &[]), Timestamp::constant(7, 0));
            manifest.archive = Some(ArchivePart {
                until,
                flow_ended,
                cut_bytes,
                ..ArchivePart::default()
            });
            let tile = coverage(Some(&manifest)).0;
            assert!(
                tile.contains(words) && tile.contains("good") == words.starts_with("all"),
                "{tile}"
            );
        }
    }

    proptest! {
        #[test]
        fn any_times_give_bars_with_every_packet(
            start_ns: u64, width_ns in 1_000_000..u64::MAX / 64, count in 1..64_usize, trigger: Option<u64>,
            times in any::<[i32; 4]>(), before in 0..u64::MAX,
        ) {
            let [from, until, gap_from, gap_until] = times.map(i64::from);
            let window = Window::of(&covering(from, until, &[(gap_from, gap_until)]));
            let slices = Slices { start_ns, width_ns, counts: vec![Count { packets: 3, bytes: 0 }; count] };
            let axis = i128::from(start_ns) - i128::from(before)..i128::from(start_ns) + i128::from(width_ns) * count as i128;
            let chart = Chart { axis, slices: Some(&slices), window: Some(&window), trigger: trigger.map(i128::from) };
            prop_assert_eq!(chart.bars().iter().map(|bar| bar.packets).sum::<u64>(), 3 * count as u64);
            prop_assert!(!chart.figure().0.contains("NaN"));
        }
    }
}
