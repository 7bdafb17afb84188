//! The console searches topics whose older records only the bucket has.

use super::bucket::Bucket;
use super::{create, write_and_offload};
use crate::support::console::{Console, each, query};
use crate::support::tiered::{TIERED, value, write};
use serde_json::json;

#[test]
fn searches_and_downloads_cover_the_bucket_and_the_disk() {
    let bucket = Bucket::new();
    let broker = bucket.node().with_console().start();
    // Each reader has its own topic, so that none finds its records in the cache.
    for name in ["forwards", "backwards", "download"] {
        let topic = create(&broker, name, &TIERED);
        write_and_offload(&broker, &topic, 0..4);
        write(&mut broker.client(), &topic, 0, 4..6);
    }
    let console = Console::of(&broker);
    let other = query(&[("where", &format!("value!={}", value(2)))]);
    for (name, from, offsets) in [("forwards", "oldest", [0, 1, 3, 4, 5]), ("backwards", "newest", [5, 4, 3, 1, 0])] {
        let found = console.json(&format!("/topics/{name}/messages?from={from}&{other}"));
        assert_eq!(json!([each(&found["records"], "offset"), found["is_complete"]]), json!([offsets, true]));
    }
    assert_eq!(console.get(&format!("/topics/download/download?format=jsonl&{other}")).1.lines().count(), 5);
}
