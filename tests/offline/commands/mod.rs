//! Everyday tasks on the command line, and the schemas behind `produce` and `consume`.

mod configuration;
mod debug;
mod everyday;
mod files;
mod first_users;
mod hints;
mod lag;
mod other_clients;
mod outages;
mod privacy;
mod profiles;
pub(crate) mod queues;
mod reading;
mod records;
mod registries;
mod request_counts;
mod schemas;
mod start_topics;
mod streams_groups;
mod tokens;
mod transactions;
mod unknown_lag;
mod unreachable;
mod writing;
