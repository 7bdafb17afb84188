//! The elements from which pages are built: the frame, tables, forms, charts and formatted values.

pub(super) mod chart;
pub(super) mod done;
pub(super) mod form;
pub(super) mod layout;
pub(super) mod table;
pub(super) mod text;
