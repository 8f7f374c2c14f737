//! Tests of the CronJob controller.

mod clock_change_tests;
mod cron_job_tests;
mod due_time_tests;
mod handover_tests;
mod overdue_tests;
mod parameter_tests;
