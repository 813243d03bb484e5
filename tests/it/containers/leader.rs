//! Leader election between real pods.

use super::support::faulty::Agent;
use super::support::installation::Installation;
use super::support::outside::assert_none_failed;

#[tokio::test]
#[ignore = "needs a node"]
async fn two_replicas_that_start_together_never_both_lead() {
    let agent = Agent::new("[{ setWeight: 50 }]");
    let site = Installation::running("leader", &agent).await;
    let (home, traffic) = (&site.outside.home, site.steady_requests().await);
    home.kubectl(&["scale", "deployment/serin", "--replicas=0"]);
    home.until("Serin has stopped", || async { home.list("pods").await.len() == 1 }).await;
    home.delete("leases", "serin").await;

    // Both replicas see no Lease, and their requests to create it arrive together.
    site.outside.create_leases_in_pairs();
    home.kubectl(&["scale", "deployment/serin", "--replicas=2"]);
    let pods_that_logged = |log: &str, text: &str| {
        let lines = log.lines().filter(|line| line.contains(text));
        std::collections::BTreeSet::from_iter(lines.filter_map(|line| line.split(' ').next())).len()
    };
    site.until("one replica leads, and one stands by", || async {
        let log = site.log();
        pods_that_logged(&log, "acquired the lease") > 0 && pods_that_logged(&log, "standing by") > 0
    })
    .await;
    assert_eq!(pods_that_logged(&site.log(), "acquired the lease"), 1, "both replicas have led");

    site.push(&agent.next(&[]));
    site.until_stable("2.0.0", 4).await;
    assert_none_failed(&traffic.finish().await);
}
