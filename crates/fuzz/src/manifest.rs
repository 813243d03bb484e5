//! The loader accepts any file, always gives the same result, and its diagnostics have valid
//! positions.

use serin_base::ids::TreePath;
use serin_manifest::{Namespaces, Rules, assemble, check_references, load_file};

/// A thousand diagnostics, and one with the number of the others.
const MAX_DIAGNOSTICS: usize = 1_001;

/// The message, the hint, and a path of 32 keys.
const MAX_TEXT: usize = 8_000;

/// Panics if that is not so.
pub fn holds(data: &[u8]) {
    let rules = Rules {
        namespaces: Namespaces::Only(["production".to_owned(), "default".to_owned()].into()),
        ..Rules::default()
    };
    for path in ["a.yaml", "a.json"] {
        let path = TreePath::new(path);
        let file = load_file(&path, data, &rules);
        assert_eq!(file, load_file(&path, data, &rules), "the same file is read differently");
        let desired = assemble([file]);
        let (text, ..) = encoding_rs::UTF_8.decode(data);
        // The line breaks of YAML.
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let lines: Vec<&str> = text.split('\n').collect();
        assert!(desired.diagnostics.len() <= MAX_DIAGNOSTICS + 10, "{} diagnostics", desired.diagnostics.len());
        // These include the problems of each `pack.json`.
        let warnings = check_references(&desired, |_| true, |_| Some(data.to_vec()));
        for diagnostic in desired.diagnostics.iter().chain(&warnings) {
            let (line, column) = (diagnostic.position.line, diagnostic.position.column);
            assert!(line >= 1 && column >= 1, "{diagnostic}");
            let line = usize::try_from(line).expect("a number of a line");
            assert!(line <= lines.len(), "{diagnostic}\nbut there are {} lines", lines.len());
            let length = lines[line - 1].chars().count();
            let column = usize::try_from(column).expect("a column");
            assert!(column <= length + 1, "{diagnostic}\nbut the line has {length} characters");
            let rendered = diagnostic.render();
            assert!(rendered.len() <= MAX_TEXT + data.len(), "a text of {} bytes", rendered.len());
            if let Some(snippet) = &diagnostic.snippet {
                assert!(snippet.mark_len >= 1 && snippet.text.chars().count() <= 120, "{snippet:?}");
            }
        }
        for (key, manifest) in &desired.objects {
            assert_eq!(*key, manifest.object().key());
            assert!(rules.grants_kind(&key.kind) && rules.grants_namespace(&key.namespace), "{key} is not allowed");
            assert!(!desired.invalid.contains(key), "{key} is valid and invalid");
            assert!(usize::try_from(manifest.line).is_ok_and(|line| line <= lines.len()), "line {}", manifest.line);
        }
        if desired.objects.is_empty()
            && desired.invalid.is_empty()
            && desired.diagnostics.iter().any(|found| found.is_error())
        {
            assert!(!desired.allows_pruning(), "a file without known objects allows pruning");
        }
    }
}
