//! One reconciliation of one PortMirror. It reads everything anew, so that a restart at any time loses nothing.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use kube::api::ListParams;
use tokio::sync::MutexGuard;
use trawl_api::names::{MIRROR_FIELD_MANAGER, PORT_MIRROR_FINALIZER};
use trawl_api::{ConditionType, MirrorChange, MirrorPhase, PortMirror, PortMirrorStatus, Reason, conditions};
use trawl_kube::apply::{apply_status, apply_status_at};
use trawl_kube::finalizer;
use trawl_lifecycle::mirror::{
    Attempt, ChangeRecord, MirrorFacts, Problem, Stage, Step, decide, owns_device,
};
use trawl_routeros::{Credential, Driver};

use crate::{Term, audit};

pub struct Reconciliation<'a> {
    term: &'a Term,
    pub facts: MirrorFacts,
    pub driver: Option<Box<dyn Driver>>,
    claim: Option<MutexGuard<'a, ()>>,
}

/// Returns what was found, or `None` when the PortMirror is deleted.
///
/// # Errors
/// Only errors of the API server. All other problems are reported in the status.
pub async fn reconcile<'a>(term: &'a Term, uid: &str) -> kube::Result<Option<Reconciliation<'a>>> {
    let all = list(term).await?;
    let Some(mirror) = all
        .iter()
        .find(|mirror| mirror.uid().as_deref() == Some(uid))
        .cloned()
    else {
        return Ok(None);
    };
    let before = configured_condition(&mirror);
    let mut run = Reconciliation {
        term,
        facts: MirrorFacts::new(mirror, all),
        driver: None,
        claim: None,
    };
    loop {
        match decide(&run.facts, Timestamp::now()) {
            Step::ReadSecret => run.read_secret().await?,
            Step::AddFinalizer => run.add_finalizer().await?,
            Step::Identify => run.facts.identity = Some(run.driver().identify().await),
            Step::Observe => run.observe().await?,
            Step::Change(intent, status) => run.change(&intent, &status).await?,
            Step::RecordOutcome(outcome, status) => run.record_outcome(&outcome, status).await?,
            Step::RemoveFinalizer => return run.remove_finalizer().await.map(|()| None),
            Step::Report(status) => {
                run.claim = None;
                run.store(status).await?;
                run.announce_problems(before).await;
                return Ok(Some(run));
            }
        }
    }
}

/// Not from a cache, which could lack the claim of another PortMirror.
async fn list(term: &Term) -> kube::Result<Vec<PortMirror>> {
    Ok(term.api().list(&ListParams::default()).await?.items)
}

/// Reason and message of `MirrorConfigured`.
fn configured_condition(mirror: &PortMirror) -> Option<(Reason, String)> {
    let condition = conditions::find(
        &mirror.status.as_ref()?.conditions,
        ConditionType::MirrorConfigured,
    )?;
    Some((Reason::from_wire(&condition.reason)?, condition.message.clone()))
}

