//! Topics that a broker creates at its start.

use crate::support::broker::Broker;
use crate::support::programs::shell::Shell;

#[test]
fn missing_topics_are_created_and_existing_ones_stay_as_they_are() {
    let mut directory = tempfile::tempdir().unwrap();
    let first = "[topic.a]\npartitions = 2\nretention.ms = '1h'";
    let second = "[topic.a]\npartitions = 5\nretention.ms = '2h'\n[topic.b]\nreplication = 3\n[topic.c]";
    for (text, topics) in [(first, 1), (second, 2)] {
        let mut broker = Broker::start_by_file(directory, text);
        let shell = Shell::new(broker.address());
        assert_eq!(shell.json("klamm topic list").as_array().unwrap().len(), topics);
        assert_eq!(shell.json("klamm topic list")[0]["partitions"], 2);
        assert!(shell.output("klamm topic describe a").contains("3600000"));
        assert_eq!(broker.log().contains("could not create a topic"), text == second, "{}", broker.log());
        assert!(broker.stop().0.success());
        directory = broker.into_directory();
    }
}
