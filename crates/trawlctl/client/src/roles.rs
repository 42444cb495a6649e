//! The role to ask for after a refusal. On one machine, the refusal names the group instead.

use trawl_config::installation::CONFIG_MAP;

const READ: &[&str] = &["get", "list", "watch"];
const CHANGE: &[&str] = &["create", "update", "patch", "delete"];

/// The roles of `deploy/rbac`, each with the verbs and resources for which it is the one to ask for.
const GRANTS: [(&str, &[&str], &[&str]); 16] = [
    ("trawl-viewer", READ, &["networktaps", "capturepolicies"]),
    ("trawl-viewer", &["create"], &["downloadtickets"]),
    ("trawl-viewer", &["get"], &["services/proxy"]),
    ("trawl-analyst", READ, &["capturejobs"]),
    ("trawl-analyst", &["create"], &["capturejobs"]),
    ("trawl-analyst", &["get"], &["capturejobs/download"]),
    ("trawl-analyst", &["get"], &["configmaps"]),
    ("trawl-analyst", &["list"], &["observations"]),
    ("trawl-analyst", &["create"], &["hunts", "services/proxy"]),
    ("trawl-user-operator", CHANGE, &["networktaps", "capturepolicies"]),
    ("trawl-legal-hold", &["update", "patch"], &["capturejobs"]),
    ("trawl-legal-hold", &["update"], &["capturejobs/legalhold"]),
    ("trawl-admin", &["delete"], &["capturejobs"]),
    ("trawl-admin", &["create"], &["capturejobs/adopt"]),
    ("port-mirror-viewer", READ, &["portmirrors"]),
    ("port-mirror-admin", CHANGE, &["portmirrors"]),
];

/// The only ConfigMaps that the roles grant.
const CONFIG_MAPS: [&str; 3] = [CONFIG_MAP, "trawl-gateway", "trawl-notification-state"];

/// A verb of RBAC on a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Permission<'a> {
    pub verb: &'a str,
    /// With its subresource, after a slash.
    pub resource: &'a str,
    /// The name of the object, if it is known.
    name: Option<&'a str>,
}

impl<'a> Permission<'a> {
    pub const CHANGE_TAP: Self = Self::new("patch", "networktaps");
    pub const DOWNLOAD: Self = Self::new("get", "capturejobs/download");

    pub const fn new(verb: &'a str, resource: &'a str) -> Self {
        Self {
            verb,
            resource,
            name: None,
        }
    }

    /// Reads what is missing from a refusal by RBAC or by Trawl's webhook. Their statuses have no field for the verb.
    pub fn missing_in(message: &'a str) -> Option<Self> {
        let by_rbac = || {
            let (verb, rest) = message.rsplit_once("\" cannot ")?.1.split_once(" resource \"")?;
            let subject = message.split_once(" is forbidden")?.0;
            let name = subject.split('"').nth(1);
            Some(Self {
                verb,
                resource: rest.split_once('"')?.0,
                name,
            })
        };
        let by_webhook = || {
            let (verb, rest) = message.split_once("the verb ")?.1.split_once(" on ")?;
            let resource = rest.split(|c: char| !c.is_ascii_lowercase() && c != '/').next()?;
            Some(Self::new(verb, resource))
        };
        by_rbac().or_else(by_webhook)
    }

    /// `None` if no role of Trawl grants it.
    pub fn role(&self) -> Option<&'static str> {
        if self.resource == "configmaps" && !self.name.is_some_and(|name| CONFIG_MAPS.contains(&name)) {
            return None;
        }
        let mut grants = GRANTS.iter();
        let found = grants
            .find(|(_, verbs, resources)| verbs.contains(&self.verb) && resources.contains(&self.resource));
        found.map(|(role, ..)| *role)
    }

    /// What to do without it.
    pub fn advice(&self) -> String {
        let Self { verb, resource, .. } = self;
        match self.role() {
            Some(role) => {
                format!("ask the administrator for the role {role}, which grants {verb} on {resource}")
            }
            None => format!(
                "ask the cluster's administrator for {verb} on {resource}, which no role of Trawl grants"
            ),
        }
    }
}

/// What to do about a refusal with this message. `None` if it names no permission.
pub fn advice(message: &str) -> Option<String> {
    Permission::missing_in(message).map(|missing| missing.advice())
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::rbac::v1::Role;

    use super::*;

    const DEPLOYED: [&str; 7] = [
        include_str!("../../../../deploy/rbac/viewer.yaml"),
        include_str!("../../../../deploy/rbac/analyst.yaml"),
        include_str!("../../../../deploy/rbac/operator.yaml"),
        include_str!("../../../../deploy/rbac/admin.yaml"),
        include_str!("../../../../deploy/rbac/legal-hold.yaml"),
        include_str!("../../../../deploy/rbac/port-mirror/viewer.yaml"),
        include_str!("../../../../deploy/rbac/port-mirror/admin.yaml"),
    ];

    #[test]
    fn each_deployed_permission_names_a_role_that_has_it() {
        let mut granted = Vec::new();
        for role in DEPLOYED.map(|text| serde_saphyr::from_str::<Role>(text).unwrap()) {
            for rule in role.rules.unwrap() {
                let name = rule.resource_names.and_then(|mut names| names.pop());
                for resource in rule.resources.unwrap() {
                    let of_verb = |verb: &String| {
                        (
                            role.metadata.name.clone(),
                            verb.clone(),
                            resource.clone(),
                            name.clone(),
                        )
                    };
                    granted.extend(rule.verbs.iter().map(of_verb));
                }
            }
        }
        for (_, verb, resource, name) in &granted {
            let role = Permission {
                verb,
                resource,
                name: name.as_deref(),
            }
            .role();
            let mut grants = granted.iter();
            assert!(
                grants.any(|grant| (grant.0.as_deref(), &grant.1, &grant.2) == (role, verb, resource)),
                "{verb} on {resource}: {role:?}"
            );
        }
    }

    #[test]
    fn refusal_gives_the_role_or_says_that_none_helps() {
        let rbac = |subject, verb, resource| {
            format!(
                r#"{subject} is forbidden: User "a \" cannot" cannot {verb} resource "{resource}" in API group "" in the namespace "n""#
            )
        };
        for (message, words) in [
            (
                rbac("capturejobs.trawl.cloud", "watch", "capturejobs"),
                "role trawl-analyst,",
            ),
            (
                rbac("networktaps.trawl.cloud \"t\"", "patch", "networktaps"),
                "role trawl-user-operator,",
            ),
            (
                rbac("configmaps \"trawl-config\"", "get", "configmaps"),
                "role trawl-analyst,",
            ),
            (
                rbac("configmaps \"other\"", "get", "configmaps"),
                "no role of Trawl",
            ),
            (rbac("pods", "list", "pods"), "list on pods, which no role"),
            (
                "denied: needs the verb update on capturejobs/legalhold; ask".into(),
                "role trawl-legal-hold,",
            ),
        ] {
            assert!(
                advice(&message).is_some_and(|advice| advice.contains(words)),
                "{message}"
            );
        }
        assert_eq!(advice("exceeded quota"), None);
    }
}
