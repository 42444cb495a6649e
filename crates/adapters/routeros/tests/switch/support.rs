use std::collections::BTreeMap;
use std::time::Duration;

use tempfile::TempDir;
pub use trawl_api::MirrorDirection::{Both, Egress, Ingress};
pub use trawl_api::MirrorProvider::{MikroTikRouterOS7 as REST, MikroTikRouterOS7SSH as SSH};
pub use trawl_api::Reason::*;
use trawl_api::{LocalRef, ManagedMirror, MirrorDirection, MirrorProvider, PortMirrorSpec, Reason};
use trawl_lifecycle::mirror::{Problem, Switch, plan};
use trawl_routeros::{Credential, DEFAULT_TIMEOUT, Driver};
pub use trawl_testbed::routeros::*;

/// A device, and a Secret that leads to it.
pub struct Bench {
    pub provider: MirrorProvider,
    pub switch: StandIn,
    pub secret: BTreeMap<String, String>,
    pub timeout: Duration,
    pub may_write: bool,
    pub directory: TempDir,
}

/// Of ports by their number.
pub fn spec(sources: &[u8], target: u8, direction: MirrorDirection) -> PortMirrorSpec {
    let name = |number: &u8| format!("ether{number}");
    PortMirrorSpec {
        provider: REST,
        device_ref: LocalRef::new("switch"),
        sources: sources.iter().map(name).collect(),
        target: name(&target),
        direction,
    }
}

/// Three writes on a clean CRS328.
pub fn usual() -> PortMirrorSpec {
    spec(&[1, 2], 8, Both)
}

impl Bench {
    pub async fn new(provider: MirrorProvider) -> Self {
        Self::start(
            provider,
            &Options::new(Profile::Crs328, &[]),
            TempDir::new().expect("directory"),
        )
        .await
    }

    /// Another device with the same keys.
    pub async fn with(self, profile: Profile, quirks: &[Quirk]) -> Self {
        self.with_options(Options::new(profile, quirks)).await
    }

    pub async fn with_quirks(self, quirks: &[Quirk]) -> Self {
        self.with(Profile::Crs328, quirks).await
    }

    pub async fn with_version(self, version: &str, quirks: &[Quirk]) -> Self {
        self.with_options(Options {
            routeros: Some(version.into()),
            ..Options::new(Profile::Crs328, quirks)
        })
        .await
    }

    pub async fn with_options(self, options: Options) -> Self {
        Self::start(self.provider, &options, self.directory).await
    }

    async fn start(provider: MirrorProvider, options: &Options, directory: TempDir) -> Self {
        let switch = StandIn::start(options, directory.path()).await.expect("stand-in");
        Self {
            provider,
            secret: switch.credential(provider),
            switch,
            timeout: DEFAULT_TIMEOUT,
            may_write: true,
            directory,
        }
    }

    pub fn set(&mut self, key: &str, value: impl Into<String>) {
        self.secret.insert(key.into(), value.into());
    }

    pub fn schedule(&self, trigger: Trigger, fault: Fault) {
        self.switch.device().fault = Some((trigger, fault));
    }

    /// A new driver, and what it observes.
    pub async fn connect(&self) -> Result<(Box<dyn Driver>, Switch), Problem> {
        let data = self
            .secret
            .clone()
            .into_iter()
            .map(|(key, value)| (key, value.into()));
        let may_write = self.may_write;
        let mut driver = trawl_routeros::driver(
            Credential::parse(self.provider, "switch", data)?,
            self.timeout,
            move || may_write,
        );
        let identity = driver.identify().await?;
        let switch = driver.observe(&identity).await?;
        Ok((driver, switch))
    }

    pub async fn observe(&self) -> Switch {
        self.connect().await.expect("observe").1
    }

    pub async fn try_configure(&self, spec: &PortMirrorSpec) -> Result<(), Problem> {
        let (mut driver, switch) = self.connect().await?;
        driver.configure(&switch, spec).await
    }

    /// Checks that the chip then copies exactly what `spec` says, and that the read-back agrees. Returns the writes.
    pub async fn configure(&self, spec: &PortMirrorSpec) -> Vec<String> {
        self.switch.device().writes.clear();
        self.try_configure(spec).await.expect("configure");
        assert_eq!(plan::configure(&self.observe().await, spec), []);
        let directions = match spec.direction {
            Both => &["ingress", "egress"][..],
            Ingress => &["ingress"],
            Egress => &["egress"],
        };
        let routes = spec.sources.iter().flat_map(|source| {
            directions.iter().map(|&way| Route {
                source: source.clone(),
                direction: way,
                target: spec.target.clone(),
            })
        });
        let mut device = self.switch.device();
        assert_eq!(device.routes(), routes.collect());
        device
            .writes
            .drain(..)
            .map(|write| {
                write
                    .split_once(" set ")
                    .expect("a set")
                    .1
                    .replace("true", "yes")
                    .replace("false", "no")
            })
            .collect()
    }

    /// Returns the mirror settings that are left.
    pub async fn revert(&self, spec: &PortMirrorSpec) -> Result<Vec<String>, Problem> {
        let managed = ManagedMirror {
            sources: spec.sources.clone(),
            targets: vec![spec.target.clone()],
            ..ManagedMirror::default()
        };
        let (mut driver, switch) = self.connect().await?;
        driver.revert(&switch, &managed).await?;
        Ok(self.switch.device().export())
    }

    /// Checks that configuring the usual mirror fails, with words that survive the sanitizer of the status.
    pub async fn fails(&self, reason: Reason, words: &str) {
        let problem = self.try_configure(&usual()).await.expect_err(words);
        self.switch.device().keys.assert_not_in(&problem.message);
        assert!(
            problem.reason == reason && problem.message.contains(words),
            "wanted {reason}, {words}: {problem}"
        );
        assert_eq!(
            trawl_api::clean(
                &trawl_api::sanitize(&problem.message),
                trawl_api::MAX_MESSAGE_BYTES
            ),
            problem.message
        );
    }

    pub async fn fails_before_any_write(&self, reason: Reason, words: &str) {
        self.fails(reason, words).await;
        assert_eq!(self.switch.device().writes, [""; 0]);
    }

    pub async fn fails_before_any_login(&self, reason: Reason, words: &str) {
        self.fails_before_any_write(reason, words).await;
        let device = self.switch.device();
        assert_eq!((device.logins, device.reads), (0, 0));
    }
}
