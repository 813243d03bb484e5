//! The node and the mesh of the tests behave like the real ones. Other tests rely on that.

mod mesh;
mod node;
