//! The measurements of a metric over time, as the coordinates of an SVG picture.

use jiff::Timestamp;

use crate::ui::page::StateBadge;
use serin_api::{Evidence, Standing, SuccessCondition};
use serin_measurement::records::{MetricRecord, TakenMeasurement};
use serin_measurement::summary::AnalysisPlace;
use serin_report::history::MetricHistory;
use serin_report::view::AgentView;

/// The area of the values in the picture. `plot.html` has the same numbers.
const LEFT: f64 = 64.0;
const RIGHT: f64 = 384.0;
const TOP: f64 = 24.0;
const BOTTOM: f64 = 136.0;

/// With more measurements, only the failed ones and the last one have a mark.
const MAX_MARKS: usize = 40;

/// How many measurements the table below a picture has.
const MAX_ROWS: usize = 20;

pub(super) struct MetricPlot<'a> {
    pub(super) record: &'a MetricRecord,
    /// The step, or the background.
    pub(super) place: String,
    pub(super) badge: StateBadge,
    /// The last value.
    pub(super) value: String,
    /// The `points` of the line.
    pub(super) line: String,
    pub(super) marks: Vec<PlotMark>,
    /// The least and the greatest value, each with its height.
    pub(super) levels: Vec<(f64, String)>,
    pub(super) threshold: Option<ThresholdLine>,
    /// The times of the first and the last measurement.
    pub(super) times: [String; 2],
    pub(super) verdict: Option<VerdictProgress>,
}

pub(super) struct PlotMark {
    pub(super) x: f64,
    pub(super) y: f64,
    pub(super) passed: bool,
}

pub(super) struct ThresholdLine {
    pub(super) y: f64,
    pub(super) label: String,
    /// Top and height of the area in which values fail.
    pub(super) failing: Option<(f64, f64)>,
}

pub(super) struct VerdictProgress {
    pub(super) evidence: Evidence,
    pub(super) limit: Option<u64>,
    /// Each standing from bad to good, and whether the verdict has it.
    pub(super) scale: [(&'static str, bool); 5],
}

impl<'a> MetricPlot<'a> {
    /// `active` is the agent, while the rollout is in progress.
    pub(super) fn new(MetricHistory { step, record }: &'a MetricHistory, active: Option<&AgentView>) -> Self {
        let condition = SuccessCondition::parse(&record.condition).ok();
        let limit = condition.as_ref().map(|condition| condition.threshold().get());
        let values = || record.last.iter().map(|taken| taken.value.get()).chain(limit);
        let (least, most) = (values().fold(f64::MAX, f64::min), values().fold(f64::MIN, f64::max));
        let y = |value: f64| between(BOTTOM, TOP, share(value, least, most));
        let times = || record.last.iter().map(|taken| taken.at);
        let ends = [times().min(), times().max()];
        let [first, last] = ends.map(|at| at.unwrap_or_default().as_duration().as_secs_f64());
        let mark = |taken: &TakenMeasurement| PlotMark {
            x: between(LEFT, RIGHT, share(taken.at.as_duration().as_secs_f64(), first, last)),
            y: y(taken.value.get()),
            passed: taken.passed,
        };
        let mut marks: Vec<PlotMark> = record.last.iter().map(mark).collect();
        let line = marks.iter().map(|mark| format!("{},{}", mark.x, mark.y)).collect::<Vec<_>>().join(" ");
        let newest = marks.pop();
        marks.retain(|mark| !mark.passed || record.last.len() <= MAX_MARKS);
        marks.extend(newest);
        let mut levels: Vec<_> = [least, most].into_iter().map(|value| (y(value), number(value))).collect();
        levels.dedup_by_key(|(_, label)| label.clone());
        levels.retain(|_| least <= most);
        let clock = |at: Option<Timestamp>| at.map(|at| at.strftime("%H:%M:%S").to_string()).unwrap_or_default();
        Self {
            record,
            place: match AnalysisPlace::from_stored(*step) {
                AnalysisPlace::Step(number) => format!("step {number}"),
                AnalysisPlace::Background => "in the background".to_owned(),
            },
            badge: badge(record),
            value: record.last.last().map(|taken| number(taken.value.get())).unwrap_or_default(),
            line,
            marks,
            levels,
            threshold: condition.map(|condition| ThresholdLine::new(&condition, y(condition.threshold().get()))),
            times: ends.map(clock),
            verdict: record.evidence().map(|evidence| {
                VerdictProgress::new(evidence, active.and_then(|view| view.sample_limit(&record.name)))
            }),
        }
    }

    /// The last measurements, newest first.
    pub(super) fn rows(&self) -> impl Iterator<Item = &TakenMeasurement> {
        self.record.last.iter().rev().take(MAX_ROWS)
    }
}

impl ThresholdLine {
    fn new(condition: &SuccessCondition, y: f64) -> Self {
        let (text, margin) = (condition.to_string(), 14.0);
        let rule = text.split_once(']').map_or("", |(_, rule)| rule.trim());
        let below =
            |is_lower_limit| if is_lower_limit { (y, BOTTOM + margin - y) } else { (TOP - margin, y - TOP + margin) };
        Self { y, label: format!("must be {rule}"), failing: condition.is_lower_limit().map(below) }
    }
}

impl VerdictProgress {
    fn new(evidence: Evidence, limit: Option<u64>) -> Self {
        let is = |standings: &[Standing]| standings.contains(&evidence.standing);
        let scale = [
            ("failed", is(&[Standing::Failed])),
            ("leans to fail", is(&[Standing::LeansToFail])),
            ("undecided", is(&[Standing::Undecided, Standing::Held])),
            ("leans to pass", is(&[Standing::LeansToPass])),
            ("passed", is(&[Standing::Passed])),
        ];
        Self { evidence, limit, scale }
    }
}

fn badge(record: &MetricRecord) -> StateBadge {
    let (look, label) = match (record.last.last(), record.evidence().map(|evidence| evidence.standing)) {
        (None, _) => ("later", "No value"),
        (Some(last), _) if !last.passed => ("bad", "Failed"),
        (_, Some(Standing::LeansToPass | Standing::LeansToFail)) => ("busy", "Sampling"),
        (Some(last), standing) if last.is_held() || standing == Some(Standing::Undecided) => ("pause", "Undecided"),
        (Some(_), _) => ("good", "Passed"),
    };
    StateBadge { look, label }
}

/// Where a value lies from `least` to `most`, from 0 to 1. Halves the values first, so that their
/// difference cannot overflow.
fn share(value: f64, least: f64, most: f64) -> f64 {
    let range = most / 2.0 - least / 2.0;
    if range > 0.0 { (value / 2.0 - least / 2.0) / range } else { 0.5 }
}

fn between(from: f64, to: f64, share: f64) -> f64 {
    ((from + (to - from) * share) * 10.0).round() / 10.0
}

/// A value with four significant digits, short enough for an axis.
fn number(value: f64) -> String {
    let rounded: f64 = format!("{value:.3e}").parse().unwrap_or(value);
    if rounded == 0.0 || (1e-3..1e6).contains(&rounded.abs()) { rounded.to_string() } else { format!("{value:.1e}") }
}
