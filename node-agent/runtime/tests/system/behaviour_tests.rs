//! Runs the checks of behaviour with each runtime.

use bosun_runtime_testing::behaviour::{Rig, pause_tests};
use bosun_runtime_testing::{checks, unprivileged_checks};

/// The checks for each way to pause containers.
macro_rules! pause_checks {
    ($rig:expr) => {
        checks!($rig;
            pause_tests::only_a_timely_request_under_a_lease_ends_a_pause,
            pause_tests::a_container_runs_until_its_lease_ends,
            pause_tests::commands_are_paused_with_their_container,
            pause_tests::a_paused_container_is_killed_without_running_again,
            pause_tests::a_node_that_stops_kills_paused_containers,
            pause_tests::the_paused_containers_of_a_finished_pod_are_killed,
            pause_tests::the_delay_and_the_pause_limit_hold_without_an_agent,
            pause_tests::paused_containers_after_the_death_of_their_supervisor,
            copy_tests::a_lease_that_ends_during_a_clone_leaves_the_pod_frozen,
            copy_tests::a_freeze_ends_at_its_limit_and_with_its_supervisor,
        );
    };
}

/// The checks for which the process runtime needs mounts, control groups or other users.
macro_rules! privileged_checks {
    ($rig:expr) => {
        checks!($rig;
            pause_tests::a_process_without_a_pid_namespace_is_killed_and_says_why,
            container_tests::too_much_memory_ends_a_container,
            container_tests::a_container_and_its_commands_start_with_its_oom_score,
            container_tests::a_container_cannot_fork_without_end,
            container_tests::environment_directory_user_and_host_name_are_set,
            container_tests::volumes_are_shared_and_may_be_read_only,
            container_tests::termination_messages_are_reported,
            container_tests::nothing_is_left_of_a_pod_that_is_removed,
            container_tests::nothing_stays_mounted_when_a_node_stops,
            security_tests::the_group_of_the_volumes_may_read_them,
            propagation_tests::the_root_of_the_node_can_be_mounted,
            propagation_tests::later_mounts_of_the_node_reach_a_container,
            propagation_tests::mounts_of_a_container_reach_its_pod_and_keep_their_files,
            network_tests::host_aliases_are_added_to_the_hosts_file,
        );
    };
}

/// The checks of what only container engines have, such as images and sandboxes.
macro_rules! engine_checks {
    ($rig:expr) => {
        checks!($rig;
            pause_tests::a_container_whose_lease_expired_without_a_supervisor_is_killed,
            pause_tests::a_frozen_container_without_a_record_is_killed,
            container_tests::containers_get_the_stop_signal_of_their_image,
            container_tests::a_missing_image_has_its_own_error,
            container_tests::an_artifact_that_is_not_an_image_is_an_error,
            container_tests::unused_images_that_were_pulled_for_pods_are_removed,
            container_tests::a_private_image_is_pulled_with_a_login,
            security_tests::security_options_are_applied,
            security_tests::a_pod_gets_its_sysctls_or_runs_without_them,
            pause_tests::a_container_sees_its_target_and_is_paused_with_it,
            security_tests::a_privileged_container_may_open_the_settings_of_the_kernel,
            survival_tests::a_container_is_killed_if_its_sandbox_is_stopped,
            network_tests::containers_of_a_pod_share_memory,
        );
    };
}

mod process {
    use super::*;

    unprivileged_checks!(Rig::privileged("process"));
    privileged_checks!(Rig::privileged("process"));
    pause_checks!(Rig::privileged("process"));
    checks!(Rig::privileged("process");
        network_tests::a_pod_without_a_network_of_its_own_has_no_address,
    );

    #[tokio::test]
    async fn hundreds_of_containers_are_paused_on_a_busy_node() {
        let check = pause_tests::hundreds_of_containers_are_paused_on_a_busy_node;
        Rig::privileged("process").await.check_alone(check).await;
    }
}

/// What `bosun` is for a real agent.
const SUBPROGRAMS: &str = env!("CARGO_BIN_EXE_bosun-runtime-subprograms");

/// The tests of `bosun-images` cover pulls, and those of the command line the network.
mod builtin {
    use super::*;

    unprivileged_checks!(Rig::builtin("process", SUBPROGRAMS));
    privileged_checks!(Rig::builtin("process", SUBPROGRAMS));
    pause_checks!(Rig::builtin("process", SUBPROGRAMS));
    checks!(Rig::builtin("process", SUBPROGRAMS);
        container_tests::containers_get_the_stop_signal_of_their_image,
        security_tests::security_options_are_applied,
        security_tests::a_pod_gets_its_sysctls_or_runs_without_them,
        pause_tests::a_container_sees_its_target_and_is_paused_with_it,
        security_tests::a_privileged_container_may_open_the_settings_of_the_kernel,
        network_tests::containers_of_a_pod_share_memory,
        network_tests::a_pod_without_a_network_of_its_own_has_no_address,
        image_tests::containers_are_as_with_containerd,
        image_tests::the_node_says_that_it_isolates_pods_that_have_a_network,
        image_tests::only_its_own_devices_can_be_opened,
        image_tests::an_image_is_collected_only_after_its_pod_is_gone,
        image_tests::an_image_that_points_at_the_node_does_not_start,
        image_tests::a_container_whose_image_was_not_prepared_does_not_run_on_the_host,
        image_tests::each_run_begins_with_the_files_of_its_image,
        image_tests::a_client_that_does_not_read_delays_no_exit,
        image_tests::a_command_gets_no_descriptor_of_the_launcher,
        pause_tests::a_paused_container_ends_although_the_client_of_a_command_has_left,
        pause_tests::a_pause_cancels_a_command_that_starts_slowly,
        pause_tests::a_container_may_move_into_control_groups_of_its_own,
        image_tests::a_device_brings_its_mounts_and_hooks,
        image_tests::a_start_that_hangs_is_given_up,
    );
}

/// As on Compose.
mod builtin_without_cgroups {
    use super::*;

    pause_checks!(Rig::builtin("process_without_cgroups", SUBPROGRAMS));
    checks!(Rig::builtin("process_without_cgroups", SUBPROGRAMS);
        image_tests::without_a_device_filter_pods_cannot_create_device_files,
    );
}

mod docker {
    use super::*;

    unprivileged_checks!(Rig::privileged("docker"));
    privileged_checks!(Rig::privileged("docker"));
    pause_checks!(Rig::privileged("docker"));
    engine_checks!(Rig::privileged("docker"));
    checks!(Rig::privileged("docker");
        network_tests::containers_of_a_pod_share_a_network,
    );
}

mod containerd {
    use super::*;

    unprivileged_checks!(Rig::privileged("containerd"));
    privileged_checks!(Rig::privileged("containerd"));
    pause_checks!(Rig::privileged("containerd"));
    engine_checks!(Rig::privileged("containerd"));
    checks!(Rig::privileged("containerd");
        network_tests::a_pod_without_a_network_of_its_own_has_no_address,
    );
}

// The other ways to pause processes.
mod process_with_cgroup_v1 {
    use super::*;

    pause_checks!(Rig::privileged("process_with_cgroup_v1"));
}

mod process_without_cgroups {
    use super::*;

    pause_checks!(Rig::privileged("process_without_cgroups"));
}

/// This containerd runs in another network and could not reach the registry, which other checks need.
mod containerd_with_networks {
    use super::*;

    checks!(Rig::privileged("containerd_with_networks");
        network_tests::containers_of_a_pod_share_a_network,
        network_tests::host_aliases_are_added_to_the_hosts_file,
    );
}
