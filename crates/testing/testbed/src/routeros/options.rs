//! What a stand-in is started with.

use std::net::{IpAddr, Ipv4Addr};

use clap::{Args, ValueEnum};

use super::Profile;

#[derive(Args, Clone, Debug)]
pub struct Options {
    /// The model
    #[arg(long, value_enum, default_value_t = Profile::Crs328)]
    pub profile: Profile,
    /// Another RouterOS version than that of the profile, such as 7.15rc2; menus and commands follow it
    #[arg(long, value_name = "VERSION", value_parser = version)]
    pub routeros: Option<String>,
    /// A trait that some real devices have; may be repeated
    #[arg(long = "quirk", value_enum, value_name = "QUIRK", value_delimiter = ',')]
    pub quirks: Vec<Quirk>,
    /// Address to listen on, and that of the certificate
    #[arg(long, default_value = "127.0.0.1")]
    pub address: IpAddr,
    /// Port of REST; 0 takes a free one
    #[arg(long, default_value_t = 8443)]
    pub rest_port: u16,
    /// Port of SSH; 0 takes a free one
    #[arg(long, default_value_t = 2222)]
    pub ssh_port: u16,
    /// Makes a Linux interface a port: replaces its clsact qdisc to mirror real packets, and reports its counters. Needs root; may be repeated
    #[arg(long = "link", value_name = "PORT=INTERFACE", value_parser = link)]
    pub links: Vec<(String, String)>,
}

impl Options {
    /// On free ports of loopback.
    pub fn new(profile: Profile, quirks: &[Quirk]) -> Self {
        Self {
            profile,
            routeros: None,
            quirks: quirks.into(),
            address: Ipv4Addr::LOCALHOST.into(),
            rest_port: 0,
            ssh_port: 0,
            links: Vec::new(),
        }
    }
}

fn version(text: &str) -> Result<String, &'static str> {
    let is_version = matches!(text.as_bytes(), [b'6' | b'7', b'.', b'0'..=b'9', ..]);
    is_version
        .then(|| text.into())
        .ok_or("must be a version 6 or 7, such as 7.15 or 7.15rc2")
}

fn link(text: &str) -> Result<(String, String), &'static str> {
    let (port, interface) = text
        .split_once('=')
        .ok_or("must be PORT=INTERFACE, such as ether1=veth0")?;
    Ok((port.into(), interface.into()))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Quirk {
    /// Closes every connection, as with all sessions in use
    Offline,
    /// www-ssl has no certificate, so the TLS handshake fails
    NoCertificate,
    /// The certificate has no subject-alt-name
    NoSan,
    /// The certificate has expired
    Expired,
    /// The certificate is its own authority
    SelfSigned,
    /// Only TLS 1.2
    Tls12,
    /// A 401 has no body
    EmptyUnauthorized,
    /// The group of the user lacks the policies rest-api and ssh
    NoLoginPolicy,
    /// The group of the user lacks the policy write
    ReadOnly,
    /// SSH offers neither AES-GCM nor a SHA-2 MAC, like older versions without strong-crypto=yes
    WeakCrypto,
    /// The host key is Ed25519, not RSA
    Ed25519HostKey,
    /// The key of the user is RSA, not Ed25519
    RsaUserKey,
    /// The user has no key, so SSH takes the password
    NoUserKey,
    /// Every write is applied, and answered with an error
    AppliedDespiteError,
    /// Every write is answered with "Session closed", as after 60 s
    SessionClosed,
    /// Every write is accepted, and has no effect
    IgnoreWrites,
    /// Rows get other ids after every write, as after a reboot
    VolatileIds,
    /// PATCH finds rows by id only
    NoPatchByName,
    /// .proplist leaves out .id unless it is listed
    NoIdInProplist,
    /// False and unset values are left out
    OmitDefaults,
    /// The switch lists properties of other chip families, and ignores them
    ForeignProperties,
    /// Ports have a comment with separators and a byte that is not UTF-8
    OddComments,
    /// ether3 is called `ether3[Mirror] $x;`, and ether4 `1234`
    OddNames,
    /// Counters are several numbers, joined by commas
    JoinedCounters,
    /// The port table has a row switch1-cpu
    CpuPort,
    /// The boot loader is older than RouterOS
    OldFirmware,
    /// There is an interface bond1, which is no switch port
    Bond,
    /// The target is a deleted interface, and reads as "*1"
    DeletedTarget,
    /// ether3 is mirrored to ether4 already
    ForeignMirror,
    /// RSPAN is on
    Rspan,
    /// An ACL rule mirrors
    MirrorRule,
    /// The last ether port is a bridge member like the others
    TargetInBridge,
}
