//! [`Driver`] in terms of commands.

use std::collections::BTreeMap;
use std::time::Duration;

use trawl_api::{ManagedMirror, PortMirrorSpec, Reason, clean};
use trawl_lifecycle::mirror::counters::PortCounters;
use trawl_lifecycle::mirror::plan::{self, Write};
use trawl_lifecycle::mirror::{Identity, Problem, Switch};
use trawl_text::{REDACTED, sanitize};

use crate::chips::Family;
use crate::command::{Carrier, Command, CommandError, Menu, Row, Value};
use crate::credential::Access;
use crate::rejection::Rejection;
use crate::rest::Rest;
use crate::ssh::Ssh;
use crate::tables::{self, EGRESS, INGRESS, Tables};
use crate::{Credential, Driver};

/// Longest error text of a device in a message.
const MAX_QUOTE_BYTES: usize = 160;

pub struct RouterOs {
    carrier: Box<dyn Carrier>,
    timeout: Duration,
    may_write: Box<dyn Fn() -> bool + Send + Sync>,
    /// Removed from error texts of the device.
    password: Option<String>,
}

#[async_trait::async_trait]
impl Driver for RouterOs {
    async fn identify(&mut self) -> Result<Identity, Problem> {
        let resource = self
            .read(Command::Get(Menu::Resource, &["board-name", "version"]))
            .await?
            .pop()
            .unwrap_or_default();
        let board = Command::Get(Menu::Routerboard, &["serial-number", "current-firmware"]);
        let board = self.read_optional(board).await?.pop().unwrap_or_default();
        Ok(Identity {
            model: resource.required("board-name")?.into(),
            version: resource.required("version")?.into(),
            firmware: board.text("current-firmware").map(str::to_owned),
            serial_number: board.text("serial-number").map(str::to_owned),
        })
    }

    async fn observe(&mut self, identity: &Identity) -> Result<Switch, Problem> {
        let switches = self
            .read_optional(Command::Print(Menu::Switch, &tables::switch_properties()))
            .await?;
        tables::supported_chip(identity, &switches)?;
        let tables = Tables {
            switches,
            ports: self
                .read(Command::Print(Menu::SwitchPort, &tables::port_properties()))
                .await?,
            rules: self.read_table(Menu::SwitchRule, tables::RULE_PROPERTIES).await?,
            bridge_ports: self
                .read_table(Menu::BridgePort, tables::BRIDGE_PROPERTIES)
                .await?,
        };
        tables.switch(identity)
    }

    async fn configure(&mut self, observed: &Switch, spec: &PortMirrorSpec) -> Result<(), Problem> {
        observed.check_ports(spec)?;
        self.write_all(observed, plan::configure(observed, spec)).await
    }

    async fn revert(&mut self, observed: &Switch, managed: &ManagedMirror) -> Result<(), Problem> {
        self.write_all(observed, plan::revert(observed, managed)).await
    }

    async fn counters(&mut self) -> Result<BTreeMap<String, PortCounters>, Problem> {
        Ok(tables::counters(
            &self
                .read(Command::Print(Menu::Ethernet, &tables::counter_properties()))
                .await?,
        ))
    }
}

impl RouterOs {
    pub fn new(
        credential: Credential,
        timeout: Duration,
        may_write: Box<dyn Fn() -> bool + Send + Sync>,
    ) -> Self {
        let password = credential.password().map(str::to_owned);
        let Credential {
            address,
            username,
            access,
        } = credential;
        let carrier: Box<dyn Carrier> = match access {
            Access::Rest { password, trust } => Box::new(Rest::new(address, username, password, trust)),
            Access::Ssh { host_key, login } => Box::new(Ssh::new(address, username, host_key, login)),
        };
        Self {
            carrier,
            timeout,
            may_write,
            password,
        }
    }

