//! The console in a browser, and with a real schema registry.

mod browser;
mod registry;
