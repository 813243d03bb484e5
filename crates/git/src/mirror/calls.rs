//! Runs the calls of a [`Mirror`] on threads, because git and libgit2 block.
//!
//! Reads run on the blocking threads of tokio. A call that changes the mirror may wait for the
//! network, so it gets a thread of its own, which does not delay the shutdown of the runtime.

use std::sync::Arc;
use std::thread;

use git2::Repository;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use super::Mirror;
use super::store::MirrorStore;
use crate::RepositoryError;
use crate::error;
use crate::error::GitFailure;
use crate::objects::ReadFailure;

/// Runs a call that changes the mirror. Such calls run one after the other. A caller that is
/// dropped does not stop its call.
pub(super) async fn change<T, F>(store: Arc<MirrorStore>, work: F) -> Result<T, RepositoryError>
where
    T: Send + 'static,
    F: FnOnce(&MirrorStore) -> Result<T, GitFailure> + Send + 'static,
{
    let writer = Arc::clone(&store.writer).lock_owned().await;
    let (sender, result) = oneshot::channel();
    let changing = Arc::clone(&store);
    let run = move || {
        let done = work(&changing).map_err(|failure| changing.error(failure));
        // The caller may close the mirror as soon as it has the result.
        drop((writer, changing));
        // The caller may be gone.
        let _sent = sender.send(done);
    };
    if let Err(error) = thread::Builder::new().name("serin-git".to_owned()).spawn(run) {
        return Err(store.broken(&format!("cannot start a thread: {error}")));
    }
    result.await.unwrap_or_else(|_| Err(store.broken("the call panicked")))
}

impl Mirror {
    /// See [`change`].
    pub(super) async fn change<T, F>(&self, work: F) -> Result<T, RepositoryError>
    where
        T: Send + 'static,
        F: FnOnce(&MirrorStore) -> Result<T, GitFailure> + Send + 'static,
    {
        if let Some(issuer) = &self.issuer {
            let address = self.store.remote.address.to_string();
            let token = issuer.token().await.map_err(|why| RepositoryError::Credentials { address, why })?;
            *self.store.remote.issued.lock() = Some(token);
        }
        change(Arc::clone(&self.store), work).await
    }

    /// Runs a read. If the mirror is damaged, replaces it and reads again.
    pub(super) async fn read_mirror<T, F>(&self, work: F) -> Result<Result<T, ReadFailure>, RepositoryError>
    where
        T: Send + 'static,
        F: Fn(&Repository) -> Result<T, ReadFailure> + Clone + Send + 'static,
    {
        let (store, first_work) = (Arc::clone(&self.store), work.clone());
        let first = spawn_blocking(move || {
            let mirror = store.directory.repository()?;
            match first_work(&mirror) {
                Err(ReadFailure::UnknownCommit(_)) if !store.is_complete(&mirror) => {
                    Err(ReadFailure::Damage("the mirror is not complete".to_owned()))
                }
                result => result,
            }
        });
        match first.await.map_err(|panic| self.store.broken(&panic.to_string()))? {
            Err(ReadFailure::Damage(_)) => self.change(move |store| store.read_again(work)).await,
            result => Ok(result),
        }
    }

    /// Runs a read. If the result may come from missing history, fetches the full history and reads
    /// again.
    pub(super) async fn read_with_history<T, F>(
        &self,
        work: F,
        may_lack_history: fn(&Result<T, ReadFailure>) -> bool,
    ) -> Result<Result<T, ReadFailure>, RepositoryError>
    where
        T: Send + 'static,
        F: Fn(&Repository) -> Result<T, ReadFailure> + Clone + Send + 'static,
    {
        let found = self.read_mirror(work.clone()).await?;
        let store = Arc::clone(&self.store);
        if !may_lack_history(&found) || !spawn_blocking(move || store.is_shallow()).await.unwrap_or(false) {
            return Ok(found);
        }
        self.change(move |store| {
            store.repairing(|mirror| store.fetch_history(mirror))?;
            store.read_again(&work)
        })
        .await
    }
}

impl MirrorStore {
    /// An error of this machine.
    pub(super) fn broken(&self, why: &str) -> RepositoryError {
        self.error(error::mirror_error(&self.remote.address, why).into())
    }
}
