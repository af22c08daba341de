//! The background tasks of the cluster layer, and where each one runs. The layers above start the listeners, and the
//! tasks of the audit log, the archive and transactions.
//!
//! | task | runs on | may change |
//! |---|---|---|
//! | `begin_metadata_group` | the first seed, once | initializes the metadata group |
//! | `keep_registered`, `register_key` | every node | its own row and key in the metadata |
//! | `keep_directory` | every node | its copy of the peer addresses and keys |
//! | `search_peers` | every node | nothing; it announces this node to nodes that may have moved |
//! | `migrate_connections` | every node | switches its peer connections to TLS during the migration |
//! | `require_authentication` | **metadata leader** | once, if formed with a secret: level, required authentication |
//! | `watch_liveness`, `compare_clocks` | every node | only local health state |
//! | `poll_peers` | every node | local health state; stops the node if it was removed or displaced |
//! | `assess_fitness` | every node | its fitness; gives up its clients and leaderships while its storage does not work |
//! | `keep_membership`, `report_set_aside` | every node | the file from which it can rejoin; a condition |
//! | `watch_data_dir` | every node | stops the node if another directory has taken the place of one of its own |
//! | `reconcile` | every node | creates, recovers and deletes its own replicas; initializes new Raft groups |
//! | `delete_old_records` | every node | seals old segments; as leader: log start (*trim*), producers (*expiry*) |
//! | `compact_partitions` | partition leaders | the records of compacted topics (*passes*) |
//! | `keep_key_indexes` | every node | the key indexes of its own replicas |
//! | `watch_space`, `restart_replicas` | every node | restarts its own replicas |
//! | `repair_damage` | every node | repairs the files of its own replicas |
//! | `forget_tombstones` | every node | the tombstones of its own deleted replicas |
//! | `remove_orphan_learners` | partition leaders | learners that belong to no reassignment |
//! | `write_committed_marks` | every node | its marks and trimmed segments; stops a build too old for the metadata |
//! | `elect_leaders` | every node | the leaders of its partitions |
//! | `balance_leadership` | every node | the leaders of its partitions, and of the metadata if drained, leaving or unfit |
//! | `plan_moves`, `drive_moves` | **metadata leader** | reassignments, rebuilds, removals, metadata level, internal topics |
//! | `keep_certificate`, `keep_client_authorities` | every node | its server certificate, and the trusted client CAs |
//! | `report_layout` | **metadata leader** | conditions |
//! | `keep_authority` | **metadata leader** | the cluster's certificate authority, once |
//! | `require_mutual_tls` | **metadata leader** | requires mutual TLS between nodes |
//! | `keep_metadata_voters` | **metadata leader** | the membership of the metadata group |

use std::sync::Arc;

use tokio::task::JoinSet;

use crate::{
    Cluster, JoinedNode,
    bootstrap::{forming, initial_auth},
    certificate_renewal,
    data_dir::Pins,
    healing::monitor::assess_fitness,
    leadership::{balance, elections},
    monitor::{clock_check, layout, pings, polling},
    peer_keys::tls_migration,
    peer_search,
    peers::Expulsion,
    planner::{mover, mutual_tls, plan, voters},
    registration,
    rejoin::{membership, set_aside},
    replicas::{compaction, key_indexes, maintenance, orphan_learners, reconciler, restarts, tombstones},
};

/// Starts all background tasks of the cluster layer. They stop when `tasks` is shut down.
pub fn start_all(tasks: &mut JoinSet<()>, cluster: &Arc<Cluster>, joined: &Arc<JoinedNode>, pins: &Arc<Pins>) {
    tasks.spawn(watch_data_dir(joined.clone(), pins.clone()));
    tasks.spawn(forming::begin_metadata_group(cluster.clone(), joined.rpc.clone()));
    tasks.spawn(initial_auth::require_authentication(joined.clone()));
    tasks.spawn(registration::keep_registered(joined.clone()));
    tasks.spawn(registration::register_key(joined.clone()));
    tasks.spawn(tls_migration::migrate_connections(joined.clone()));
    tasks.spawn(registration::keep_directory(joined.clone()));
    tasks.spawn(peer_search::search_peers(joined.clone()));
    tasks.spawn(pings::watch_liveness(joined.clone()));
    tasks.spawn(polling::poll_peers(joined.clone()));
    tasks.spawn(clock_check::compare_clocks(joined.clone()));
    tasks.spawn(assess_fitness(cluster.clone(), joined.clone()));
    tasks.spawn(membership::keep_membership(joined.clone(), pins.root().clone()));
    tasks.spawn(set_aside::report_set_aside(joined.clone()));
    tasks.spawn(reconciler::reconcile(joined.clone()));
    tasks.spawn(maintenance::delete_old_records(joined.clone()));
    tasks.spawn(compaction::compact_partitions(joined.clone()));
    tasks.spawn(key_indexes::keep_key_indexes(joined.clone()));
    tasks.spawn(maintenance::watch_space(joined.clone()));
    tasks.spawn(restarts::restart_replicas(cluster.clone(), joined.clone()));
    tasks.spawn(maintenance::repair_damage(joined.clone()));
    tasks.spawn(tombstones::forget_tombstones(joined.clone()));
    tasks.spawn(orphan_learners::remove_orphan_learners(joined.clone()));
    tasks.spawn(maintenance::write_committed_marks(joined.clone()));
    tasks.spawn(elections::elect_leaders(joined.clone()));
    tasks.spawn(balance::balance_leadership(joined.clone()));
    tasks.spawn(plan::plan_moves(cluster.clone(), joined.clone()));
    tasks.spawn(layout::report_layout(joined.clone()));
    tasks.spawn(mover::drive_moves(joined.clone()));
    tasks.spawn(voters::keep_metadata_voters(joined.clone()));
    tasks.spawn(mutual_tls::require_mutual_tls(joined.clone()));
    tasks.spawn(certificate_renewal::keep_certificate(joined.clone()));
    tasks.spawn(certificate_renewal::keep_client_authorities(joined.clone()));
    tasks.spawn(certificate_renewal::keep_authority(joined.clone()));
}

async fn watch_data_dir(joined: Arc<JoinedNode>, pins: Arc<Pins>) {
    let error = pins.until_replaced().await;
    joined.directory.expel(Expulsion::NotUnderstood(error.to_string()));
}
