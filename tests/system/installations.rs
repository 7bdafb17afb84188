//! The folders under `target/` in which the tests install other programs.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::panic::catch_unwind;

use crate::external::kept::folder_in;

#[test]
fn an_installation_by_root_belongs_to_the_owner_of_target() {
    const USER: u32 = 1000;
    crate::require_root();
    let target = tempfile::tempdir().unwrap();
    chown(target.path(), Some(USER), Some(USER)).unwrap();
    folder_in(target.path(), "python", "client", "1", |folder| fs::write(folder.join("file"), "").unwrap());
    for path in ["python", "python/client.lock", "python/client/file", "python/client/.complete"] {
        assert_eq!(target.path().join(path).metadata().unwrap().uid(), USER, "{path}");
    }
}

#[test]
fn a_run_does_not_repeat_a_failed_installation() {
    let directory = tempfile::tempdir().unwrap();
    let target = directory.path();
    let first = catch_unwind(|| folder_in(target, "python", "client", "1", |_| panic!("the download fails")));
    assert!(first.unwrap_err().downcast_ref::<String>().unwrap().contains("needs the network"));
    let second = catch_unwind(|| folder_in(target, "python", "client", "1", |_| ()));
    assert!(second.unwrap_err().downcast_ref::<String>().unwrap().contains("an earlier test"));
}
