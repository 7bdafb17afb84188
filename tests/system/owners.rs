//! Commands that root runs on the data directory of another user.

use crate::support::broker::{Broker, program};

#[test]
fn root_is_warned_before_it_writes_to_the_data_directory_of_another_user() {
    crate::require_root();
    let warning = "belongs to user 4242, but new files in it will belong to root";
    let mut broker = Broker::start();
    broker.stop();
    assert!(!broker.log().contains("belong to root"), "{}", broker.log());
    std::os::unix::fs::chown(broker.data(), Some(4242), None).unwrap();
    broker.start_again(&[]);
    broker.stop();
    assert!(broker.log().contains(warning), "{}", broker.log());
    for words in
        ["cluster recover --dry-run --data-dir", "format --data-dir", "restore file:///none", "adopt", "release"]
    {
        let output = program().args(words.split(' ')).arg(broker.data()).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stderr).contains(warning), "{words}: {output:?}");
    }
}
