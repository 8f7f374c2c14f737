//! The process runtime through a supervisor, as far as it needs no privilege. `../system/` has the rest.
#![cfg(test)]

mod attach_tests;
mod exec_tests;
mod lifecycle_tests;
mod supervisor_tests;
mod termination_tests;

mod behaviour {
    use bosun_runtime_testing::behaviour::Rig;

    bosun_runtime_testing::unprivileged_checks!(Rig::unprivileged());
}
