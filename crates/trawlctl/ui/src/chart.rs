//! Small charts as SVG. Horizontal positions are percentages, so that a chart has any width while its text keeps its size.

use maud::{Markup, html};

/// A share of the width, from 0 to 1, as an SVG length.
pub fn percent(share: f64) -> String {
    format!("{:.2}%", share.clamp(0.0, 1.0) * 100.0)
}

/// Height of a bar in pixels. Only zero is invisible.
pub fn bar_height(value: u64, largest: u64, most: u32) -> u32 {
    match value {
        0 => 0,
        _ => ((value as f64 / largest as f64 * f64::from(most)) as u32).max(2),
    }
}

/// One bar for each value, oldest first; where there is none, the chart is shaded.
pub fn bars(values: &[Option<u64>], label: &str) -> Markup {
    const HEIGHT: u32 = 28;
    let largest = values.iter().flatten().copied().max().unwrap_or(0);
    let position = |index: usize| percent(index as f64 / values.len() as f64);
    let runs = values
        .chunk_by(|a, b| a.is_none() && b.is_none())
        .scan(0, |next, run| {
            *next += run.len();
            Some((*next - run.len(), run))
        });
    html! {
        svg.bars role="img" aria-label=(label) height=(HEIGHT + 1) {
            line.axis x1="0" x2="100%" y1=(HEIGHT) y2=(HEIGHT) {}
            @for (index, run) in runs {
                @match run[0] {
                    None => rect.unobserved x=(position(index)) width=(position(run.len())) height=(HEIGHT) {},
                    Some(0) => {}
                    Some(value) => {
                        @let height = bar_height(value, largest, HEIGHT);
                        rect.bar x=(position(index)) width=(position(1)) y=(HEIGHT - height) height=(height) { title { (value) } }
                    }
                }
            }
        }
    }
}

/// A share from 0 to 1 as a horizontal bar, beside its number.
pub fn share(share: f64) -> Markup {
    html! { svg.share aria-hidden="true" height="8" { rect.bar width=(percent(share)) height="8" rx="2" {} } }
}
