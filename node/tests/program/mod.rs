//! The program `millstream-node` as an operator sees it.

mod help_and_log;
mod http;
mod object_stores;
mod offline;
mod start_errors;
