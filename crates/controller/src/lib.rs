//! DESCRIPTION

pub mod notification;
pub mod status_reader;
pub mod settings;
pub mod telemetry;
pub mod web;
pub mod ui;
pub mod reconcile;
pub mod simulation;
