//! What health, the first page and the metrics say about the certificates in a listener's stores.

use crate::support::broker::Broker;
use crate::support::console::Console;
use crate::support::programs::shell::Shell;
use rcgen::{BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair};
use std::ops::Range;
use std::time::{Duration, SystemTime};

const VALID: Range<i32> = -300..300;
const EXPIRED: Range<i32> = -300..-3;

/// A name with its key.
struct Party(&'static str, KeyPair);

impl Party {
    fn new(name: &'static str) -> Party {
        Party(name, KeyPair::generate().unwrap())
    }

    /// A certificate as PEM, valid from and until these days from now.
    fn signed_by(&self, issuer: &Party, days: Range<i32>) -> String {
        let at = |day: i32| {
            let distance = Duration::from_secs(u64::from(day.unsigned_abs()) * 86_400);
            if day < 0 { SystemTime::now() - distance } else { SystemTime::now() + distance }
        };
        let mut params = self.params();
        params.not_before = at(days.start).into();
        params.not_after = at(days.end).into();
        params.signed_by(&self.1, &Issuer::new(issuer.params(), &issuer.1)).unwrap().pem()
    }

    fn params(&self) -> CertificateParams {
        let is_broker = self.0 == "broker";
        let mut params = CertificateParams::new(Vec::from_iter(is_broker.then(|| "127.0.0.1".to_owned()))).unwrap();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, self.0);
        params.is_ca = if is_broker { IsCa::NoCa } else { IsCa::Ca(BasicConstraints::Unconstrained) };
        params
    }
}

/// Starts a broker whose listener SSL has these stores. Without trusted certificates, it has no trust store.
fn start(own: &Party, sent: &[&str], trusted: &[&str]) -> Broker {
    let directory = tempfile::tempdir().unwrap();
    let mut settings = "[kafka]\n".to_owned();
    for (store, pem) in [("keystore", sent.concat() + &own.1.serialize_pem()), ("truststore", trusted.concat())] {
        if !pem.is_empty() {
            let file = directory.path().join(store);
            std::fs::write(&file, pem).unwrap();
            settings += &format!("ssl.{store}.location = \"{}\"\n", file.display());
        }
    }
    Broker::start_listening(directory, &["PLAINTEXT", "SSL"], &settings)
}

/// Expects findings with these harms and texts, and this exit code of health.
#[track_caller]
fn expect(broker: &Broker, expected: &[(&str, &str)], code: i32) {
    let page = Console::of(broker).json("/");
    let found = Vec::from_iter(page["findings"].as_array().unwrap().iter().filter(|one| one["kind"] == "certificate"));
    assert_eq!(found.len(), expected.len(), "{found:?}");
    for (finding, (harm, text)) in found.iter().zip(expected) {
        assert!(finding["harm"] == *harm && finding["problem"].as_str().unwrap().contains(text), "{finding}");
    }
    assert_eq!(Shell::new(broker.address()).run("klamm cluster health").code, Some(code));
}

/// The subjects for which the condition of the shipped alert holds.
fn alerts(broker: &Broker) -> Vec<String> {
    let page = Console::of(broker).get("/metrics").1;
    let series = |name: &str| {
        let prefix = format!("klamm_certificate_{name}_seconds{{listener=\"SSL\",subject=\"");
        let lines = page.lines().filter_map(|line| line.strip_prefix(&prefix)?.split_once("\"} "));
        Vec::from_iter(lines.map(|(subject, value)| (subject.to_owned(), value.parse::<u64>().unwrap())))
    };
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let pairs = Vec::from_iter(series("expiry").into_iter().zip(series("notice")));
    assert!(!pairs.is_empty(), "{page}");
    pairs.into_iter().filter(|((_, end), (_, notice))| *end < now + notice).map(|((subject, _), _)| subject).collect()
}

#[test]
fn an_expired_intermediate_is_an_outage_unless_the_key_store_has_its_renewal() {
    let [own, middle, root] = ["broker", "middle", "root"].map(Party::new);
    let (leaf, trusted) = (own.signed_by(&middle, VALID), root.signed_by(&root, VALID));
    let [expired, renewed] = [EXPIRED, VALID].map(|days| middle.signed_by(&root, days));
    let text = "CN=middle in the key store of listener SSL expired 3 d ago";
    let broker = start(&own, &[&leaf, &expired], &[&trusted]);
    expect(&broker, &[("outage", text)], 1);
    assert_eq!(alerts(&broker), ["CN=middle"]);
    expect(&start(&own, &[&leaf, &expired], &[]), &[("risk", text)], 1);
    expect(&start(&own, &[&leaf, &expired, &renewed], &[&trusted]), &[("notice", text)], 0);
}

