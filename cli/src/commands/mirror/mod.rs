//! `quorate mirror …`

mod promote;
mod run;
mod status;

use std::{path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use quorate::{Address, NamePattern, PatternError, TopicPattern};
use quorate_kafka_client::{ClientConfig, KafkaClient};
use quorate_mirror::{Mirror, MirrorError, Selection};

use crate::context::Context;
use crate::error::{Failure, warn};

/// The default of `--timeout`. An append of several MiB may cross a slow link.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Subcommand)]
pub(crate) enum MirrorCommand {
    /// Copy topics and consumer groups with their offsets, and keep following them
    Run(run::RunArgs),
    /// Show how far each mirror is behind its source
    Status(status::StatusArgs),
    /// Make mirrors writable, after checking that nothing is missing
    Promote(promote::PromoteArgs),
}

pub(crate) async fn run(context: &Context, command: MirrorCommand) -> Result<(), Failure> {
    match command {
        MirrorCommand::Run(args) => run::run(context, args).await,
        MirrorCommand::Status(args) => status::run(context, args).await,
        MirrorCommand::Promote(args) => promote::run(context, args).await,
    }
}

/// The source, and what to take from it.
#[derive(Debug, Args)]
struct SourceArgs {
    /// Topics, or prefixes such as 'price*'; '*' is all topics that do not begin with __, and all current and former
    /// mirrors of the source
    #[arg(value_name = "TOPIC", required = true, value_parser = topic_pattern)]
    topics: Vec<TopicPattern>,
    /// Brokers of the source: Apache Kafka, or another Quorate cluster [default: bootstrap.servers in --source-config]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    from: Vec<Address>,
    /// A properties file of kcat or of a Java client, with the TLS and SASL settings of the source
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
    /// Only this consumer group, or those with a prefix such as 'bill*'; may be repeated [default: all groups]
    #[arg(long, value_name = "GROUP", value_parser = NamePattern::parse_group)]
    groups: Vec<NamePattern>,
    /// Leave out this consumer group, or those with a prefix; '*' is all groups; may be repeated
    #[arg(long, value_name = "GROUP", value_parser = NamePattern::parse_group)]
    exclude_groups: Vec<NamePattern>,
}

fn topic_pattern(text: &str) -> Result<TopicPattern, PatternError> {
    TopicPattern::parse(if text == "*" { "*/*" } else { text })
}

impl SourceArgs {
    fn selection(&self) -> Selection {
        Selection::new(self.topics.clone(), self.groups.clone()).without_groups(self.exclude_groups.clone())
    }

    async fn connect(&self, context: &Context) -> Result<Mirror, Failure> {
        let (config, warnings) = match &self.source_config {
            Some(path) => ClientConfig::read(path).map_err(|error| Failure::message(error.to_string()))?,
            None => Default::default(),
        };
        warnings.iter().for_each(|warning| warn(warning));
        let brokers = if self.from.is_empty() { config.bootstrap_servers().to_vec() } else { self.from.clone() };
        if brokers.is_empty() {
            return Err(Failure::Usage("the source is missing; give its brokers with --from HOST:PORT".to_owned()));
        }
        let target = context.with_timeout_default(REQUEST_TIMEOUT).connect().await?;
        Ok(Mirror::new(KafkaClient::new(brokers, config), target, self.selection()))
    }
}

impl From<MirrorError> for Failure {
    fn from(error: MirrorError) -> Self {
        match error {
            MirrorError::Target(error) => Self::Client(error),
            other => Self::message(other.to_string()),
        }
    }
}

/// Formats a delay in whole seconds.
fn delay_text(delay_ms: Option<u64>) -> String {
    let whole = |ms| humantime::format_duration(Duration::from_secs(ms / 1_000)).to_string();
    delay_ms.map_or_else(|| "unknown".to_owned(), whole)
}

fn names(items: &[impl ToString]) -> Vec<String> {
    items.iter().map(ToString::to_string).collect()
}
