//! What the tests on real containers share. They reach the cluster only through its API server.
//!
//! | File | Has |
//! |---|---|
//! | `cluster` | the connection, `kubectl`, and a namespace for each test |
//! | `faulty` | an agent whose faults a variable turns on |
//! | `installation` | Serin with its repository, and a person's clone |
//! | `outside` | the pod with the git server, the callers, the model and admission webhooks |
//! | `prometheus`, `registry`, `traefik` | these programs in a pod |

pub(crate) mod cluster;
pub(crate) mod faulty;
pub(crate) mod installation;
pub(crate) mod outside;
pub(crate) mod prometheus;
pub(crate) mod registry;
pub(crate) mod traefik;
