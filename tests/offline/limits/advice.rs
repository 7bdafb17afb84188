//! The next step for a broker that has reached its `max_size`.

use super::{KAFKA_STORAGE_ERROR, MIB, RECORD_BYTES, limited};
use crate::support::batch::Batch;
use crate::support::cluster::Node;
use crate::support::programs::advice::wait_for_finding;
use crate::support::programs::shell::Shell;
use crate::support::requests::{Topic, produce};
use crate::support::wait_until;

#[test]
fn a_trim_is_advised_only_where_the_broker_accepts_it() {
    for (setting, is_accepted) in [(("retention.ms", "-1"), true), (("cleanup.policy", "compact"), false)] {
        let broker = limited(Node::new(1)).start();
        let client = &mut broker.client();
        let topic = Topic::create(client, 1, &[setting]);
        let mut keys = 0..;
        wait_until("records are refused", || {
            keys.by_ref().take(MIB as usize / RECORD_BYTES).any(|key: u32| {
                let batch = Batch::of(&[&"x".repeat(RECORD_BYTES)]).with_key(&key.to_string()).build();
                produce(client, 9, &topic, 0, batch).error_code == KAFKA_STORAGE_ERROR
            })
        });
        let (shell, name) = (Shell::new(broker.address()), topic.name.as_str());
        let report = wait_for_finding(&shell, "four fifths of max_size");
        let trim = format!(", or delete old records of {name} with `klamm topic trim`");
        assert!(report.contains(&format!("* Raise max_size{}.\n", if is_accepted { &trim } else { "" })), "{report}");

        let trimmed = shell.run(&format!("klamm topic trim {name} -p 0 --before 150 --yes"));
        assert_eq!(trimmed.code == Some(0), is_accepted, "{}", trimmed.errors);
        if is_accepted {
            wait_until("the advice has helped", || shell.run("klamm cluster health").code == Some(0));
        }
    }
}
