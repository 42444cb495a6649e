//! The hunts of commands and pages. Each sets `percent` as it proceeds, and is cancelled when it is dropped.

use std::sync::atomic::{AtomicU8, Ordering};

use http::StatusCode;
use serde::de::DeserializeOwned;
use trawl_search::Filter;
use trawl_search::hunt::{
    self, INDICATOR_TIME_LIMIT, IndicatorAnswer, IndicatorHunt, RuleAnswer, RuleHunt, Step,
};

use super::{Client, Gateway, Lines, explain};
use crate::download::Target;
use crate::search::describe::visible;
use crate::{Failure, roles};

impl Client<'_> {
    /// `filter` is that of the hunt's scope.
    pub async fn hunt_indicators(
        &self,
        hunt: IndicatorHunt,
        filter: &Filter,
        percent: &AtomicU8,
    ) -> Result<IndicatorAnswer, Failure> {
        match self {
            Self::Gateway(gateway) => {
                gateway
                    .hunt(hunt::INDICATORS, crate::hunt::body(&hunt)?, percent)
                    .await
            }
            Self::Local(local) => {
                let search = local.any_search().hunt(filter, hunt.indicators, percent);
                let found = tokio::time::timeout(INDICATOR_TIME_LIMIT, search).await;
                let found = found.map_err(|_| Failure::new(hunt::TOO_SLOW))??;
                local.check_cache(Some(&found.coverage)).map(|()| found)
            }
        }
    }

    pub async fn hunt_rules(&self, hunt: &RuleHunt, percent: &AtomicU8) -> Result<RuleAnswer, Failure> {
        let body = crate::hunt::body(hunt)?;
        let mut answer = match self {
            Self::Gateway(gateway) => gateway.hunt(hunt::RULES, body, percent).await?,
            Self::Local(local) => match local.sensors() {
                Some(sensors) => sensors.hunt(hunt, percent).await,
                None => RuleAnswer::default(),
            },
        };
        let sensors = answer.sensors.iter().map(|sensor| (&*sensor.tap, &*sensor.node));
        answer.problems = hunt.scope.unknown_names(&Vec::from_iter(sensors));
        Ok(answer)
    }
}

impl Gateway<'_> {
    async fn hunt<T: DeserializeOwned>(
        &self,
        with: &str,
        body: Vec<u8>,
        percent: &AtomicU8,
    ) -> Result<T, Failure> {
        let target = Target {
            path: vec![hunt::PATH_SEGMENT.into(), with.into()],
            body: Some(body.into()),
            ..Target::default()
        };
        let response = self.send_to(&target).await?.map_err(|refusal| {
            match (refusal.status, roles::advice(&refusal.body.message)) {
                (StatusCode::FORBIDDEN, Some(advice)) => refusal.into_error(&advice),
                (StatusCode::TOO_MANY_REQUESTS, _) => refusal.into_error("try again in a minute"),
                _ => explain(refusal),
            }
        })?;
        let mut lines = Lines::new(response);
        loop {
            match lines.next().await? {
                Some(Step::Progress(done)) => percent.store(done, Ordering::Relaxed),
                Some(Step::Answer(answer)) => return Ok(answer),
                Some(Step::Error(cause)) => {
                    return Err(Failure::new(visible(&trawl_text::clean(&cause, 512))));
                }
                None => {
                    return Err(Failure::new("the gateway has ended the hunt without an answer")
                        .hint("start it again"));
                }
            }
        }
    }
}
