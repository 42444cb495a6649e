//! Checks the permissions of the caller with SelfSubjectAccessReviews.

use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use kube::Api;
use kube::api::PostParams;
use trawl_api::names::GROUP;
use trawl_config::installation::CONFIG_MAP;

use super::CheckContext;
use super::check::Check;

/// Permissions for one purpose, and the role that grants them.
struct Group {
    name: &'static str,
    purpose: &'static str,
    role: &'static str,
    rights: &'static [Right],
}

struct Right {
    verb: &'static str,
    group: &'static str,
    resource: &'static str,
    subresource: &'static str,
    name: &'static str,
}

const fn right(verb: &'static str, resource: &'static str) -> Right {
    Right {
        verb,
        group: GROUP,
        resource,
        subresource: "",
        name: "",
    }
}

const fn map(name: &'static str) -> Right {
    Right {
        group: "",
        name,
        ..right("get", "configmaps")
    }
}

const GROUPS: [Group; 5] = [
    Group {
        name: "may look",
        purpose: "see taps and policies",
        role: "trawl-viewer",
        rights: &[right("list", "networktaps"), right("list", "capturepolicies")],
    },
    Group {
        name: "may capture",
        purpose: "create and watch captures",
        role: "trawl-analyst",
        rights: &[
            right("create", "capturejobs"),
            right("get", "capturejobs"),
            right("list", "capturejobs"),
            right("watch", "capturejobs"),
        ],
    },
    Group {
        name: "may download",
        purpose: "download captures and check who signed them",
        role: "trawl-analyst",
        rights: &[
            Right {
                subresource: "download",
                ..right("get", "capturejobs")
            },
            map("trawl-gateway"),
            map(CONFIG_MAP),
        ],
    },
    Group {
        name: "may arm",
        purpose: "arm and disarm policies",
        role: "trawl-user-operator",
        rights: &[right("patch", "capturepolicies")],
    },
    Group {
        name: "may delete",
        purpose: "delete captures before their retention ends",
        role: "trawl-admin",
        rights: &[right("delete", "capturejobs")],
    },
];

/// One check for each group.
pub async fn check_all(context: &CheckContext) -> Vec<Check> {
    let mut checks = Vec::new();
    for group in &GROUPS {
        checks.push(check_group(context, group).await);
    }
    checks
}

async fn check_group(context: &CheckContext, group: &Group) -> Check {
    let mut missing = Vec::new();
    for right in group.rights {
        match allowed(context, right).await {
            Ok(true) => {}
            Ok(false) => missing.push(right.to_text()),
            Err(error) => return Check::of_error(group.name, "your own rights", &error),
        }
    }
    if missing.is_empty() {
        return Check::ok(group.name, format!("you may {}", group.purpose));
    }
    // Analysts lack the rights of the higher roles on purpose.
    let outcome = match group.role {
        "trawl-viewer" | "trawl-analyst" => Check::warn,
        _ => Check::skip,
    };
    outcome(
        group.name,
        format!("you may not {}: {}", group.purpose, missing.join(", ")),
        format!(
            "if you need this, ask an administrator to run: kubectl -n {} create rolebinding NAME --role={} --user=YOU",
            context.namespace, group.role
        ),
    )
}

async fn allowed(context: &CheckContext, right: &Right) -> Result<bool, kube::Error> {
    let some = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
    let attributes = ResourceAttributes {
        group: some(right.group),
        resource: some(right.resource),
        subresource: some(right.subresource),
        name: some(right.name),
        verb: some(right.verb),
        namespace: Some(context.namespace.clone()),
        ..ResourceAttributes::default()
    };
    let review = SelfSubjectAccessReview {
        spec: SelfSubjectAccessReviewSpec {
            resource_attributes: Some(attributes),
            ..SelfSubjectAccessReviewSpec::default()
        },
        ..SelfSubjectAccessReview::default()
    };
    let reviews: Api<SelfSubjectAccessReview> = Api::all(context.client.clone());
    let answer = reviews.create(&PostParams::default(), &review).await?;
    Ok(answer.status.is_some_and(|status| status.allowed))
}

impl Right {
    fn to_text(&self) -> String {
        let mut words = format!("{} {}", self.verb, self.resource);
        for (before, text) in [("/", self.subresource), (" ", self.name)] {
            if !text.is_empty() {
                words.push_str(before);
                words.push_str(text);
            }
        }
        words
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_right_is_named_as_an_administrator_writes_it() {
        let words: Vec<String> = GROUPS[2].rights.iter().map(Right::to_text).collect();
        assert_eq!(
            words,
            [
                "get capturejobs/download",
                "get configmaps trawl-gateway",
                "get configmaps trawl-config"
            ]
        );
    }
}
