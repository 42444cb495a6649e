//! What the platform of the nodes needs in the pods that the operator makes.

use serde::{Deserialize, Serialize};

use crate::admission::problem_unless;
use crate::store::Problem;

/// Settings for the pods of taps and captures.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct PodSettings {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub se_linux_type: Option<String>,
}

impl PodSettings {
    /// The API server accepts any text, and the container then fails to start.
    pub(crate) fn problem(&self) -> Option<Problem> {
        let name = self.se_linux_type.as_ref()?;
        let is_type = name.len() <= 128
            && name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b"_.-".contains(&b));
        problem_unless(
            is_type,
            "pods.seLinuxType",
            "must be the name of a type, such as spc_t",
        )
    }
}

#[cfg(test)]
mod tests {
    use crate::fields::INSTALLATION;
    use crate::installation::Installation;

    /// Why a minimal configuration with this section is refused.
    fn refusal(section: &str) -> Option<String> {
        let minimal = crate::schema::example(INSTALLATION);
        let mut config = minimal.as_object().unwrap().clone();
        config.extend(serde_saphyr::from_str::<serde_json::Map<_, _>>(section).unwrap());
        let text = serde_json::to_string(&config).unwrap();
        Installation::from_yaml(&text)
            .err()
            .map(|error| error.to_string())
    }

    #[test]
    fn accepts_the_settings_of_talos_selinux_and_proxies() {
        for section in [
            "sensor: {stateDirectory: /var/mnt/trawl/sensors}",
            "content: {layout: /var/mnt/trawl/overlays, noProxy: [registry.example, 192.0.2.1]}",
            "analyzers: {zeek: {upstream: {directory: {path: /var/mnt/trawl/scripts}}}}",
            "pods: {seLinuxType: trawl.process}",
        ] {
            assert_eq!(refusal(section), None, "{section}");
        }
    }

    #[test]
    fn names_the_wrong_directory_type_or_host() {
        for (section, field) in [
            (
                "sensor: {stateDirectory: /var/mnt/other/sensors}",
                "sensor.stateDirectory",
            ),
            (
                "sensor: {stateDirectory: /var/mnt/trawl/../other}",
                "sensor.stateDirectory",
            ),
            ("pods: {seLinuxType: ''}", "pods.seLinuxType"),
            (
                "pods: {seLinuxType: 'system_u:system_r:spc_t:s0'}",
                "pods.seLinuxType",
            ),
            ("content: {noProxy: ['*.example']}", "content.noProxy"),
            ("content: {noProxy: ['a,b']}", "content.noProxy"),
        ] {
            assert!(
                refusal(section).is_some_and(|why| why.contains(field)),
                "{section}"
            );
        }
    }
}
