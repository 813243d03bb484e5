//! What Serin assumes about Kubernetes, held against a real control plane.

mod alike;
mod contract;
mod policies;
mod real;
mod workload;
