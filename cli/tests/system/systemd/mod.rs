//! `bosun cluster` on fresh machines with systemd and the .deb, by the commands of the manual as they are printed. Each test starts up to
//! four machines, so `.ci/run` runs only two at a time.

mod authority;
mod emergencies;
mod guide;
mod mistakes;
mod restores;
mod site;
