//! The client's settings, from the properties file of kcat, librdkafka or a Java client.

mod client_config;
mod error;
mod jaas;
mod properties;
mod sasl;
#[cfg(test)]
mod tests;
mod tls;

pub use client_config::ClientConfig;
pub use error::ConfigError;
