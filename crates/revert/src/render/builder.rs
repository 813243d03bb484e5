//! Makes builds, and keeps the last ones. The same inputs are not built again.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};

use imbl::OrdMap;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::runtime::{Handle, RuntimeFlavor};

use super::helm::Chart;
use super::inputs::{BuildInputs, join};
use super::kustomize;
use super::output::{Build, BuildRemarks, BuiltFile, DIRECTORY, objects, path_of};
use serin_base::ids::{BlobId, TreePath};

/// How many builds are kept. They share the files that they have in common.
const MAX_KEPT: usize = 40;

/// Allows only one build at a time, to limit the memory that the pod needs.
static PROGRAM: Mutex<()> = Mutex::new(());

/// The builds of a source.
#[derive(Default)]
pub struct Builder(Mutex<KeptBuilds>);

#[derive(Default)]
struct KeptBuilds {
    /// The one that was used last comes first.
    builds: VecDeque<Arc<Build>>,
    /// The inputs and outputs of all builds that are in use.
    texts: BTreeMap<BlobId, Weak<[u8]>>,
    /// The paths of the outputs in `texts`.
    paths: BTreeMap<BlobId, TreePath>,
}

impl Builder {
    /// The build of `inputs`, which may have failed. Blocks. An error says why the program cannot
    /// run now.
    pub(super) fn build(&self, mut inputs: BuildInputs) -> Result<Arc<Build>, String> {
        let mut all = format!("{:?}{:?}{:?}", inputs.root, inputs.refusal, inputs.chart);
        let shared = inputs.files.iter().map(|(path, text)| {
            let file = self.share(text);
            all.extend([path.as_str(), "\0", file.id.as_str()]);
            (path.clone(), file.text)
        });
        inputs.files = shared.collect();
        let id = id_of(all.as_bytes());
        if let Some(known) = self.find(&id) {
            return Ok(known);
        }
        let _running = PROGRAM.lock();
        if let Some(known) = self.find(&id) {
            return Ok(known);
        }
        let mut remarks = BuildRemarks::default();
        let result = match inputs.refusal.clone() {
            Some(refusal) => Err(refusal),
            None => match &inputs.chart {
                Some(chart) => chart
                    .render(&inputs, &mut remarks)?
                    .map(|documents| self.with_plain_files(&inputs, chart, &documents)),
                None => kustomize::output_of(&inputs)?.map(|output| {
                    self.split(&inputs.root, output.strip_suffix('\n').unwrap_or(&output).split("\n---\n"))
                }),
            },
        };
        let build = Arc::new(Build::new(id, inputs, result, remarks));
        let KeptBuilds { builds, texts, paths } = &mut *self.0.lock();
        builds.push_front(Arc::clone(&build));
        builds.truncate(MAX_KEPT);
        texts.retain(|_, text| text.strong_count() > 0);
        paths.retain(|id, _| texts.contains_key(id));
        Ok(build)
    }

    /// How many builds are kept.
    pub fn kept(&self) -> usize {
        self.0.lock().builds.len()
    }

    /// The contents of a built file, as long as its build is kept or in use.
    pub(super) fn text(&self, id: &BlobId) -> Option<Arc<[u8]>> {
        self.0.lock().texts.get(id)?.upgrade()
    }

    fn find(&self, id: &BlobId) -> Option<Arc<Build>> {
        let builds = &mut self.0.lock().builds;
        let found = builds.remove(builds.iter().position(|build| build.id == *id)?)?;
        builds.push_front(Arc::clone(&found));
        Some(found)
    }

    fn share(&self, text: &[u8]) -> BuiltFile {
        let id = id_of(text);
        let text = self.text(&id).unwrap_or_else(|| text.into());
        self.0.lock().texts.insert(id.clone(), Arc::downgrade(&text));
        BuiltFile { id, text }
    }

    /// The objects of a chart, and the manifests beside it under their own paths.
    fn with_plain_files(
        &self,
        inputs: &BuildInputs,
        chart: &Chart,
        documents: &[String],
    ) -> OrdMap<TreePath, BuiltFile> {
        let mut files = self.split(&inputs.root, documents.iter().map(String::as_str));
        let plain = inputs.files.iter().filter(|(path, _)| chart.is_plain(path));
        files.extend(plain.map(|(path, text)| (path.clone(), self.share(text))));
        files
    }

    /// Only parses documents that no kept build has.
    fn split<'a>(&self, root: &TreePath, documents: impl Iterator<Item = &'a str>) -> OrdMap<TreePath, BuiltFile> {
        let mut files = OrdMap::new();
        for document in documents {
            let file = self.share(format!("{document}\n").as_bytes());
            let known = self.0.lock().paths.get(&file.id).cloned();
            let read = || Some(path_of(root, &objects(&TreePath::new("output.yaml"), &file.text).first()?.key()));
            // The loader reports a document without a name, and two with the same one.
            let path = known.or_else(read).filter(|path| !files.contains_key(path));
            self.0.lock().paths.extend(path.clone().map(|path| (file.id.clone(), path)));
            files.insert(path.unwrap_or_else(|| join(root, &format!("{DIRECTORY}/{}.yaml", file.id))), file);
        }
        files
    }
}

fn id_of(text: &[u8]) -> BlobId {
    let digest: [u8; 32] = Sha256::digest(text).into();
    BlobId::new(format!("{:032x}", u128::from_be_bytes(*digest.first_chunk().expect("32 bytes"))))
}

/// Runs `work`, which starts the program. The daemon runs it on a blocking thread, and goes on
/// meanwhile. Other callers run it directly, because a command has nothing else to do, and in a
/// simulation nothing may wait.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match Handle::try_current() {
        Ok(runtime) if runtime.runtime_flavor() == RuntimeFlavor::MultiThread => {
            match runtime.spawn_blocking(work).await.map_err(tokio::task::JoinError::try_into_panic) {
                Ok(result) => result,
                Err(Ok(panic)) => std::panic::resume_unwind(panic),
                // The runtime is shutting down.
                Err(Err(_)) => std::future::pending().await,
            }
        }
        Ok(_) | Err(_) => work(),
    }
}
