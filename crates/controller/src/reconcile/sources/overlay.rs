//! The `OverlayView` of each agent. It is cached, because computing it can take builds.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::reconcile::sources::{LoadedCommit, Source};
use serin_api::Version;
use serin_base::ids::{AgentKey, BlobId};
use serin_base::object::ObjectKey;
use serin_engine::input::world::World;
use serin_engine::{MovedBase, OverlayView};
use serin_revert::render::{WriteFailure, blocking};

/// The last view of each agent that has needed builds, with its cache key. The key is `None` while
/// the builds have not ended.
#[derive(Default)]
pub(super) struct OverlayViews(Mutex<BTreeMap<AgentKey, (Option<MadeFor>, OverlayView)>>);

/// The build, and whether the agent has a candidate.
type MadeFor = (BlobId, bool);

impl Source {
    /// The agents with a cached view. A change of the build's inputs can affect them even if their
    /// manifests are unchanged.
    pub(crate) fn agents_with_views(&self, loaded: &LoadedCommit) -> Vec<AgentKey> {
        let mut all = self.overlay_views.0.lock();
        all.retain(|agent, _| loaded.contains(&ObjectKey::agent(agent)) || !loaded.desired.allows_pruning());
        all.keys().cloned().collect()
    }

    /// During a rollout, this waits for no build.
    pub(crate) async fn overlay_view(&self, loaded: &LoadedCommit, world: &World) -> OverlayView {
        let agent = world.agent.agent_key();
        let manifest = loaded.desired.objects.get(&ObjectKey::agent(&agent));
        let Some((overlay, manifest)) = loaded.overlay.clone().zip(manifest.cloned()) else {
            return OverlayView::default();
        };
        let hidden = overlay.hidden_fields(&manifest.file);
        let made_for = (overlay.build.id.clone(), world.agent.at("/spec/rollout/candidate").is_some());
        let known = self.overlay_views.0.lock().get(&agent).cloned();
        match known {
            Some((then, view)) if then.as_ref() == Some(&made_for) => return view,
            _ if world.state.active.is_some() || self.decided_directory().is_none() => {
                return OverlayView { hidden, moved: None, unwritable: known.and_then(|(_, view)| view.unwritable) };
            }
            _ => {}
        }
        let (is_on_trial, has_patches) = (made_for.1, overlay.has_patches(&manifest.file));
        if !is_on_trial && !has_patches {
            self.overlay_views.0.lock().remove(&agent);
            return OverlayView::default();
        }
        let found = blocking(move || {
            let moved = overlay.reveal_base(&manifest.file)?;
            if is_on_trial {
                overlay.check_writable(&manifest.file, &manifest.object())?;
            }
            Ok(moved.map(|(_, agent)| MovedBase {
                title: Version::references_of(agent.spec())
                    .with_candidate(&agent.spec()["rollout"]["candidate"])
                    .name(),
                spec: agent.spec().clone(),
            }))
        });
        let found: Result<_, WriteFailure> = found.await;
        let is_final = !matches!(found, Err(WriteFailure::Machine(_)));
        let view = OverlayView {
            hidden,
            unwritable: found.as_ref().err().map(ToString::to_string),
            moved: found.ok().flatten(),
        };
        self.overlay_views.0.lock().insert(agent, (is_final.then_some(made_for), view.clone()));
        view
    }
}
