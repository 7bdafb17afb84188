//! Settings and client quotas.

mod configs;
mod dynamic_configs;
mod quota_limits;
mod quotas;
