//! Saves the clock by which captures expire in a ConfigMap. Deleting the ConfigMap releases the clock.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::PostParams;
use parking_lot::Mutex;
use trawl_clock::{CONFIG_MAP, ExpiryClock, FILE};

use crate::config_map;
use crate::context::Context;
use crate::error::{Error, Step};

const INTERVAL: Duration = Duration::from_secs(30);

#[derive(Default)]
pub struct SavedClock {
    /// `None` until the ConfigMap was read.
    clock: Mutex<Option<ExpiryClock>>,
}

impl SavedClock {
    /// Returns the time, and the clock that has seen it. The first call reads the ConfigMap.
    pub(super) async fn advance(&self, ctx: &Context) -> Result<(Timestamp, ExpiryClock), Error> {
        let is_loaded = self.clock.lock().is_some();
        let found = if is_loaded { None } else { read(ctx).await? };
        let mut clock = self.clock.lock();
        let clock = clock.get_or_insert_with(|| found.as_ref().and_then(parse).unwrap_or_default());
        let now = (ctx.now)();
        clock.advance_and_warn(now.into(), format_args!("the ConfigMap {CONFIG_MAP}"));
        let seconds = clock.postponement().as_secs();
        ctx.metrics
            .postponement
            .set(seconds.try_into().unwrap_or(i64::MAX));
        Ok((now, clock.clone()))
    }

    async fn save(&self, ctx: &Context, exists: &mut bool) -> Result<(), Error> {
        // Time also passes while the API server is unavailable.
        self.advance(ctx).await?;
        let found = read(ctx).await?;
        let existed = std::mem::replace(exists, found.is_some());
        if existed
            && !*exists
            && let Some(clock) = &mut *self.clock.lock()
        {
            clock.release();
        }
        let (_, clock) = self.advance(ctx).await?;
        if !clock.needs_saving(found.as_ref().and_then(parse).as_ref()) {
            return Ok(());
        }
        let (api, text) = (ctx.api::<ConfigMap>(), serde_json::json!(clock).to_string());
        if let Some(map) = found {
            return config_map::set_entries(&api, map, vec![(FILE, text)])
                .await
                .map(drop);
        }
        let mut map = ConfigMap::default();
        map.metadata.name = Some(CONFIG_MAP.into());
        map.data = Some([(FILE.into(), text)].into());
        api.create(&PostParams::default(), &map)
            .await
            .step("save the time")?;
        *exists = true;
        Ok(())
    }
}

/// Advances and saves the clock until `stop` resolves.
pub async fn run(ctx: Arc<Context>, stop: impl Future<Output = ()>) {
    let Some(clock) = &ctx.expiry_clock else {
        return;
    };
    let work = async {
        let mut exists = false;
        loop {
            if let Err(error) = clock.save(&ctx, &mut exists).await {
                tracing::warn!(%error, "cannot update the ConfigMap {CONFIG_MAP}; retrying");
            }
            tokio::time::sleep(INTERVAL.min(ctx.timing.clock_check)).await;
        }
    };
    tokio::select! {
        () = work => {}
        () = stop => {}
    }
}

async fn read(ctx: &Context) -> Result<Option<ConfigMap>, Error> {
    ctx.api().get_opt(CONFIG_MAP).await.step("read the saved time")
}

fn parse(map: &ConfigMap) -> Option<ExpiryClock> {
    serde_json::from_str(config_map::entry(map, FILE)).ok()
}
