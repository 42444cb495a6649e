//! The Initial packets of QUIC 1. Analyzers decrypt them, so they are protected as RFC 9001 says.

use aes_gcm::aes::Aes128;
use aes_gcm::aes::cipher::BlockCipherEncrypt;
use aes_gcm::{AeadInOut, Aes128Gcm, KeyInit};
use sha2::{Digest, Sha256};

use crate::conversation::Side;

pub(super) type ConnectionId = [u8; 8];

const INITIAL_BYTES: usize = 1200;
const TAG_BYTES: usize = 16;
const SALT: &[u8] = b"\x38\x76\x2c\xf7\xf5\x59\x34\xb3\x4d\x17\x9a\xe6\xa4\xc8\x0c\xad\xcc\xbb\x7f\x0a";
const CRYPTO_FRAME: u8 = 6;

/// The packet number 0 of one side. `ids` belong to client and server; the server adopts the id that the client gave it.
pub(super) fn initial(side: Side, ids: [ConnectionId; 2], hello: &[u8]) -> Vec<u8> {
    let (source, destination) = (&ids[side as usize], &ids[1 - side as usize]);
    // The type, the version, both ids and an empty token.
    let mut header = [&[0xc0, 0, 0, 0, 1, 8][..], destination, &[8], source, &[0]].concat();
    header.extend(varint(INITIAL_BYTES - header.len() - 2));
    let number_at = header.len();
    header.push(0);
    let mut frames = [&[CRYPTO_FRAME, 0], &varint(hello.len()), hello].concat();
    frames.resize(INITIAL_BYTES - header.len() - TAG_BYTES, 0);

    let secret = secret(side, ids[Side::Server as usize]);
    let cipher = Aes128Gcm::new(&expand::<16>(&secret, "quic key").into());
    let nonce = expand::<12>(&secret, "quic iv");
    let tag = cipher.encrypt_inout_detached(&nonce.into(), &header, frames.as_mut_slice().into());
    let mut packet = [header, frames, tag.expect("a datagram is short enough").to_vec()].concat();

    let sample: [u8; 16] = std::array::from_fn(|at| packet[number_at + 4 + at]);
    let mut mask = sample.into();
    Aes128::new(&expand::<16>(&secret, "quic hp").into()).encrypt_block(&mut mask);
    packet[0] ^= mask[0] & 0x0f;
    packet[number_at] ^= mask[1];
    packet
}

fn varint(value: usize) -> [u8; 2] {
    (0x4000 | value as u16).to_be_bytes()
}

fn secret(side: Side, first_destination: ConnectionId) -> [u8; 32] {
    expand(
        &hmac(SALT, &first_destination),
        ["client in", "server in"][side as usize],
    )
}

/// HKDF-Expand-Label, for at most 32 bytes.
fn expand<const N: usize>(secret: &[u8], label: &str) -> [u8; N] {
    let info = [
        &[0, N as u8, 6 + label.len() as u8][..],
        b"tls13 ",
        label.as_bytes(),
        &[0, 1],
    ];
    let block = hmac(secret, &info.concat());
    std::array::from_fn(|at| block[at])
}

fn hmac(key: &[u8], message: &[u8]) -> [u8; 32] {
    let hash = |pad: u8, message: &[u8]| {
        let key: [u8; 64] = std::array::from_fn(|at| key.get(at).unwrap_or(&0) ^ pad);
        Sha256::new().chain_update(key).chain_update(message).finalize()
    };
    hash(0x5c, &hash(0x36, message)).into()
}
