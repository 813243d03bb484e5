//! Git's three-way merge of one file.

use git2::MergeFileInput;

/// `ours` with the change from `base` to `theirs`. `None`: the changes conflict.
pub fn merge_file(base: &[u8], ours: &[u8], theirs: &[u8]) -> Option<Vec<u8>> {
    // Unlike the rest of git2, `merge_file` does not initialize the library. This call does.
    git2::Reference::is_valid_name("HEAD");
    let [base, ours, theirs] = [base, ours, theirs].map(|text| {
        let mut input = MergeFileInput::new();
        input.content(text);
        input
    });
    let merged = git2::merge_file(&base, &ours, &theirs, None).ok()?;
    merged.is_automergeable().then(|| merged.content().to_vec())
}
