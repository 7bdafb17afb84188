//! An operator who starts nodes, and otherwise only runs the commands that the program prints.

use std::time::{Duration, Instant};

use super::deployment::Deployment;
use super::plan::End;
use super::site::IDS;
use crate::failover::network::address;
use crate::support::programs::advice::{command_in, follow};
use crate::support::programs::shell::Shell;

/// A node advises a recovery only after a minute, and a refused one needs another attempt.
const TIMEOUT: Duration = Duration::from_secs(240);
/// The operator acts on a report that has not changed for this long.
const PATIENCE: Duration = Duration::from_millis(1500);
/// And gives a majority up after this time.
const PATIENCE_FOR_MAJORITY: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(400);

impl Deployment<'_> {
    pub fn shell(&self) -> Shell {
        Shell::new(
            &Vec::from_iter(self.healthy().into_iter().map(|id| format!("{}:9092", address(self.site.host(id)))))
                .join(","),
        )
    }

    /// Follows the program's advice until the cluster is healthy. All nodes must have been started. Returns the commands.
    pub fn operate(&mut self) -> Vec<String> {
        let (shell, began) = (self.shell(), Instant::now());
        let (mut report, mut since, mut commands) = (String::new(), began, Vec::new());
        let mut run = |text: &str| {
            let finished = follow(&shell, text);
            commands.push(format!("{}: {:?} {}", command_in(text).unwrap(), finished.code, finished.errors));
        };
        let mut nodes = IDS.into_iter().cycle();
        while began.elapsed() < TIMEOUT {
            for node in &mut self.nodes {
                if node.has_failed() {
                    node.wait();
                    run(node.log().lines().last().unwrap_or_default());
                    node.start();
                }
            }
            let health = shell.run("klamm cluster health");
            if health.code == Some(0) {
                return commands;
            }
            if health.output != report {
                (report, since) = (health.output, Instant::now());
            }
            if report.is_empty() || report.contains("no controller is active") {
                let id = nodes.next().unwrap();
                let log = self.node(id).log_of_process();
                if let Some(line) = log.lines().rfind(|line| line.contains("stop this node, and run"))
                    && since.elapsed() > PATIENCE_FOR_MAJORITY
                {
                    self.end(&[id], End::Stop);
                    run(line);
                    self.node(id).start();
                    since = Instant::now() - PATIENCE_FOR_MAJORITY / 2;
                }
            } else if since.elapsed() > PATIENCE
                && command_in(&report).is_some()
                && !["* Start", "* Check"].iter().any(|step| report.contains(step))
            {
                run(&report);
                since = Instant::now();
            }
            std::thread::sleep(PAUSE);
        }
        panic!("the operator gives up at:\n{report}\nafter: {commands:#?}");
    }
}
