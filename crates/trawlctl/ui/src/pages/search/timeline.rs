//! Alerts over time, stacked by severity. Each severity has a pattern as well as a color.

use jiff::{SignedDuration, Timestamp};
use maud::{Markup, html};
use trawl_search::answer::{AlertSummary, Bucket};
use trawl_text::shift;

use super::observation;
use crate::chart::{bar_height, percent};
use crate::html::{self, number};
use crate::search_form::{Input, SearchForm};
use trawl_client::search::completeness::{describe, is_total};

const SEVERITIES: [&str; 5] = [
    "Severity 1",
    "Severity 2",
    "Severity 3",
    "Severity 4",
    "Severity 5 or more",
];
/// The lines of each pattern, in a tile of 6 by 6 pixels.
const PATTERNS: [&str; 5] = [
    "",
    "M-1 1l2-2M0 6l6-6M5 7l2-2",
    "M0 3h6",
    "M2 3h2",
    "M0 0l6 6M0 6l6-6",
];
/// Vertical positions, in pixels.
const PLOT_TOP: u32 = 22;
const BASELINE: u32 = 132;
/// The height of the band that marks a partial loss of traffic.
const BAND: u32 = 6;
/// The share of the width that keeps a short period visible.
const NARROWEST: f64 = 0.003;
/// Few enough for a narrow window.
const MAX_TICKS: i64 = 5;
const DAY: i64 = 86_400;
const TICK_SECONDS: [i64; 13] = [
    1,
    5,
    15,
    60,
    300,
    900,
    1800,
    3600,
    7200,
    21_600,
    43_200,
    DAY,
    2 * DAY,
];

struct Chart<'a> {
    summary: &'a AlertSummary,
    form: &'a SearchForm,
    /// Seconds since the epoch.
    start: i64,
    step: i64,
}

pub fn content(summary: &AlertSummary, form: &SearchForm) -> Markup {
    let Some(first) = summary.timeline.first() else {
        return Markup::default();
    };
    let chart = Chart {
        summary,
        form,
        start: first.start.as_second(),
        step: summary.step_seconds.max(1).into(),
    };
    html! {
        (chart.figure())
        ul.legend {
            @for (index, name) in SEVERITIES.iter().enumerate() {
                @let count: u64 = summary.timeline.iter().map(|bucket| bucket.by_severity[index]).sum();
                @if count > 0 { li { (swatch(&fill(index))) (name) ": " strong { (observation::count(count, format_args!("of {name}"), &of_severity(form, index))) } } }
            }
            @if !chart.incomplete().is_empty() {
                li { svg aria-hidden="true" height="14" { rect.unobserved width="14" height="14" {} } "Shaded: not stored, or stored with losses" }
            }
            @for (total, height, text) in [(true, 14, "A sensor saw nothing"), (false, BAND, "A sensor may have missed traffic")] {
                @if summary.coverage.blind_periods.iter().any(|period| is_total(period) == total) {
                    li { svg aria-hidden="true" height="14" { rect.blind width="14" height=(height) {} } (text) }
                }
            }
        }
        @if summary.total > 0 { details { summary { "The values of this chart" } (chart.table()) } }
    }
}

/// A search for severity 4 includes the lower ones, so both of the last two lead there.
fn of_severity(form: &SearchForm, index: usize) -> SearchForm {
    observation::alerts(form).with(Input::Severity, (index + 1).min(4))
}

fn total(bucket: &Bucket) -> u64 {
    bucket.by_severity.iter().sum()
}

fn fill(index: usize) -> String {
    format!("url(#severity-{})", index + 1)
}

fn swatch(fill: &str) -> Markup {
    html! { svg aria-hidden="true" height="14" { rect width="14" height="14" fill=(fill) {} } }
}

/// The heights of the parts of one bar, in pixels. A single severe alert stays visible below thousands of others.
fn stack(bucket: &Bucket, highest: u64) -> [u32; 5] {
    const ROOM: u32 = BASELINE - PLOT_TOP;
    let mut heights = bucket.by_severity.map(|count| bar_height(count, highest, ROOM));
    let excess = heights.iter().sum::<u32>().saturating_sub(ROOM);
    if let Some(tallest) = heights.iter_mut().max() {
        *tallest -= excess;
    }
    heights
}

