//! Tells a user who is logged in over SSH how to reach the pages.

/// A login from another machine.
pub struct RemoteLogin {
    /// As the argument of `ssh`, with the port if that is not the usual one.
    destination: String,
}

impl RemoteLogin {
    /// `variable` reads the environment.
    pub fn detect(variable: impl Fn(&str) -> Option<String>) -> Option<Self> {
        let server = match variable("SSH_CONNECTION") {
            Some(connection) => match Vec::from_iter(connection.split(' '))[..] {
                [_, _, address, port] => (address.to_owned(), port.to_owned()),
                _ => return None,
            },
            // sudo removes that variable, and keeps DISPLAY.
            None if variable("SUDO_USER").is_some() && variable("DISPLAY").is_none() => (
                rustix::system::uname().nodename().to_string_lossy().into(),
                "22".into(),
            ),
            None => return None,
        };
        let user = variable("SUDO_USER").or_else(|| variable("USER"));
        let user = user.map(|user| format!("{user}@")).unwrap_or_default();
        let destination = match (server.0, server.1.as_str()) {
            (host, "22") => format!("{user}{host}"),
            (host, port) => format!("-p {port} {user}{host}"),
        };
        Some(Self { destination })
    }

    pub fn advice(&self, port: u16) -> String {
        format!(
            "Over SSH, first run this on your own computer, and then open the link there:\n  ssh -N -L {port}:127.0.0.1:{port} {}",
            self.destination
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_names_the_login_also_under_sudo() {
        let advice = |environment: &[(&str, &str)]| {
            let variable = |name: &str| Some(environment.iter().find(|pair| pair.0 == name)?.1.to_owned());
            RemoteLogin::detect(variable).map(|login| login.advice(8750))
        };
        let direct = advice(&[
            ("SSH_CONNECTION", "192.0.2.1 5000 192.0.2.5 2222"),
            ("USER", "ann"),
        ]);
        assert!(
            direct
                .unwrap()
                .ends_with("ssh -N -L 8750:127.0.0.1:8750 -p 2222 ann@192.0.2.5")
        );
        assert!(
            advice(&[("SUDO_USER", "ann"), ("USER", "root")])
                .unwrap()
                .contains(":8750 ann@")
        );
        assert_eq!(advice(&[("SUDO_USER", "ann"), ("DISPLAY", ":0")]), None);
        assert_eq!(advice(&[("USER", "ann")]), None);
    }
}