    async fn write_all(&mut self, switch: &Switch, writes: Vec<Write>) -> Result<(), Problem> {
        for write in writes {
            self.write(switch, &write)
                .await
                .map_err(|error| self.problem(&write.to_string(), error))?;
        }
        Ok(())
    }

    async fn write(&mut self, switch: &Switch, write: &Write) -> Result<(), CommandError> {
        let unsupported = || {
            Problem::new(
                Reason::DeviceUnsupported,
                format!("{} cannot {write}", switch.chip),
            )
        };
        let family = Family::of(&switch.chip).ok_or_else(unsupported)?;
        let (menu, name, values) = match write {
            Write::Directions {
                port,
                ingress,
                egress,
            } => (
                Menu::SwitchPort,
                port,
                vec![(INGRESS, Value::Flag(*ingress)), (EGRESS, Value::Flag(*egress))],
            ),
            Write::Target(target) => (
                Menu::Switch,
                &switch.name,
                vec![(family.target, Value::Port(target.as_deref()))],
            ),
            Write::IngressTarget { port, target } => {
                let property = family.ingress_target.ok_or_else(unsupported)?;
                (
                    Menu::SwitchPort,
                    port,
                    vec![(property, Value::Port(target.as_deref()))],
                )
            }
        };
        let rows = self.send(Command::Print(menu, &[".id", "name"])).await?;
        let row = rows.iter().find(|row| row.text("name") == Some(name));
        let id = row
            .ok_or_else(|| CommandError::Rejected("no such item".into()))?
            .id()?;
        if !(self.may_write)() {
            return Err(Problem::new(Reason::DependencyUnavailable, "this process is not the leader").into());
        }
        self.send(Command::Set(menu, &id, &values)).await.map(drop)
    }

    async fn read(&mut self, command: Command<'_>) -> Result<Vec<Row>, Problem> {
        self.send(command)
            .await
            .map_err(|error| self.problem("be read", error))
    }

    /// No rows if the device lacks the menu or a property, in the words of any model and version.
    async fn read_optional(&mut self, command: Command<'_>) -> Result<Vec<Row>, Problem> {
        match self.send(command).await {
            Err(error) if error.is_unknown_name() => Ok(Vec::new()),
            result => result.map_err(|error| self.problem("be read", error)),
        }
    }

    /// No rows if the device says that it lacks the menu. Any other error could hide rows that are there.
    async fn read_table(&mut self, menu: Menu, properties: &[&'static str]) -> Result<Vec<Row>, Problem> {
        match self.send(Command::Print(menu, properties)).await {
            Err(error) if error.is_unknown_menu() => Ok(Vec::new()),
            result => result.map_err(|error| self.problem("be read", error)),
        }
    }

    async fn send(&mut self, command: Command<'_>) -> Result<Vec<Row>, CommandError> {
        tokio::time::timeout(self.timeout, self.carrier.send(command)).await.map_err(|_| {
            let message = format!("timed out after {:?}; check the address in the Secret, the device, and firewalls or NetworkPolicies on the way", self.timeout);
            Problem::new(Reason::DeviceUnreachable, message)
        })?
    }

    fn problem(&self, action: &str, error: CommandError) -> Problem {
        let text = match error {
            CommandError::Failed(problem) => return problem,
            CommandError::Rejected(text) => text,
        };
        let rejection = Rejection::of(&text);
        if rejection == Rejection::TimedOut {
            let message = format!(
                "the device timed out when asked to {action} ({text}), with an unknown result; check its load"
            );
            return Problem::new(Reason::DeviceUnreachable, message);
        }
        let advice = match rejection {
            Rejection::PermissionDenied => "give the group of the user the policies read and write",
            _ => "see /log on the device",
        };
        let text = self
            .password
            .iter()
            .fold(text, |text, password| text.replace(password, REDACTED));
        let quote = sanitize(&clean(&text, MAX_QUOTE_BYTES));
        Problem::new(
            Reason::DeviceRefused,
            format!("the device refused to {action} ({quote}); {advice}"),
        )
    }
}
