//! Finds uncommitted changes that the commit of a new version would take along.

use crate::load::load_file;
use crate::rules::Rules;
use crate::{Desired, assemble};
use serin_base::ids::TreePath;
use serin_base::object::ObjectKey;

/// An object that differs between two contents of a file, and is not among the `expected` ones.
pub fn other_change(path: &TreePath, contents: [&[u8]; 2], expected: &[ObjectKey], rules: &Rules) -> Option<ObjectKey> {
    let [before, now] = contents.map(|text| assemble([load_file(path, text, rules)]));
    let object = |desired: &Desired, key: &ObjectKey| desired.objects.get(key).map(|manifest| manifest.object());
    let mut others = before.objects.keys().chain(now.objects.keys()).filter(|key| !expected.contains(key));
    others.find(|key| object(&before, key) != object(&now, key)).cloned()
}
