//! Leader election between real pods.

use std::collections::BTreeSet;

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
    home.until("the Lease is renewed", || async {
        home.get("leases", "serin")
            .await
            .is_some_and(|lease| lease["spec"]["renewTime"] != lease["spec"]["acquireTime"])
    })
    .await;
    let log = site.log();
    let acquired = log.lines().filter(|line| line.contains("acquired the lease"));
    let leaders = BTreeSet::from_iter(acquired.filter_map(|line| line.split(' ').next()));
    assert_eq!(leaders.len(), 1, "{leaders:?}");

    site.push(&agent.next(&[]));
    site.until_stable("2.0.0", 4).await;
    assert_none_failed(&traffic.finish().await);
}
