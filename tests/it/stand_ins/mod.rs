//! The mesh of the tests behaves like the real one. Other tests rely on that.

mod mesh;
