//! `bosun volume backup`, `restore` and `move`, with real restic. Each scenario runs twice: on machines whose daemons have root, and under
//! the `bosun up` of an ordinary user.

mod backups;
mod cluster;
mod database;
mod every_step;
mod files;
mod mistakes;
mod recovery;
mod rehearsal;
mod repositories;
mod settings;
mod swaps;
mod upgrade;
mod writers;

/// Makes the two tests of each scenario.
macro_rules! scenarios {
    ($($module:ident::$scenario:ident,)*) => {
        mod with_root {
            $(#[test]
            fn $scenario() {
                super::$module::$scenario(&super::cluster::Cluster::start(super::cluster::User::Root));
            })*
        }

        mod without_root {
            $(#[test]
            fn $scenario() {
                super::$module::$scenario(&super::cluster::Cluster::start(super::cluster::User::Nobody));
            })*
        }
    };
}

scenarios! {
    backups::a_database_under_load_is_restored_with_right_sums,
    backups::a_mapped_file_is_restored_as_of_one_instant,
    backups::a_failed_backup_says_why_and_does_not_count,
    backups::the_end_of_a_copy_thaws_no_pod_without_a_lease,
    settings::a_member_with_a_quota_backs_up_restores_and_moves,
    settings::an_interrupted_backup_leaves_no_lock_behind_sftp,
    swaps::a_move_keeps_every_file_and_is_undone_if_its_node_dies,
    swaps::a_killed_move_is_repeated_or_undone,
    swaps::a_killed_restore_is_repeated_or_undone,
    swaps::a_restore_needs_neither_the_node_nor_the_cluster,
    swaps::an_outage_of_the_server_leaves_no_pod_waiting,
}
