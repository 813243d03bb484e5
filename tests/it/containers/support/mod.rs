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

/// The file of `serin init` with one case instead of the generated ones. The mock model gives one
/// text to all messages, which would add the wait for an outage to each rejection.
pub(crate) fn with_one_case(generated: &str, assertion: &str) -> String {
    let (start, cases) = generated.split_once("          tests:").unwrap();
    assert!(!cases.contains("---"), "{generated}");
    format!("{start}          tests:\n            - turns: [{{ message: Hello!, assert: [{assertion}] }}]\n")
}
