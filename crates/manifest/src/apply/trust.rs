//! Values that Serin takes only from git, because people who may not push can change live objects.

use std::sync::Arc;

use crate::apply::ownership::{SourceView, SourceViews, tracked_by};
use serin_base::ids::SourceName;
use serin_base::object::Object;

impl<'a> SourceViews<'a> {
    /// A RolloutAnalysis, its tests or its judge with the content that it has in git, if a source
    /// contains it. An edit of the live object could let a candidate pass.
    pub fn trusted(&self, live: Arc<Object>) -> Result<Arc<Object>, String> {
        let (key, name) = (live.key(), live.name());
        let kind = &key.kind.kind;
        let loaded = self.0.iter().filter_map(|view| Some((view.source, view.desired?)));
        let containing = loaded.filter(|(_, all)| all.objects.contains_key(&key) || all.invalid.contains(&key));
        // Among several sources, the tracking annotation chooses.
        let found = containing.min_by_key(|(source, _)| (Some(source.as_str()) != tracked_by(&live), *source));
        let Some((_, desired)) = found else {
            return match self.unloaded_owner(&live) {
                Some(owner) => Err(format!("{kind} {name:?}: source {} is not loaded yet", owner.source)),
                None => Ok(live),
            };
        };
        let manifest = desired.objects.get(&key).map(|manifest| manifest.object());
        let manifest = manifest.ok_or_else(|| format!("{kind} {name:?}: the manifest in git is invalid"))?;
        let mut trusted = Object::clone(&live);
        for path in [["spec"].as_slice(), &["data"], &["binaryData"], &["metadata", "annotations"]] {
            trusted.set(path, manifest.at(&format!("/{}", path.join("/"))).cloned().unwrap_or_default());
        }
        Ok(Arc::new(trusted))
    }

    /// The other ServiceAccounts that an agent may run as. `managing` has its manifest.
    ///
    /// Only the source that owns the agent can allow them. An agent that was applied by hand gets
    /// none, because another source could take it over, and give their rights to another image.
    pub fn trusted_accounts(&self, live: &Object, managing: Option<&SourceName>) -> Option<&[String]> {
        let owner = match managing {
            Some(managing) => self.0.iter().find(|view| view.source == managing),
            None => self.unloaded_owner(live).filter(|owner| owner.rules.grants_namespace(live.namespace())),
        };
        owner.map(|owner| owner.rules.service_accounts.as_slice())
    }

    /// Until a source is loaded, the tracking annotation tells what it owns. Later, anybody may
    /// have created an object without a manifest.
    fn unloaded_owner(&self, live: &Object) -> Option<&SourceView<'a>> {
        self.0.iter().find(|view| view.desired.is_none() && Some(view.source.as_str()) == tracked_by(live))
    }
}
