//! All background loops of a member of a cluster, and where each may act. The layers above start the listeners and the audit writer.
//!
//! | loop | acts on | may change |
//! |---|---|---|
//! | `begin_metadata_group` | the first seed, once | begins the metadata group |
//! | `register`, `register_key`, `keep_directory` | every node | its own row and key in the metadata; where its peers are |
//! | `move_links` | every node | its own connections to the others: to TLS, while the cluster moves |
//! | `close_new_cluster` | **the metadata leader only** | raises the level and takes the rights of strangers in a cluster that formed with a secret, once |
//! | `watch_nodes`, `ask_peers`, `compare_clocks` | every node | only what this node knows; `ask_peers` stops one that was removed |
//! | `reconcile` | every node | creates, recovers and deletes its own replicas, as the metadata say; begins new Raft groups |
//! | `delete_old_records` | every node | finishes old segments; as leader: log start (*trim* entry), producers (*expiry* entry) |
//! | `watch_space`, `restart_after_shortages`, `repair_damage` | every node | its own replicas: restarts them, mends their files |
//! | `forget_tombstones` | every node | tombstones of its own deleted replicas |
//! | `remove_orphan_learners` | leaders of partitions | learners that belong to no move |
//! | `write_committed_marks` | every node | its own marks and trimmed segments; stops a build that is too old for the metadata |
//! | `elect_leaders`, `balance_leadership` | every node | who leads its partitions; the metadata leader, if drained or leaving |
//! | `plan_moves`, `drive_moves` | **the metadata leader only** | moves, leaving nodes, metadata level, the cluster's own topics |
//! | `keep_certificate`, `keep_client_authorities` | every node | the certificate that it shows to clients, and whose it takes |
//! | `keep_authority` | **the metadata leader only** | the cluster's certificate authority, once |
//! | `seal_peers` | **the metadata leader only** | that the nodes speak only with those whose keys are known |
//! | `keep_metadata_voters` | **the metadata leader only** | members of the metadata group |

use std::sync::Arc;

use tokio::task::JoinSet;

use crate::{
    Cluster, Member,
    bootstrap::{forming, initial_auth},
    certificate_renewal,
    leadership::{balance, elections},
    monitor::{clock_check, pings, polling},
    peer_keys::tls_migration,
    planner::{mover, mutual_tls, plan, voters},
    registration,
    replicas::{maintenance, orphan_learners, reconciler, restarts, tombstones},
};

/// Starts all loops of the table above. They end when `tasks` is shut down.
pub fn start_all(tasks: &mut JoinSet<()>, cluster: &Arc<Cluster>, member: &Arc<Member>) {
    tasks.spawn(forming::begin_metadata_group(cluster.clone(), member.rpc.clone()));
    tasks.spawn(initial_auth::close_new_cluster(member.clone()));
    tasks.spawn(registration::register(member.clone()));
    tasks.spawn(registration::register_key(member.clone()));
    tasks.spawn(tls_migration::move_links(member.clone()));
    tasks.spawn(registration::keep_directory(member.clone()));
    tasks.spawn(pings::watch_nodes(member.clone()));
    tasks.spawn(polling::ask_peers(member.clone()));
    tasks.spawn(clock_check::compare_clocks(member.clone()));
    tasks.spawn(reconciler::reconcile(member.clone()));
    tasks.spawn(maintenance::delete_old_records(member.clone()));
    tasks.spawn(maintenance::watch_space(member.clone()));
    tasks.spawn(restarts::restart_after_shortages(member.clone()));
    tasks.spawn(maintenance::repair_damage(member.clone()));
    tasks.spawn(tombstones::forget_tombstones(member.clone()));
    tasks.spawn(orphan_learners::remove_orphan_learners(member.clone()));
    tasks.spawn(maintenance::write_committed_marks(member.clone()));
    tasks.spawn(elections::elect_leaders(member.clone()));
    tasks.spawn(balance::balance_leadership(member.clone()));
    tasks.spawn(plan::plan_moves(member.clone()));
    tasks.spawn(mover::drive_moves(member.clone()));
    tasks.spawn(voters::keep_metadata_voters(member.clone()));
    tasks.spawn(mutual_tls::seal_peers(member.clone()));
    tasks.spawn(certificate_renewal::keep_certificate(member.clone()));
    tasks.spawn(certificate_renewal::keep_client_authorities(member.clone()));
    tasks.spawn(certificate_renewal::keep_authority(member.clone()));
}
