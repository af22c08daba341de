//! `quorate produce --atomic`: writes the whole input as one transaction.

use std::time::{Duration, Instant};

use quorate::{AbortCause, ErrorCode, ProduceError, Transaction, TransactionError};

use super::input::Input;
use super::records::Records;
use super::{ProduceArgs, ProducedView, interrupted_again, payload_bytes};
use crate::context::Context;
use crate::error::{Failure, note, warn};
use crate::interrupt::interrupted;
use crate::output::{Format, View, shell_quoted};

/// The time to wait for a signal at the end of the input. Ctrl-C also ends the command that writes to the pipe, and the
/// end of its incomplete output may be noticed first.
const SIGNAL_DELAY: Duration = Duration::from_millis(50);

pub(super) async fn run(context: &Context, args: &ProduceArgs, input: Input) -> Result<(), Failure> {
    let generated = || format!("{}{:016x}", quorate::TransactionalId::CLI_PREFIX, rand::random::<u64>());
    let id = args.transactional_id.as_ref().map_or_else(generated, |id| id.as_str().to_owned());
    let client = context.connect().await?;
    let topic = context.within("fetching the topic", client.topic(&args.topic.topic)).await?;
    crate::commands::consume::partitions(&topic, args.partition.as_slice())?;
    let options = context.within("fetching the topic", client.topic_options(&topic)).await?;
    let building = client
        .transactional(&id)
        .timeout(args.transaction_timeout)
        .compression(args.compression)
        .batch_bytes(usize::try_from(args.batch_size.as_u64()).unwrap_or(usize::MAX))
        .linger(args.linger)
        .delivery_timeout(context.timeout())
        .build();
    let mut producer = context.within("setting up the producer", building).await?;
    let mut records = Records::new(input, args, &options, quorate::record_bytes_max(&options));
    let began = Instant::now();
    let mut transaction = producer.begin();
    let fed = tokio::select! {
        biased;
        interrupted = interrupted() => interrupted.and(Err(Failure::message("interrupted"))),
        fed = feed(&mut records, &mut transaction, args, &id) => fed,
    };
    let bytes = match fed {
        Ok(bytes) => bytes,
        Err(failure) => {
            let is_confirmed = tokio::select! {
                _ = interrupted_again(true) => false,
                aborted = transaction.abort() => !matches!(aborted, Err(TransactionError::Aborted(_))),
            };
            if !is_confirmed {
                warn("the abort was not confirmed, so readers may wait until --transaction-timeout has passed");
            }
            return Err(uncommitted(failure));
        }
    };
    let written = tokio::select! {
        biased;
        committed = transaction.commit() => committed.map_err(|error| match error.has_no_side_effects() {
            true => uncommitted(failed(error, &id)),
            false => failed(error, &id),
        })?,
        _ = interrupted_again(false) => return Err(Failure::message(format!("interrupted during the commit{}", check(&id)))),
    };
    records.parser.remarks().iter().for_each(|remark| warn(remark));
    let record_count = written.iter().map(|written| written.record_count).sum();
    let view = ProducedView {
        records: record_count,
        bytes,
        seconds: began.elapsed().as_secs_f64(),
        last_offsets: written.iter().map(|written| (written.partition, written.last_offset)).collect(),
        records_in_order: record_count,
        records_unknown: 0,
        transactional_id: Some(id),
        version: None,
    };
    if context.format == Format::Table {
        note(&format!("committed {}", view.text()));
        return Ok(());
    }
    context.show(&view).map_err(|failure| match failure.is_closed_pipe() {
        true => failure,
        false => Failure::message(format!("{failure}; the transaction was committed")),
    })
}

/// Sends all records, and returns the size of their keys and values.
async fn feed(
    records: &mut Records,
    transaction: &mut Transaction<'_>,
    args: &ProduceArgs,
    id: &str,
) -> Result<u64, Failure> {
    let topic = &args.topic.topic;
    let mut bytes = 0;
    while let Some(parsed) = records.next().await? {
        bytes += payload_bytes(&parsed.record);
        let sent = match args.partition.or(parsed.partition) {
            Some(partition) => transaction.send_to(topic, partition, parsed.record).await,
            None => transaction.send(topic, parsed.record).await,
        };
        sent.map_err(|error| match error {
            // Other errors may belong to earlier lines.
            TransactionError::Aborted(AbortCause::Send(
                error @ (ProduceError::RecordTooLarge { .. } | ProduceError::UnknownPartition { .. }),
            )) => records.rejected(error),
            error => failed(error, id),
        })?;
    }
    tokio::time::sleep(SIGNAL_DELAY).await;
    Ok(bytes)
}

fn failed(error: TransactionError, id: &str) -> Failure {
    let advice = match &error {
        _ if !error.has_no_side_effects() => check(id),
        TransactionError::Aborted(_) if error.code() == Some(ErrorCode::ProducerFenced) => {
            "; if it timed out, raise --transaction-timeout".to_owned()
        }
        _ => String::new(),
    };
    Failure::Transaction { source: Box::new(error), advice }
}

fn uncommitted(failure: Failure) -> Failure {
    Failure::Uncommitted(Box::new(failure))
}

/// Returns the advice for a commit whose outcome is unknown.
fn check(id: &str) -> String {
    format!("; before you retry, check the outcome with `quorate transaction describe -- {}`", shell_quoted(id))
}
