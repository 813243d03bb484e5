//! The daemon with files as people save them.

use super::*;
use serin_base::encoding::utf16_files;

#[test]
fn a_promotion_writes_a_utf16_manifest_as_utf8() {
    let saved = |text: String| format!("# größe\n{text}").replace('\n', "\r\n");
    for file in utf16_files(&saved(agent("2.0.0", STEPS))) {
        let mut test = AgentTest::new(STEPS);
        test.run_for(20);
        test.commit([(TreePath::new(AGENT), Some(file))].into());
        test.fetch();
        test.run_for(60);
        assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
        let files = test.repository.files(&test.repository.tip(&test.branch).unwrap());
        assert_eq!(*files[&TreePath::new(AGENT)], *saved(agent("", STEPS).replace("1.0.0", "2.0.0")).as_bytes());
    }
}

#[test]
fn the_status_names_each_document_of_our_group_that_is_not_applied() {
    for (right, wrong) in
        [("PromptPack", "ＰｒｏｍｐｔＰａｃｋ"), ("kind:", "Kind:"), ("kind:", "type:"), (" ", "\u{a0}")]
    {
        let mut test = AgentTest::alone(STEPS);
        test.write("prod/values.yaml", "replicas: 1\n");
        test.write("prod/new.yaml", &pack("prod", "4.0.0").replace(right, wrong));
        test.fetch();
        test.run_for(20);
        let shown = test.main_source().status().not_applied;
        assert!(!shown.is_empty(), "{wrong}");
        assert!(shown.iter().all(|manifest| manifest.message.contains("prod/new.yaml")), "{shown:?}");
    }
}

#[test]
fn many_paths_to_nested_aliases_are_refused_and_other_files_are_applied() {
    let levels = (1..12).map(|i| format!("a{i}: &a{i} [*a{0}, *a{0}, *a{0}]\n", i - 1));
    let bomb = format!("a0: &a0 [x, x]\n{}", levels.collect::<String>());
    let mut test = AgentTest::alone(STEPS);
    let copy = |i| (TreePath::new(format!("prod/a/{i:03}.yaml")), Some(bomb.clone().into_bytes()));
    test.commit((0..200).map(copy).collect());
    test.write("prod/z.yaml", &pack("prod", "4.0.0"));
    test.fetch();
    test.run_for(20);
    assert!(test.live(Kind::PROMPT_PACK, "pack-4-0-0").is_some());
    let shown = test.main_source().status().not_applied;
    assert!(shown.iter().any(|manifest| manifest.message.contains("more files were not read")), "{shown:?}");
}
