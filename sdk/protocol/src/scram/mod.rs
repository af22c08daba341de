//! SCRAM authentication (RFC 5802, RFC 7677). The client proves that it has the secret, and the node proves that it has
//! the secret's verifier. Neither the secret nor an equivalent is sent.
//!
//! ```text
//! client → node   n,,n=anna/ci,r=NONCE                          ScramClient::first        ClientFirst::read
//! node → client   r=NONCE NONCE,s=SALT,i=ITERATIONS             ClientFirst::challenge
//! client → node   c=BINDING,r=NONCE NONCE,p=PROOF               ScramClient::prove
//! node → client   v=SIGNATURE                                   Challenge::check          ServerProof::check
//! ```
//! A login over TLS is bound to that connection (`tls-exporter`, RFC 9266), so a man in the middle cannot relay it.
//!
//! Secrets are printable ASCII, which `SASLprep` leaves unchanged. I/O, user lookup and authorization are left to the
//! caller.

mod client;
mod error;
mod message;
mod primitives;
mod secret;
mod server;
mod verifier;

pub use client::{ScramClient, ServerProof};
pub use error::ScramError;
pub use secret::{Secret, SecretError};
pub use server::{Challenge, ClientFirst};
pub use verifier::{decoy, is_secret_of, verifier, verifier_of_salted};

/// The maximum number of bytes of a message of a login.
pub const SCRAM_MESSAGE_BYTES_MAX: usize = 4 << 10;
/// The minimum iteration count of RFC 7677. It is sufficient for generated secrets, which cannot be guessed.
pub const ITERATIONS_GENERATED: u32 = 4_096;
/// The iterations for secrets that people chose.
pub const ITERATIONS_CHOSEN: u32 = 16_384;
/// A higher count would let an unauthenticated server keep a client busy for seconds.
const ITERATIONS_MAX: u32 = 1_000_000;

#[cfg(test)]
mod tests;
