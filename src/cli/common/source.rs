//! Which source of the settings a command works on.

use crate::cli::exit::{Failure, usage};
use serin_api::names::ON_EDIT_ANNOTATION;
use serin_base::ids::AgentKey;
use serin_base::spelling::nearest;
use serin_controller::settings::parse_source_name;
use serin_controller::settings::validated::{Settings, SourceSettings};
use serin_manifest::{Desired, OnEdit};

/// Finds the source that `--source` names. Without a name, the settings must have only one source.
pub(crate) fn find_source<'a>(
    sources: &'a [SourceSettings],
    name: Option<&str>,
) -> Result<&'a SourceSettings, Failure> {
    let names = || sources.iter().map(|source| source.options.name.as_str());
    let message = match (name, sources) {
        (None, [only]) => return Ok(only),
        (None, _) => {
            let names: Vec<&str> = names().collect();
            format!("--source is required: the settings have several sources\n  hint: use one of {}", names.join(", "))
        }
        (Some(name), _) => match sources.iter().find(|source| source.options.name.as_str() == name) {
            Some(source) => return Ok(source),
            None => {
                let hint = nearest(name, names()).map(|near| format!("\n  hint: did you mean {near}?"));
                format!("source {name:?} not found in the settings{}", hint.unwrap_or_default())
            }
        },
    };
    Err(usage(message))
}

/// The source that `--source` names. Without a settings file (`config`), the flag gives the name
/// that the source has in the daemon.
pub(crate) fn source_of(
    settings: &Settings,
    config: Option<&str>,
    name: Option<&str>,
) -> Result<SourceSettings, Failure> {
    let Some(name) = name.filter(|_| config.is_none()) else { return find_source(&settings.sources, name).cloned() };
    let name = parse_source_name(name)
        .map_err(|invalid| usage(format!("invalid value {name:?} for --source: {}", invalid.why)))?;
    let mut source = settings.sources[0].clone();
    source.options.name = name;
    Ok(source)
}

/// The note that a command does not know the setting `onEdit` of the source. `live` says which
/// edits of an agent are rolled out now.
pub(crate) fn on_edit_note(desired: &Desired, live: impl Fn(&AgentKey) -> Option<OnEdit>) -> Option<String> {
    let without =
        desired.objects.iter().filter(|(_, manifest)| manifest.object().annotation(ON_EDIT_ANNOTATION).is_none());
    let mut agents = without.filter_map(|(key, _)| key.as_agent());
    let (value, agent) =
        agents.find_map(|agent| Some((live(&agent).filter(|it| *it != OnEdit::Apply)?.as_str(), agent)))?;
    Some(format!("a setting of the source rolls out edits of {agent}; to see that, add --on-edit {value} or --config"))
}