#[test]
fn an_expired_cross_signed_root_is_no_outage() {
    let [own, middle, root, old] = ["broker", "middle", "root", "old"].map(Party::new);
    let sent = [own.signed_by(&middle, VALID), middle.signed_by(&root, VALID), root.signed_by(&old, EXPIRED)].concat();
    let text = "CN=root in the key store of listener SSL expired";
    let broker = start(&own, &[&sent], &[&root.signed_by(&root, VALID)]);
    expect(&broker, &[("notice", text)], 0);
    assert_eq!(alerts(&broker), [""; 0]);
    expect(&start(&own, &[&sent], &[]), &[("risk", text)], 0);
}

#[test]
fn the_root_is_named_before_and_after_it_expires_in_either_store() {
    let [own, root] = ["broker", "root"].map(Party::new);
    let leaf = own.signed_by(&root, VALID);
    let [expired, ending, renewed] = [EXPIRED, -3650..20, VALID].map(|days| root.signed_by(&root, days));
    let broker = start(&own, &[&leaf], &[&expired]);
    expect(&broker, &[("risk", "CN=root in the trust store of listener SSL expired")], 1);
    assert_eq!(alerts(&broker), ["CN=root"]);
    expect(&start(&own, &[&leaf, &expired], &[]), &[("risk", "CN=root in the key store of listener SSL expired")], 1);
    expect(&start(&own, &[&leaf], &[&ending]), &[("risk", "CN=root in the trust store of listener SSL expires in")], 0);
    expect(&start(&own, &[&leaf], &[&expired, &renewed]), &[], 0);
}

#[test]
fn other_authorities_in_the_trust_store_are_notes_with_the_nearest_expiry_first() {
    let [own, root] = ["broker", "root"].map(Party::new);
    // One of them has the name of the real root, but another key.
    let others = [("a", -900), ("b", -500), ("c", 5), ("root", -9), ("d", -100)].map(|(name, end)| {
        let other = Party::new(name);
        other.signed_by(&other, -4000..end)
    });
    let broker = start(&own, &[&own.signed_by(&root, VALID)], &[&others.concat(), &root.signed_by(&root, VALID)]);
    let notes = ["CN=c in the trust store", "CN=root in", "CN=d in", "in the stores of listener SSL: 2."];
    expect(&broker, &notes.map(|text| ("notice", text)), 0);
    assert_eq!(alerts(&broker), [""; 0]);
    crate::support::wait_until("the log names the others", || broker.log().contains("CN=a"));
}

#[test]
fn the_notice_is_a_tenth_of_the_lifetime() {
    let [own, root] = ["broker", "root"].map(Party::new);
    for (days, is_due) in [(0..6, false), (-5..1, false), (-80..10, false), (-82..8, true), (-3650..29, false)] {
        let broker = start(&own, &[&own.signed_by(&root, days)], &[]);
        expect(&broker, &Vec::from_iter(is_due.then_some(("risk", "The certificate of listener SSL expires in"))), 0);
        assert_eq!(alerts(&broker).len(), usize::from(is_due));
    }
}

#[test]
fn a_certificate_that_is_not_valid_yet_is_an_outage() {
    let [own, root] = ["broker", "root"].map(Party::new);
    let broker = start(&own, &[&own.signed_by(&root, 3..300)], &[]);
    expect(&broker, &[("outage", "CN=broker of listener SSL is valid only in")], 1);
}

#[test]
fn each_link_of_a_chain_that_ends_in_its_own_root_counts() {
    let [own, lower, upper, root] = ["broker", "lower", "upper", "root"].map(Party::new);
    let links = [(&own, &lower, VALID), (&lower, &upper, VALID), (&upper, &root, EXPIRED), (&root, &root, VALID)];
    let sent = links.map(|(party, issuer, days)| party.signed_by(issuer, days)).concat();
    expect(&start(&own, &[&sent], &[]), &[("risk", "CN=upper in the key store of listener SSL expired")], 1);
}
