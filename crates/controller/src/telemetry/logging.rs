//! The log on stderr: text on a terminal, JSON elsewhere.

use std::fmt;
use std::fs::File;
use std::io::IsTerminal;
use std::sync::Arc;

use tracing::field::Field;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::MakeExt;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use tracing_subscriber::util::SubscriberInitExt;

use crate::settings::{LogFormat, LogLevel, LogSettings};
use serin_base::text::without_controls;

/// Why the log cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The directives cannot be parsed.
    #[error("invalid log level or directives {directives:?}")]
    Directives {
        directives: String,
        /// Why.
        #[source]
        source: tracing_subscriber::filter::ParseError,
    },
    /// The process already has a log.
    #[error("the log is already started")]
    Started(#[source] tracing_subscriber::util::TryInitError),
}

/// Starts the log of this process, on stderr.
///
/// # Errors
/// If the directives are invalid, or the log is already started.
pub fn start_logging(settings: &LogSettings) -> Result<(), LogError> {
    let is_terminal = std::io::stderr().is_terminal();
    subscriber(settings, is_terminal, std::io::stderr)?.try_init().map_err(LogError::Started)
}

/// Starts the log of this process in a file, as text unless `settings` ask for JSON.
///
/// # Errors
/// As [`start_logging`].
pub fn start_logging_to(settings: &LogSettings, file: File) -> Result<(), LogError> {
    let format = if settings.format == LogFormat::Json { LogFormat::Json } else { LogFormat::Text };
    let settings = LogSettings { format, ..settings.clone() };
    subscriber(&settings, false, Arc::new(file))?.try_init().map_err(LogError::Started)
}

/// The subscriber for `settings`. `is_terminal` decides about colors and [`LogFormat::Auto`].
pub(super) fn subscriber<W>(
    settings: &LogSettings,
    is_terminal: bool,
    writer: W,
) -> Result<Box<dyn tracing::Subscriber + Send + Sync>, LogError>
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let builder = tracing_subscriber::fmt().with_env_filter(filter(&settings.level)?).with_writer(writer);
    // Serin must end properly after its terminal was closed. Reporting that stderr is gone panics.
    let builder = builder.log_internal_errors(false);
    let has_color = is_terminal && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let is_text = settings.format == LogFormat::Text || settings.format == LogFormat::Auto && is_terminal;
    if is_text {
        let fields = debug_fn(write_field).delimited(" ");
        return Ok(Box::new(builder.fmt_fields(fields).with_target(false).with_ansi(has_color).finish()));
    }
    Ok(Box::new(builder.json().flatten_event(true).finish()))
}

/// Writes a field of a text line. Values with spaces are quoted, also those of `%value`. A line
/// break or escape sequence in a value from elsewhere cannot begin a line or control the terminal.
fn write_field(writer: &mut Writer<'_>, field: &Field, value: &dyn fmt::Debug) -> fmt::Result {
    let text = format!("{value:?}");
    if field.name() == "message" {
        writer.write_str(&without_controls(&text))
    } else if text.contains(char::is_whitespace) && !text.starts_with('"') {
        write!(writer, "{field}={text:?}")
    } else {
        write!(writer, "{field}={}", without_controls(&text))
    }
}

/// A plain level applies to Serin. Libraries log warnings and errors only.
fn filter(level: &LogLevel) -> Result<EnvFilter, LogError> {
    // It logs each failed request. Serin reports those that matter, with their purpose.
    const QUIET: &str = "kube_client::client::builder=off";
    let directives = match level {
        LogLevel::Error => format!("error,{QUIET}"),
        LogLevel::Warn => format!("warn,{QUIET}"),
        LogLevel::Info => format!("warn,{QUIET},serin=info"),
        LogLevel::Debug => "warn,serin=debug".to_owned(),
        LogLevel::Trace => "warn,serin=trace".to_owned(),
        LogLevel::Directives(directives) => directives.clone(),
    };
    EnvFilter::try_new(&directives).map_err(|source| LogError::Directives { directives, source })
}