impl Reconciliation<'_> {
    /// The reason of `MirrorConfigured`.
    pub fn reason(&self) -> Reason {
        configured_condition(&self.facts.mirror).map_or(Reason::Pending, |(reason, _)| reason)
    }

    fn driver(&mut self) -> &mut dyn Driver {
        self.driver
            .as_deref_mut()
            .expect("the Secret is read before the device")
    }

    async fn read_secret(&mut self) -> kube::Result<()> {
        let spec = &self.facts.mirror.spec;
        let name = &spec.device_ref.name;
        let missing = |problem| {
            Err(Problem::new(
                Reason::CredentialMissing,
                format!("the Secret {name} {problem}"),
            ))
        };
        let credential = match self.term.api::<Secret>().get_opt(name).await {
            Ok(Some(secret)) => Credential::parse(
                spec.provider,
                name,
                secret
                    .data
                    .into_iter()
                    .flatten()
                    .map(|(key, value)| (key, value.0)),
            ),
            Ok(None) => missing("was not found; create it"),
            Err(kube::Error::Api(status)) if status.code == 403 => {
                missing("may not be read by trawl-mirror; add its name to the Role trawl-mirror-devices")
            }
            Err(error) => return Err(error),
        };
        self.facts.address_digest = Some(
            credential
                .as_ref()
                .map(Credential::address_digest)
                .map_err(Problem::clone),
        );
        let (fence, timeout) = (self.term.fence.clone(), self.term.settings.timing.device_timeout);
        self.driver = credential
            .ok()
            .map(|credential| trawl_routeros::driver(credential, timeout, move || fence.check().is_ok()));
        Ok(())
    }

    async fn observe(&mut self) -> kube::Result<()> {
        let identity = self
            .facts
            .identified()
            .cloned()
            .expect("a device is identified before it is observed");
        self.facts.switch = Some(self.driver().observe(&identity).await);
        // Another PortMirror may have reached the same device at another address meanwhile.
        if !owns_device(&self.facts.mirror) {
            self.claim = Some(self.term.claim_lock.lock().await);
            self.facts.all_mirrors = list(self.term).await?;
        }
        Ok(())
    }

    async fn change(&mut self, intent: &ChangeRecord, status: &PortMirrorStatus) -> kube::Result<()> {
        if !self.commit(intent).await {
            return Ok(());
        }
        let (mirror, managed_before) = (self.facts.mirror.clone(), self.facts.managed());
        // The resource version proves that the spec is current, and that the finalizer is still there.
        let version = mirror.resource_version().unwrap_or_default();
        self.facts.mirror = apply_status_at(
            &self.term.api(),
            MIRROR_FIELD_MANAGER,
            &mirror.name_any(),
            &version,
            status,
        )
        .await?;
        self.claim = None;
        self.announce(intent).await;
        if intent.reason == Reason::MirrorDrifted {
            self.term.settings.metrics.drift_repairs.inc();
        }
        let switch_before = self
            .facts
            .switch
            .take()
            .and_then(Result::ok)
            .expect("a read precedes every write");
        let result = match intent.change {
            MirrorChange::Configure => self.driver().configure(&switch_before, &mirror.spec).await,
            MirrorChange::Revert => self.driver().revert(&switch_before, &managed_before).await,
        };
        self.facts.attempt = Some(Attempt {
            switch_before,
            managed_before,
            error: result.err(),
            is_recorded: false,
        });
        Ok(())
    }

    async fn record_outcome(&mut self, outcome: &ChangeRecord, status: PortMirrorStatus) -> kube::Result<()> {
        if self.commit(outcome).await {
            self.facts
                .attempt
                .iter_mut()
                .for_each(|attempt| attempt.is_recorded = true);
            self.announce(outcome).await;
            self.store(status).await?;
        }
        Ok(())
    }

    /// Whether the record is in the ledger.
    async fn commit(&mut self, record: &ChangeRecord) -> bool {
        self.facts.ledger_error = match self.term.fence.check() {
            Ok(()) => audit::commit(&*self.term.settings.ledger, &self.facts.mirror, record)
                .await
                .err()
                .map(|error| error.to_string()),
            Err(error) => Some(error.to_string()),
        };
        self.facts.ledger_error.is_none()
    }

    /// Stores what the device said, even if the spec has changed meanwhile; the facts then keep the old one.
    async fn store(&mut self, status: PortMirrorStatus) -> kube::Result<()> {
        let mirror = &mut self.facts.mirror;
        let stored: PortMirror = apply_status(
            &self.term.api(),
            MIRROR_FIELD_MANAGER,
            &mirror.name_any(),
            mirror.uid().as_deref(),
            &status,
        )
        .await?;
        match stored.metadata.generation == mirror.metadata.generation {
            true => *mirror = stored,
            false => mirror.status = stored.status,
        }
        Ok(())
    }

    async fn add_finalizer(&mut self) -> kube::Result<()> {
        let (api, mirror) = (self.term.api(), &mut self.facts.mirror);
        *mirror = finalizer::add(&api, MIRROR_FIELD_MANAGER, mirror, PORT_MIRROR_FINALIZER).await?;
        Ok(())
    }

    async fn remove_finalizer(&self) -> kube::Result<()> {
        let (api, mirror) = (self.term.api(), &self.facts.mirror);
        finalizer::remove(&api, MIRROR_FIELD_MANAGER, mirror, PORT_MIRROR_FINALIZER).await
    }

    async fn announce(&self, record: &ChangeRecord) {
        let (is_warning, reason) = match (record.reason, record.change, record.stage) {
            (Reason::Accepted, MirrorChange::Configure, _) => (false, "Configuring"),
            (Reason::Accepted, MirrorChange::Revert, Stage::Intent) => (false, "Reverting"),
            (Reason::Accepted, MirrorChange::Revert, _) => (false, "Reverted"),
            (reason, ..) => (reason != Reason::MirrorConfigured, reason.as_str()),
        };
        self.term
            .announce(&self.facts.mirror, is_warning, reason, &record.message)
            .await;
    }

    /// Publishes what is wrong, unless the status said so `before`.
    async fn announce_problems(&self, before: Option<(Reason, String)>) {
        let mirror = &self.facts.mirror;
        let Some((reason, message)) = configured_condition(mirror).filter(|now| Some(now) != before.as_ref())
        else {
            return;
        };
        if mirror.status.as_ref().and_then(|status| status.phase) != Some(MirrorPhase::Active) {
            self.term.announce(mirror, true, reason.as_str(), &message).await;
        }
        for warning in self
            .facts
            .observed()
            .map(|switch| switch.target_warnings(&mirror.spec.target))
            .unwrap_or_default()
        {
            self.term
                .announce(mirror, true, "TargetPortMisconfigured", &warning)
                .await;
        }
    }
}
