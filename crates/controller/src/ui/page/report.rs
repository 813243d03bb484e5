//! The HTML file of `serin eval --report`. It loads nothing, and runs only its own script.

use askama::Template;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest as _, Sha256};

use super::{CaseList, ChangeTables, StateBadge};

const STYLE: &str = include_str!("../assets/page.css");
const SCRIPT: &str = include_str!("../assets/cases.js");

#[derive(Template)]
#[template(path = "report.html")]
pub struct ReportPage {
    /// The name of the RolloutAnalysis.
    pub template: String,
    /// What was tested, and when.
    pub origin: String,
    pub verdict: ReportVerdict,
    pub metrics: Vec<MetricVerdict>,
    pub changes: ChangeTables,
    pub cases: CaseList,
}

pub struct MetricVerdict {
    pub verdict: ReportVerdict,
    pub lines: Vec<String>,
}

#[derive(Clone, Copy)]
pub enum ReportVerdict {
    Passed,
    Failed,
    NoResult,
}

impl ReportVerdict {
    fn badge(self) -> StateBadge {
        match self {
            Self::Passed => StateBadge { look: "good", label: "Passed" },
            Self::Failed => StateBadge { look: "bad", label: "Failed" },
            Self::NoResult => StateBadge { look: "alert", label: "No result" },
        }
    }
}

fn script_digest() -> String {
    STANDARD.encode(Sha256::digest(SCRIPT))
}
