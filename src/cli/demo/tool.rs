//! The deployment tool of the demo, which applies each commit of the config branch.

use std::path::Path;

use crate::cli::demo::daemon::AGENT;
use crate::cli::demo::git::git;
use crate::cli::exit::Failure;
use serin_base::ids::{CommitSha, TreePath};
use serin_cluster::simulated::SimulatedCluster;
use serin_controller::simulation::FileTexts;
use serin_controller::simulation::tool::SimulatedTool;
use serin_manifest::is_manifest;

#[derive(Default)]
pub(super) struct DemoTool {
    tool: SimulatedTool,
    /// The last commit that it has tried to apply.
    attempted: String,
}

impl DemoTool {
    /// Applies the manifests at the root of a new `commit`, and describes the result.
    pub(super) fn sync(
        &mut self,
        repository: &Path,
        commit: &str,
        cluster: &SimulatedCluster,
    ) -> Result<Option<String>, Failure> {
        if commit == self.attempted {
            return Ok(None);
        }
        commit.clone_into(&mut self.attempted);
        let mut files = FileTexts::new();
        let names = git(repository, &["ls-tree", "-z", "--name-only", commit])?;
        for path in names.split_terminator('\0').map(TreePath::new).filter(is_manifest) {
            let text = git(repository, &["show", &format!("{commit}:{}", path.as_str())])?;
            files.insert(path, text.into_bytes().into());
        }
        let (namespace, _) = AGENT;
        Ok(Some(match self.tool.deploy(cluster, &files, &CommitSha::new(commit), namespace) {
            Ok(()) => format!("your tool deploys {commit:.7}"),
            Err(why) => format!("your tool cannot deploy {commit:.7}: {why}"),
        }))
    }
}
