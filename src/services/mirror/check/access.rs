//! Accounts for the ACLs, quotas and users of the source.

use super::{Check, Target};
use crate::client::{Cluster, Destination};
use crate::config::MirrorConfig;
use crate::mirror::access::{self, AclRule};
use crate::wire::ErrorCode;
use kafka_protocol::messages::DescribeUserScramCredentialsRequest;

impl Check {
    pub(super) async fn read_access(&mut self, cluster: &Cluster, config: &MirrorConfig, target: Target<'_>) {
        let router = cluster.router();
        if config.copies_acls && target.config.authorizer.is_none() {
            self.problems
                .push("ACLs cannot be copied, because this cluster has none. Set authorizer.class.name here".into());
        }
        match access::read_acls(&router, "could not read ACLs, which needs Describe on the cluster").await {
            Ok(rules) if config.copies_acls => {
                let others = Vec::from_iter(rules.iter().filter(|rule| !rule.is_copied()).map(AclRule::to_string));
                self.notes.push(format!("{} of {} ACLs are copied", rules.len() - others.len(), rules.len()));
                self.notes.extend(
                    others.iter().map(|rule| format!("the ACL \"{rule}\" is not copied: it belongs to the source")),
                );
            }
            Ok(rules) if rules.is_empty() => {}
            Ok(_) => self.notes.push("the source has ACLs. To copy them, set `acls = true`".into()),
            Err(error) if config.copies_acls => self.problems.push(error.to_string()),
            Err(error) if error.error_code() == Some(ErrorCode::SecurityDisabled) => {}
            Err(_) => self.notes.push("the source may have ACLs, which the mirror's user cannot read".into()),
        }
        match access::read_quotas(&router, "could not read quotas, which needs DescribeConfigs on the cluster").await {
            Ok(quotas) if !config.copies_quotas && !quotas.is_empty() => {
                self.notes.push("the source has quotas. To copy them, set `quotas = true`".into());
            }
            Err(error) if config.copies_quotas => self.problems.push(error.to_string()),
            Ok(_) | Err(_) => {}
        }
        let request = DescribeUserScramCredentialsRequest::default().with_users(None);
        let users =
            router.ask(Destination::AnyBroker, |_| request).await.map(|response| response.results).unwrap_or_default();
        let names: Vec<&str> = users.iter().map(|user| user.user.as_str()).collect();
        if !names.is_empty() {
            self.notes.push(format!(
                "passwords cannot be copied. Create these users with `klamm user`: {}",
                names.join(", ")
            ));
        } else if cluster.settings().protocol.has_login {
            self.notes.push("passwords cannot be copied. Create the users of the source with `klamm user`".into());
        }
    }
}
