//! Runs the commands of `klamm` as a user does: in a shell, on a terminal or from the image.

pub mod advice;
pub mod first_day;
pub mod handover;
pub mod image;
pub mod shell;
pub mod tasks;
pub mod terminal;
