//! The kinds of clients in a run.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

/// Kafka clients have process numbers from here on.
pub const KAFKA_FROM: u32 = 10_000_000;

/// The error for Kafka clients in a build that has none.
pub const WITHOUT_LIBRDKAFKA: &str = "this build has no Kafka clients, because the librdkafka feature is disabled; use \
     `cargo run -p quorate-chaos-tests -F librdkafka`";

/// A kind of client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClientKind {
    /// [`definition`](Self::definition) describes this and the other kind.
    Quorate,
    /// See [`definition`](Self::definition).
    Kafka,
}

impl ClientKind {
    /// All kinds.
    pub const ALL: [Self; 2] = [Self::Quorate, Self::Kafka];

    /// Returns true if this build has clients of this kind.
    #[must_use]
    pub fn is_built(self) -> bool {
        self != Self::Kafka || cfg!(feature = "librdkafka")
    }

    /// The kind of a process.
    #[must_use]
    pub fn of(process: u32) -> Self {
        if process < KAFKA_FROM { Self::Quorate } else { Self::Kafka }
    }

    /// The kind's name on the command line and in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Quorate => "quorate",
            Self::Kafka => "kafka",
        }
    }

    /// The kind with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Returns a description for `quorate-chaos list`.
    #[must_use]
    pub fn definition(self) -> &'static str {
        match self {
            Self::Quorate => "clients that use Quorate's own client library, the Rust SDK",
            Self::Kafka => {
                "Kafka clients: unmodified librdkafka in real runs, and a small built-in client in simulated runs"
            }
        }
    }
}

impl Display for ClientKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}
