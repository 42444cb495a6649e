//! The filters that are measured: one for each kind of code that libpcap generates.

/// A plain text, as an analyst writes it.
pub struct Text {
    /// The text itself, unless that is too long for a table.
    pub name: &'static str,
    pub text: String,
}

pub const SHORT: [&str; 19] = [
    "host 10.0.0.50 and host 192.168.1.100",
    "host 10.0.0.50 and port 443",
    "tcp port 443",
    "ether host 02:00:00:00:00:07 and tcp",
    "tcp[13] & 2 != 0 and len - 14 > 20",
    "ip[2:2] - ((ip[0] & 0xf) << 2) > 100",
    "ip",
    "greater 200",
    "ether multicast",
    "host 2001:db8::1 and tcp port 443",
    "ip6[4:2] - ((ip6[52] & 0xf0) >> 2) > 0",
    "portrange 1000-2000",
    "not net 10.0.0.0/8 and not port 22",
    "vlan 100 and tcp port 443",
    "geneve and tcp port 443",
    "ip[0] >> 4 = 4",
    "tcp[0:2] > tcp[2:2]",
    "ip[2:2] * ip[8] / ip[9] > 100",
    "(ip[12:4] ^ ip[16:4]) % 7 = 3",
];

pub fn all() -> Vec<Text> {
    let list = |count: u32, item: fn(u32) -> String| (0..count).map(item).collect::<Vec<_>>().join(" or ");
    let payload = "tcp[((tcp[12:1] & 0xf0) >> 2):4]";
    let methods = ["0x47455420", "0x504f5354", "0x50555420", "0x48454144"];
    let long = [
        (
            "HTTP with payload",
            "tcp port 80 and (((ip[2:2] - ((ip[0]&0xf)<<2)) - ((tcp[12]&0xf0)>>2)) != 0)".into(),
        ),
        ("HTTP GET", format!("{payload} = 0x47455420")),
        (
            "4 HTTP methods",
            methods.map(|method| format!("{payload} = {method}")).join(" or "),
        ),
        (
            "TLS client hello",
            "tcp[(tcp[12] & 0xf0) >> 2] = 0x16 and tcp[((tcp[12] & 0xf0) >> 2) + 5] = 1".into(),
        ),
        (
            "12 operations with constants",
            "((((((ip[16:4] * 31 + 7) ^ 85) / 3) | 16) % 1021 * 5 >> 1) ^ 9) / 7 - 1 & 15 = 3".into(),
        ),
        (
            "8 fields in one calculation",
            "(ip[12] * ip[13] + ip[14] * ip[15]) ^ ((ip[16] | ip[17]) * (ip[18] & ip[19])) > 99".into(),
        ),
        ("40 hosts", list(40, |n| format!("host 10.0.{n}.{}", 50 + n))),
        (
            "40 networks",
            list(40, |n| format!("net 10.{}.0.0/{}", n + 1, 16 + n % 9)),
        ),
        ("20 IPv6 hosts", list(20, |n| format!("host 2001:db8::{}", n + 3))),
        ("40 ports", list(40, |n| format!("port {}", 53 + 100 * n))),
        (
            "20 port ranges",
            list(20, |n| format!("portrange {}-{}", 1000 * n + 100, 1000 * n + 200)),
        ),
    ];
    let short = SHORT.map(|text| (text, text.into()));
    let all = short.into_iter().chain(long);
    all.map(|(name, text)| Text { name, text }).collect()
}
