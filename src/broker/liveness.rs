//! Starts the fast path of failovers: the pings of this node, and the failure detector of its controller.

use super::controllers::other_controllers::connection_settings;
use super::supervisor::Supervisor;
use crate::config::BrokerConfig;
use crate::kraft::controller::Controller;
use crate::kraft::liveness::timings::CLOSED_AFTER_CRASH;
use crate::kraft::liveness::{Grantor, Liveness, Loss, Pinger, Target, Witness};
use crate::kraft::membership::{ActiveController, ClusterMembership, MembershipConfig};
use crate::kraft::quorum::Leader;
use crate::runtime::{Disk, DiskCondition, Watched};
use std::sync::Arc;

/// Delays the listeners if the previous process has crashed, so that the other nodes fail over as from a dead one. Otherwise this process
/// would accept their probes, and the fence would wait for its registration.
pub(super) async fn wait_after_crash(config: &BrokerConfig) {
    // The directory is opened only after the listeners. A wrong guess costs nothing but time.
    let has_file = |name: &str| config.data_dir.join(name).exists();
    if config.fast_failover
        && config.allows_other_nodes()
        && has_file("klamm.boot")
        && !has_file(".kafka_cleanshutdown")
    {
        tokio::time::sleep(CLOSED_AFTER_CRASH).await;
    }
}

/// For a node with the role controller.
pub(super) fn start_for_controller(
    config: &BrokerConfig,
    controller: &Arc<Controller>,
    disk: &Disk,
    supervisor: &Supervisor,
) {
    let Some(settings) = config.controller.as_ref().filter(|_| config.fast_failover) else { return };
    let quorum = controller.quorum().clone();
    let leaders = quorum.subscribe_leader();
    let sources = (quorum.published(), disk.subscribe_condition());
    let own_disk = disk.subscribe_condition();
    let listener = Box::new(move |leader: &Target, loss: Option<Loss>, disk: DiskCondition| match loss {
        Some(Loss::Died | Loss::Restarted) => quorum.report_dead_leader(leader.id),
        Some(Loss::Silent) => quorum.report_silent_leader(leader.id),
        None if [disk, own_disk.current()].contains(&DiskCondition::Slow) => quorum.report_slow_disk(leader.id),
        None => {}
    });
    let pinger = Pinger::new(config.node_id, connection_settings(config.node_id, settings), sources, listener);
    let liveness = Arc::new(Liveness::default());
    supervisor.run(controller.clone().detect_failures(liveness.clone(), pinger.clone()));
    let target_of = |leader: &Leader| Target { id: leader.id, epoch: leader.epoch.0, address: leader.voter.address() };
    supervisor.run(pinger.run(liveness, leaders, target_of));
    #[cfg(debug_assertions)]
    if let Some(simulation) = crate::runtime::simulation::current() {
        use crate::kraft::liveness::FailoverCause;
        let (controller, id) = (controller.clone(), config.node_id);
        supervisor.run(async move {
            loop {
                let accused = simulation.clone().false_accusation(id).await;
                let cause = if simulation.fakes_death() { FailoverCause::Died } else { FailoverCause::Silent };
                controller.accuse(accused, cause).await;
            }
        });
    }
}

/// For a broker whose controllers are all in other processes. Returns the grantor of leases, unless the fast path is off.
pub(super) fn start_for_broker(
    config: &BrokerConfig,
    member: &ClusterMembership,
    disk: &Disk,
    supervisor: &Supervisor,
) -> Option<Arc<Grantor>> {
    if !config.fast_failover {
        return None;
    }
    let sources = (member.shared_metadata(), disk.subscribe_condition());
    let reported = member.clone();
    let listener = Box::new(move |controller: &Target, loss: Option<Loss>, _: DiskCondition| {
        reported.report_silent_controller((loss == Some(Loss::Silent)).then_some(controller.address.as_str()));
    });
    let pinger = Pinger::new(config.node_id, member.membership().to_controllers.clone(), sources, listener);
    pinger.set_witness(witness(member.membership()));
    let target_of =
        |active: &ActiveController| Target { id: active.id, epoch: active.epoch, address: active.address.clone() };
    let liveness = Arc::new(Liveness::default());
    supervisor.run(pinger.run(liveness.clone(), member.subscribe_controller(), target_of));
    Some(Grantor::new(config.node_id, member.shared_metadata(), None, liveness))
}

/// This broker as a witness for the active controller.
pub(super) fn witness(membership: &MembershipConfig) -> Witness {
    let MembershipConfig { incarnation, listener, to_brokers, .. } = membership;
    Witness { incarnation: *incarnation, listener: listener.clone(), to_brokers: to_brokers.clone() }
}
