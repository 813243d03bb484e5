//! Invalid input gives a clear error, and stops nothing else.

mod cluster;
mod files;
