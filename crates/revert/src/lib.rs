//! DESCRIPTION

pub mod render;
pub mod blame;
