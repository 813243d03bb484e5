//! The commands, run as programs.

mod adoption;
mod chart;
mod check;
mod commit;
mod connect;
mod demo;
mod diff;
pub(crate) mod doctor;
mod eval;
mod extend;
mod follow;
mod frameworks;
mod gate;
mod help;
mod init;
mod istio;
pub(crate) mod overlay;
mod pack;
mod preview;
pub(crate) mod program;
mod run;
mod servers;
mod settings;
mod status;
mod status_agent;
mod watch;
