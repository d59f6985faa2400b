//! The program `millstream-node` as an operator sees it.

mod connections;
mod help_and_log;
mod http;
mod late_disk;
mod object_stores;
mod offline;
mod running;
mod scripts;
mod start_errors;
mod systemd;
