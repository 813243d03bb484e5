//! What the web page of a daemon reads. A replica that does not lead shows the same as the leader.

use std::sync::Arc;

use async_trait::async_trait;

use crate::reconcile::daemon::Daemon;
use crate::reconcile::sources::Source;
use crate::settings::validated::Settings;
use crate::ui::page::RepositoryLinks;
use crate::ui::read::{HistoryBranch, PageReader, SourcesReader, SourcesReport};
use serin_api::names::sources_config;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::ClusterReader;
use serin_report::history::RolloutHistory;
use serin_report::{SourceStatus, SourcesStatus};

impl Daemon {
    /// Reads the watches and the mirrors of this daemon.
    pub(super) fn page_reader(self: &Arc<Self>, settings: &Settings) -> PageReader {
        let (controller, writers) = (&self.controller, self.controller.status.branches.writers());
        let branch = |writer: &Arc<Source>| {
            let (name, _) = writer.options.status.clone().filter(|_| writers.contains(&writer.options.name))?;
            let sharing = controller.sources.iter().filter(|source| source.shares_status_with(writer));
            let names: Vec<_> = sharing.map(|source| source.options.name.clone()).collect();
            let host =
                settings.sources.iter().filter(|it| names.contains(&it.options.name)).find_map(|it| it.host.as_ref());
            let links = host.map(|(host, _)| RepositoryLinks::of_page(host.below(&host.repository)));
            let links = links.or_else(|| RepositoryLinks::of_address(&writer.repository.address()));
            Some(HistoryBranch::new(Arc::clone(&writer.repository), name, links, names))
        };
        let branches = controller.sources.iter().filter_map(branch).collect();
        let cluster = Arc::clone(&self.cluster) as Arc<dyn ClusterReader>;
        let sources = Arc::clone(self) as Arc<dyn SourcesReader>;
        PageReader::new(settings.cluster_name.to_string(), Some(cluster), branches, sources, Arc::clone(&self.clock))
    }

    /// What the leader has published about the sources, if this is another replica.
    async fn sources_of_leader(&self) -> Option<SourcesStatus> {
        let lease = self.lease.as_ref().filter(|_| self.leading().is_none())?;
        let key = ObjectKey::new(Kind::CONFIG_MAP, &lease.namespace, sources_config(&lease.name));
        let config = self.cluster.get(&key).await.ok()??;
        SourcesStatus::from_yaml(config.at("/data")?[SourcesStatus::KEY].as_str()?)
    }
}

#[async_trait]
impl SourcesReader for Daemon {
    async fn report(&self) -> SourcesReport {
        let sources = self.sources_of_leader().await.unwrap_or_else(|| self.controller.sources_status()).sources;
        SourcesReport {
            warnings: sources.iter().flat_map(SourceStatus::warnings).collect(),
            sources,
            ..SourcesReport::default()
        }
    }

    fn histories(&self, agent: &AgentKey) -> Vec<RolloutHistory> {
        self.controller.status.cache.histories(agent)
    }
}
