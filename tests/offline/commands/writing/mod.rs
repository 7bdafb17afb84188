//! What `klamm produce` and the console's form write, where they put it, and what they refuse.

mod imports;
mod targets;
