//! Real repositories, over each protocol.

mod attacks;
mod contract;
mod https;
mod mirror;
mod signatures;
mod ssh;
