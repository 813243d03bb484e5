//! What all other crates share: names and units, Kubernetes objects and commits as plain data, and
//! texts for people. It reads and writes nothing.

pub mod ids;
pub mod chain;
pub mod encoding;
pub mod characters;
pub mod spelling;
pub mod text;
pub mod object;
pub mod packed;
pub mod commit;
pub mod defaults;
