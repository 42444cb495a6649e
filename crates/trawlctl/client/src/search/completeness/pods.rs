//! Says which records a search by pod cannot find.

use kube::ResourceExt;
use trawl_api::TapType;
use trawl_events::details::ObservationType;
use trawl_search::filter::selects;

use super::{SearchOutcome, limited};
use crate::Platform;

pub(super) fn warnings(outcome: &SearchOutcome<'_>) -> Vec<String> {
    let filter = outcome.filter;
    if filter.pods.is_empty() {
        return Vec::new();
    }
    if outcome.platform == Platform::Machine {
        return vec!["only the records of a cluster name pods; search by address".into()];
    }
    let names = |type_| {
        let taps = outcome.taps.into_iter().flatten();
        taps.filter(move |tap| tap.spec.type_ == type_)
            .map(ResourceExt::name_any)
    };
    let unnamed = outcome.coverage.without_pod_names.iter();
    let unnamed = unnamed.filter(|own| !names(TapType::MirrorInterface).any(|name| name == own.tap.as_str()));
    let sentences = unnamed.map(|own| {
        let (origin, cause) = match own.tap.as_str() {
            "" => ("Hubble".into(), "they were stored without pod names"),
            tap => (format!("tap {tap}"), "pod names were off or unknown (docs/detect/hubble.md#pod-names)"),
        };
        format!(
            "{} records of {origin} between {:.0} and {:.0} may belong to the pod, but {cause}; search by address too",
            own.count, own.from, own.to
        )
    });
    let mut warnings = limited(sentences.collect(), "taps without pod names");
    let lacks_tap =
        outcome.taps.is_some() && !names(TapType::NodeInterface).any(|name| selects(&filter.taps, &name));
    if lacks_tap && filter.types != [ObservationType::ClusterFlow] {
        warnings
            .push("no searched tap is a NodeInterface tap, so only Hubble's drops can name the pod".into());
    } else if outcome.is_empty {
        warnings.push(
            "no record names the pod: check its full name; traffic in its first seconds, with hostNetwork, behind NAT or within one node may not name it"
                .into(),
        );
    }
    warnings
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_search::Filter;
    use trawl_search::answer::{Coverage, Unnamed};
    use trawl_testbed::reports::{ago, tap};

    use super::*;

    #[test]
    fn search_by_pod_says_what_it_cannot_find() {
        for (type_, has_unnamed, is_empty, expected) in [
            (TapType::NodeInterface, false, false, ""),
            (TapType::NodeInterface, false, true, "no record names the pod"),
            (TapType::NodeInterface, true, false, "7 records of tap"),
            (
                TapType::MirrorInterface,
                true,
                true,
                "no searched tap is a NodeInterface tap",
            ),
        ] {
            let mut tap = tap(json!({}));
            tap.spec.type_ = type_;
            let unnamed = Unnamed {
                tap: tap.name_any().into(),
                from: ago(9),
                to: ago(1),
                count: 7,
            };
            let text = warnings(&SearchOutcome {
                platform: Platform::Cluster,
                filter: &Filter {
                    pods: vec!["shop/a".parse().unwrap()],
                    ..Filter::default()
                },
                coverage: &Coverage {
                    without_pod_names: Vec::from_iter(has_unnamed.then_some(unnamed)),
                    ..Coverage::default()
                },
                taps: Some(&[tap]),
                is_empty,
                now: ago(0),
            })
            .concat();
            assert!(
                text.starts_with(expected) && text.is_empty() == expected.is_empty(),
                "{text}"
            );
        }
    }
}
