use std::collections::BTreeMap;
use std::sync::Arc;

use futures::executor::block_on;
use futures::{FutureExt, StreamExt};
use jiff::Timestamp;

use super::person::RevertError;
use super::*;
use crate::{Author, NewCommit, Publication, PublishOutcome, Repository, RepositoryError, Revision};
use serin_base::ids::{BranchName, CommitSha, TreePath};

fn main() -> BranchName {
    BranchName::new("main")
}

fn repository() -> SimulatedRepository {
    SimulatedRepository::new("simulated", Revision::Branch(main()))
}

fn publication(parent: &CommitSha, text: &str) -> Publication {
    let edits = BTreeMap::from([(TreePath::new("a.yaml"), Some(text.as_bytes().to_vec()))]);
    let author = Author { name: "Serin".to_owned(), email: "serin@example.com".to_owned() };
    let commit = NewCommit { message: "promote a".to_owned(), author, at: Timestamp::UNIX_EPOCH, edits };
    Publication { branch: main(), expected_tip: Some(parent.clone()), commits: vec![commit] }
}

fn text(repository: &SimulatedRepository, path: &str) -> Option<String> {
    let files = repository.files(&repository.tip(&main())?);
    files.get(&TreePath::new(path)).map(|bytes: &Arc<[u8]>| String::from_utf8_lossy(bytes).into_owned())
}

fn lost() -> RepositoryError {
    RepositoryError::Unreachable { address: "simulated".to_owned(), why: "lost".to_owned() }
}

#[test]
fn the_same_commits_have_the_same_ids() {
    let log = || {
        let repository = repository();
        let person = repository.person("Ada");
        let first = person.write(&main(), "a.yaml", "1");
        person.write(&main(), "b.yaml", "2");
        person.revert(&main(), &first).unwrap();
        repository.log(&main())
    };
    assert_eq!(log(), log());
    assert!(log().iter().all(|commit| commit.sha.as_str().len() == 40));
}

#[test]
fn a_revert_restores_files_unless_they_have_changed_since() {
    let repository = repository();
    let person = repository.person("Ada");
    person.write(&main(), "a.yaml", "1");
    let second = person.write(&main(), "a.yaml", "2");
    person.write(&main(), "b.yaml", "untouched");
    person.revert(&main(), &second).unwrap();
    assert_eq!(text(&repository, "a.yaml").as_deref(), Some("1"));
    assert_eq!(text(&repository, "b.yaml").as_deref(), Some("untouched"));
    let path = TreePath::new("a.yaml");
    assert_eq!(person.revert(&main(), &second), Err(RevertError::Conflict { path, commit: second }));
}

#[test]
fn a_push_whose_answer_was_lost_is_found_by_the_next_push() {
    let repository = repository();
    let parent = repository.person("Ada").write(&main(), "a.yaml", "1");
    block_on(repository.fetch()).unwrap();
    repository.inject_faults(|_| GitFault::FailAfter(lost()));
    let publication = publication(&parent, "2");
    assert_eq!(block_on(repository.publish(&publication)), Err(lost()));
    assert_eq!(text(&repository, "a.yaml").as_deref(), Some("2"));
    repository.clear_faults();
    let tip = repository.tip(&main()).unwrap();
    assert_eq!(block_on(repository.publish(&publication)), Ok(PublishOutcome::Published(vec![tip])));
    assert_eq!(repository.log(&main()).len(), 2);
}

#[test]
fn a_failure_before_the_call_changes_nothing() {
    let repository = repository();
    let parent = repository.person("Ada").write(&main(), "a.yaml", "1");
    block_on(repository.fetch()).unwrap();
    repository.inject_faults(|_| GitFault::FailBefore(lost()));
    assert_eq!(block_on(repository.publish(&publication(&parent, "2"))), Err(lost()));
    assert_eq!(repository.tip(&main()), Some(parent));
}

#[test]
fn a_commit_that_was_pushed_first_stays() {
    let repository = repository();
    let parent = repository.person("Ada").write(&main(), "a.yaml", "1");
    block_on(repository.fetch()).unwrap();
    repository.inject_faults(|call| match call {
        GitCall::Publish(_) => GitFault::RivalPush,
        _ => GitFault::None,
    });
    let outcome = block_on(repository.publish(&publication(&parent, "2"))).unwrap();
    assert_eq!(outcome, PublishOutcome::RemoteMoved { found: repository.tip(&main()) });
    assert_eq!(text(&repository, "rival/1").as_deref(), Some("first\n"));
    assert_eq!(text(&repository, "a.yaml").as_deref(), Some("1"));
}

#[test]
fn a_stale_fetch_returns_an_older_commit() {
    let repository = repository();
    let person = repository.person("Ada");
    let first = person.write(&main(), "a.yaml", "1");
    let second = person.write(&main(), "a.yaml", "2");
    repository.inject_faults(|_| GitFault::StaleFetch(1));
    assert_eq!(block_on(repository.fetch()), Ok(first.clone()));
    repository.inject_faults(|_| GitFault::StaleFetch(9));
    assert_eq!(block_on(repository.fetch()), Ok(first));
    repository.clear_faults();
    assert_eq!(block_on(repository.fetch()), Ok(second));
}

#[test]
fn a_fault_can_push_as_a_person() {
    let repository = repository();
    let person = repository.person("Ada");
    person.write(&main(), "a.yaml", "1");
    repository.inject_faults({
        let person = person.clone();
        move |_| {
            person.write(&main(), "b.yaml", "meanwhile");
            GitFault::None
        }
    });
    block_on(repository.fetch()).unwrap();
    assert_eq!(text(&repository, "b.yaml").as_deref(), Some("meanwhile"));
}

#[test]
fn each_mirror_has_only_the_commits_that_it_fetched() {
    let one = repository();
    let tip = one.person("Ada").write(&main(), "a.yaml", "1");
    let other = one.following(Revision::Branch(main()));
    block_on(one.fetch()).unwrap();
    assert_eq!(block_on(one.contains(&tip, &tip)), Ok(true));
    assert_eq!(block_on(other.contains(&tip, &tip)), Ok(false));
}

#[test]
fn a_push_wakes_the_reader() {
    let repository = repository();
    let mut changes = repository.changes();
    assert_eq!(changes.next().now_or_never(), None);
    repository.person("Ada").write(&main(), "a.yaml", "1");
    assert_eq!(changes.next().now_or_never(), Some(Some(())));
    assert_eq!(changes.next().now_or_never(), None);
}
