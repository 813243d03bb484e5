//! The tables of what has changed in the responses, for the page of a rollout and for a report.

use askama::Template;

use serin_measurement::response_changes::{ChangeRow, ResponseChanges};

#[derive(Template)]
#[template(path = "responses.html")]
pub struct ChangeTables {
    tables: Vec<ChangeTable>,
}

struct ChangeTable {
    metric: String,
    rows: Vec<ChangeRow>,
}

impl ChangeTables {
    /// Takes the name of each metric, with its changes if it has `compareResponses`.
    pub fn new<'a>(metrics: impl Iterator<Item = (&'a str, Option<&'a ResponseChanges>)>) -> Self {
        let table = |(metric, changes): (&str, Option<&ResponseChanges>)| {
            Some(ChangeTable { metric: metric.to_owned(), rows: changes?.rows() })
        };
        Self { tables: metrics.filter_map(table).collect() }
    }
}
