//! Compares every message in every version with the `kafka-protocol` crate.

use std::fmt::Debug;

use bytes::BytesMut;
use kafka_protocol::messages as theirs;
use kafka_protocol::protocol::{Decodable, Encodable};
use proptest::prelude::*;

use super::tree::{Tree, tree};
use super::{decode, encode, with_any};
use crate::{ApiKey, Message, messages as ours};

const CASES: u32 = 32;
const CHOICES_MAX: usize = 150;

/// Fields of versions that are not supported here, and what that crate keeps of unknown fields.
const THEIRS_ONLY: [&str; 8] = [
    "unknown_tagged_fields",
    "enable_2_pc",
    "keep_prepared_txn",
    "ongoing_txn_producer_id",
    "ongoing_txn_producer_epoch",
    "transactional_id_pattern",
    "transactions",
    "results_by_transaction",
];

/// Returns true if only unsupported versions of this API have the field. Other APIs must have it.
fn is_newer(api: ApiKey, field: &str) -> bool {
    matches!(
        (api, field),
        (ApiKey::ApiVersions, "cluster_id" | "node_id")
            | (ApiKey::DeleteGroups, "error_message")
            | (ApiKey::DescribeLogDirs, "is_cordoned")
            | (ApiKey::TxnOffsetCommit, "topic_id")
    )
}

/// Both crates make the same bytes of a message, and the same fields of the bytes.
fn check<Ours: Message + Debug, Theirs: Encodable + Decodable + Debug>() {
    with_any(CASES, CHOICES_MAX, |version, message: Ours| {
        let bytes = encode(version, &message);
        let decoded: Ours = decode(version, bytes.clone(), usize::MAX).unwrap();
        prop_assert_eq!(encode(version, &decoded), bytes.clone());
        let mut rest = bytes.clone();
        let theirs = Theirs::decode(&mut rest, version).unwrap();
        prop_assert!(rest.is_empty(), "they leave {:?}", rest);
        compare(Ours::API, "", &tree(&decoded), &tree(&theirs))?;
        let mut again = BytesMut::new();
        theirs.encode(&mut again, version).unwrap();
        prop_assert_eq!(again, bytes);
        Ok(())
    });
}

fn compare(api: ApiKey, field: &str, ours: &Tree, theirs: &Tree) -> Result<(), TestCaseError> {
    match (ours, theirs) {
        (Tree::Struct(ours), Tree::Struct(theirs)) => {
            for (name, theirs) in theirs {
                // Version 4 of AddPartitionsToTxn adds a top-level error code.
                if name == "error_code" && ours.contains_key("results_by_topic_v3_and_below") {
                    continue;
                }
                // The name in versions before the consumer protocol, which TxnOffsetCommit has kept here.
                let former = || ours.get(name.strip_suffix("_or_member_epoch")?);
                match ours.get(name).or_else(former) {
                    Some(ours) => compare(api, name, ours, theirs)?,
                    None => {
                        prop_assert!(THEIRS_ONLY.contains(&name.as_str()) || is_newer(api, name), "{} is missing", name)
                    }
                }
            }
        }
        (Tree::List(ours), Tree::List(theirs)) => {
            prop_assert_eq!(ours.len(), theirs.len());
            ours.iter().zip(theirs).try_for_each(|(ours, theirs)| compare(api, field, ours, theirs))?;
        }
        // In versions that lack a field its default counts, which they have empty rather than null.
        (Tree::Leaf(ours), theirs) if ours == "None" && theirs.is_empty() => {}
        _ => prop_assert_eq!(ours, theirs, "{}", field),
    }
    Ok(())
}

macro_rules! tests {
    ($($test:ident $request:ident $response:ident;)*) => {
        $(#[test]
        fn $test() {
            check::<ours::$request, theirs::$request>();
            check::<ours::$response, theirs::$response>();
        })*

        #[test]
        fn all_apis_are_compared() {
            let compared = [$(<ours::$request as Message>::API),*];
            assert_eq!(compared, ApiKey::ALL);
        }
    };
}

each_api!(tests);
