//! `klamm backup` finishes the copy of a damaged directory, and exits with 1.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::support::broker::Broker;
use crate::support::programs::shell::Shell;

fn flip_bit(path: &Path, at: usize) {
    let byte = fs::read(path).unwrap()[at];
    fs::File::options().write(true).open(path).unwrap().write_all_at(&[byte ^ 1], at as u64).unwrap();
}

#[test]
fn a_damaged_batch_at_any_place_fails_the_backup_of_a_running_killed_or_stopped_broker() {
    let mut broker = Broker::start_with(&[]);
    let (shell, data) = (Shell::new(broker.address()), broker.data());
    let values = ["first-value", "middle-value", "last-value"];
    shell.output(&format!("for value in {}; do echo $value | klamm produce orders; done", values.join(" ")));
    shell.output("echo healthy | klamm produce payments");
    let segment = data.join("orders-0").join(format!("{:020}.log", 0));
    let check = |state: &str| {
        for (offset, value) in values.into_iter().enumerate() {
            let at = memchr::memmem::find(&fs::read(&segment).unwrap(), value.as_bytes()).unwrap();
            flip_bit(&segment, at);
            let finished = shell.run(&format!("klamm backup '{}' {state}-{offset}", data.display()));
            flip_bit(&segment, at);
            let errors = &finished.errors;
            assert_eq!(finished.code, Some(1), "{state}, {value}: {errors}");
            assert!(errors.contains("klamm: orders-0/") && errors.contains(&format!("offset {offset}: ")), "{errors}");
            assert!(errors.contains("Keep your earlier backups") && !errors.contains("payments"), "{errors}");
            // This needs the file that a backup writes last.
            shell.output(&format!("klamm log verify {state}-{offset} payments"));
        }
        let healthy = shell.run(&format!("klamm backup '{}' {state}", data.display()));
        assert_eq!((healthy.code, &*healthy.errors), (Some(0), ""));
    };
    check("running");
    broker.kill();
    check("killed");
    broker.start_again(&[]);
    broker.stop();
    check("stopped");
}