impl Chart<'_> {
    fn length(&self) -> i64 {
        self.step * self.summary.timeline.len() as i64
    }

    fn share(&self, second: i64) -> f64 {
        ((second - self.start) as f64 / self.length() as f64).clamp(0.0, 1.0)
    }

    /// The search for the alerts of one bar. The first and the last bar can reach out of the period.
    fn bar(&self, bucket: &Bucket) -> SearchForm {
        let end = shift(bucket.start, SignedDuration::from_secs(self.step));
        let has_end = !self.form.get(Input::Until).is_empty();
        let end = if has_end { end.min(self.summary.until) } else { end };
        self.form
            .clone()
            .between(bucket.start.max(self.summary.since), end)
    }

    /// The parts of the width in which the engine lacks observations.
    fn incomplete(&self) -> Vec<std::ops::Range<f64>> {
        let coverage = &self.summary.coverage;
        let stored_since = coverage.stored_since.unwrap_or(Timestamp::MAX);
        let before = (stored_since > self.summary.since).then(|| 0.0..self.share(stored_since.as_second()));
        let gaps = coverage.gaps.iter();
        let gaps = gaps.map(|gap| self.share(gap.from.as_second())..self.share(gap.to.as_second()));
        before.into_iter().chain(gaps).collect()
    }

    fn blind_periods(&self) -> Markup {
        html! {
            @for period in &self.summary.coverage.blind_periods {
                @let start = self.share(period.from.as_second()).min(1.0 - NARROWEST);
                @let width = (self.share(period.to.as_second()) - start).max(NARROWEST);
                @let height = if is_total(period) { BASELINE - PLOT_TOP } else { BAND };
                rect.blind x=(percent(start)) width=(percent(width)) y=(PLOT_TOP) height=(height) {
                    title { (describe(std::slice::from_ref(period))) }
                }
            }
        }
    }

    fn figure(&self) -> Markup {
        let buckets = &self.summary.timeline;
        let (highest, width) = (
            buckets.iter().map(total).max().unwrap_or(0),
            1.0 / buckets.len() as f64,
        );
        let step = match self.step {
            step if step % DAY == 0 => format!("{} d", step / DAY),
            step if step % 3600 == 0 => format!("{} h", step / 3600),
            step if step % 60 == 0 => format!("{} min", step / 60),
            step => format!("{step} s"),
        };
        let scale = format!("Highest bar: {} in {step}", number(highest));
        html! {
            svg.severities role="img" aria-label={ "Alerts over time, by severity. " (scale) "." } height=(BASELINE + 22) {
                defs {
                    @for (index, lines) in PATTERNS.iter().enumerate() {
                        pattern id={ "severity-" (index + 1) } class={ "severity-" (index + 1) } width="6" height="6" patternUnits="userSpaceOnUse" {
                            rect width="6" height="6" {}
                            @if !lines.is_empty() { path d=(lines) {} }
                        }
                    }
                }
                @if highest > 0 { text y="12" { (scale) } }
                @for part in self.incomplete() {
                    rect.unobserved x=(percent(part.start)) width=(percent((part.end - part.start).max(NARROWEST))) y=(PLOT_TOP) height=(BASELINE - PLOT_TOP) {}
                }
                (self.blind_periods())
                @for bucket in buckets.iter().filter(|bucket| total(bucket) > 0) {
                    @let (x, heights) = (percent(self.share(bucket.start.as_second())), stack(bucket, highest));
                    // The keyboard reaches the same links in the table.
                    a href=(self.bar(bucket).link()) tabindex="-1" {
                        title { (bucket.start.strftime("%F %T UTC")) ": " (number(total(bucket))) }
                        rect.column x=(x) width=(percent(width)) y=(PLOT_TOP) height=(BASELINE - PLOT_TOP) {}
                        @for (index, height) in heights.iter().enumerate().filter(|(_, height)| **height > 0) {
                            rect x=(x) width=(percent(width * 0.85)) y=(BASELINE - heights[..=index].iter().sum::<u32>()) height=(height) fill=(fill(index)) {}
                        }
                    }
                }
                line.axis x1="0" x2="100%" y1=(BASELINE) y2=(BASELINE) {}
                (self.ticks())
            }
        }
    }

    fn ticks(&self) -> Markup {
        let shortest = self.length() / MAX_TICKS;
        let round = TICK_SECONDS.into_iter().find(|step| *step >= shortest);
        let step = round.unwrap_or((shortest / DAY + 1) * DAY);
        let seconds = (1..=MAX_TICKS + 1).map(|index| (self.start.div_euclid(step) + index) * step);
        // A label at an edge would reach out of the chart.
        let times = seconds.filter(|second| (0.06..0.94).contains(&self.share(*second)));
        html! {
            @for time in times.filter_map(|second| Timestamp::from_second(second).ok()) {
                @let x = percent(self.share(time.as_second()));
                @let format = if time.as_second() % DAY == 0 { "%b %-d" } else if step < 60 { "%T" } else { "%R" };
                line.axis x1=(x) x2=(x) y1=(BASELINE) y2=(BASELINE + 4) {}
                text x=(x) y=(BASELINE + 17) text-anchor="middle" { (time.strftime(format)) }
            }
        }
    }

    fn table(&self) -> Markup {
        let rows = html! {
            @for bucket in self.summary.timeline.iter().filter(|bucket| total(bucket) > 0) {
                tr {
                    th scope="row" { a href=(self.bar(bucket).link()) { (html::time(bucket.start)) } }
                    @for (index, count) in bucket.by_severity.into_iter().enumerate() {
                        td { @if count > 0 { (observation::count(count, format_args!("of {}", SEVERITIES[index]), &of_severity(&self.bar(bucket), index))) } @else { "0" } }
                    }
                }
            }
        };
        html::table(
            "",
            "Alerts over time",
            &[&["From"], &SEVERITIES[..]].concat(),
            rows,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rare_severities_stay_visible_within_the_chart() {
        let bucket = Bucket {
            start: Timestamp::UNIX_EPOCH,
            by_severity: [1, 0, 100_000, 1, 0],
        };
        assert_eq!(stack(&bucket, total(&bucket)), [2, 0, 106, 2, 0]);
    }
}
