//! Every setting as a row of data: its name, type, default and allowed values. Parsing, DescribeConfigs and the manual follow the rows.

pub(super) mod broker_table;
pub(super) mod check;
pub(super) mod example_keys;
pub(super) mod first_offset;
pub(super) mod group_table;
pub(super) mod names;
pub(super) mod native_table;
pub(super) mod rows;
pub(super) mod setting;
pub(super) mod topic_table;
pub(super) mod units;
pub(super) mod value;
