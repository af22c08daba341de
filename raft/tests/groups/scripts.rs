//! The scenarios in `scripts`, with the property that each one tests.

use crate::support::script;

macro_rules! scripts {
    ($($name:ident: $file:literal,)*) => {
        $(
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $name() {
                script::run($file).await;
            }
        )*
    };
}

scripts! {
    appends_are_ordered_and_retries_are_recognised: "happy-path",
    a_leader_killed_before_its_own_sync_loses_and_repeats_nothing: "leader-killed-before-its-own-sync",
    entries_of_a_deposed_leader_give_way_and_their_outcomes_are_undone: "conflicting-suffix",
    a_retry_after_a_failover_finds_the_first_try: "duplicate-after-failover",
    a_batch_with_an_idempotency_key_is_appended_once_whatever_happens_meanwhile: "idempotency-keys",
    late_answers_of_an_earlier_session_prove_nothing: "stale-session",
    acknowledged_records_survive_a_power_loss_of_all_nodes: "all-restarted",
    a_follower_that_missed_a_trim_takes_a_snapshot_and_knows_its_producers: "trim-with-a-lagging-follower",
    a_learner_begins_with_a_snapshot_and_the_whole_retained_log: "learner-from-empty",
    idle_producers_are_forgotten_by_an_entry: "producer-expiry",
    a_full_disk_refuses_batches_and_nothing_else: "full-disk",
    leadership_is_handed_over: "transfer",
    a_leader_that_hears_nobody_is_replaced: "deaf-leader",
    a_leader_that_nobody_hears_is_replaced: "mute-leader",
    late_answers_do_not_prove_that_a_deposed_leader_still_leads: "late-answers",
    a_node_that_was_cut_off_disturbs_nobody_when_it_returns: "returning-follower",
    a_replica_is_replaced_step_by_step: "replacement",
    a_leader_that_is_replaced_hands_over_first: "replaced-leader",
    a_change_that_a_dead_leader_left_behind_is_completed: "joint-left-behind",
    a_replacement_is_taken_back: "replacement-taken-back",
    no_replica_goes_whose_group_would_be_without_a_majority: "missing-majority",
}
