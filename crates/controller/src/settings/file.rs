//! Reads the settings file.

use std::sync::Arc;

use super::given::{GivenSettings, GivenValue, SettingOrigin};
use super::list::{Scope, Setting};
use super::problem::{SettingProblem, SettingProblems};
use serin_base::spelling::did_you_mean;
use serin_manifest::{Content, MapEntry, Node, Position, parse_strings};

/// The values in the settings file.
#[derive(Default)]
pub(super) struct SettingsFile {
    /// Settings that are not about a source.
    pub(super) general: GivenSettings,
    /// `defaults`, for all sources.
    pub(super) defaults: GivenSettings,
    /// `sources`, each with the place where it begins.
    pub(super) sources: Vec<(SettingOrigin, GivenSettings)>,
    /// The same for `notifications`.
    pub(super) recipients: Vec<(SettingOrigin, GivenSettings)>,
}

impl SettingsFile {
    /// Parses the file `name`. Invalid fields are added to `problems`, and the others are still
    /// read.
    ///
    /// # Errors
    /// If the file is not YAML. Then it is unknown which settings it has.
    pub(super) fn parse(
        name: &Arc<str>,
        text: &str,
        problems: &mut Vec<SettingProblem>,
    ) -> Result<Self, SettingProblems> {
        let mut file = Self::default();
        let mut reader = Reader { name, problems };
        let root = match parse_strings(text) {
            Ok(root) => root,
            Err(errors) => {
                errors.into_iter().for_each(|error| reader.refuse(error.position, error.message));
                return Err(SettingProblems::new(std::mem::take(problems)));
            }
        };
        let (general, source): (Vec<_>, Vec<_>) = Setting::all().partition(|setting| setting.scope == Scope::General);
        let shared: Vec<_> = source.iter().copied().filter(|setting| setting.scope != Scope::Source).collect();
        let entries = reader.object(&root, "settings");
        let field = |key| entries.iter().find(|entry| entry.key == key);
        // The values of the chart of Serin have the settings in one field.
        let of_chart = field("settings").filter(|_| field("sources").is_none());
        for entry in of_chart.map_or(entries, |entry| reader.object(&entry.value, "settings")) {
            match entry.key.as_str() {
                "defaults" => reader.section(&entry.value, "defaults", "sources[].", &shared, &mut file.defaults),
                "sources" => file.sources.extend(reader.items(entry, &source)),
                "notifications" => file.recipients.extend(reader.items(entry, &source)),
                _ => reader.field(entry, "", &general, &mut file.general),
            }
        }
        Ok(file)
    }
}

struct Reader<'a> {
    name: &'a Arc<str>,
    problems: &'a mut Vec<SettingProblem>,
}

impl Reader<'_> {
    /// Reads a list of objects, each with the place where it begins.
    fn items(&mut self, entry: &MapEntry, settings: &[&'static Setting]) -> Vec<(SettingOrigin, GivenSettings)> {
        let items = self.list(&entry.value, &entry.key).iter();
        let read = |item: &Node| {
            let mut given = GivenSettings::default();
            self.section(item, &entry.key, &format!("{}[].", entry.key), settings, &mut given);
            (self.origin(item.at), given)
        };
        items.map(read).collect()
    }

    /// Reads the object `name`, whose fields are settings with keys that start with `prefix`.
    fn section(
        &mut self,
        node: &Node,
        name: &str,
        prefix: &str,
        settings: &[&'static Setting],
        given: &mut GivenSettings,
    ) {
        for entry in self.object(node, name) {
            self.field(entry, prefix, settings, given);
        }
    }

    fn field(&mut self, entry: &MapEntry, prefix: &str, settings: &[&'static Setting], given: &mut GivenSettings) {
        let key = format!("{prefix}{}", entry.key);
        let section = format!("{key}.");
        if let Some(setting) = settings.iter().find(|setting| setting.key == key) {
            for value in self.values(setting, entry) {
                given.push(setting, value);
            }
        } else if settings.iter().any(|setting| setting.key.starts_with(&section)) {
            self.section(&entry.value, &entry.key, &section, settings, given);
        } else {
            let fields = settings.iter().filter_map(|setting| setting.key.strip_prefix(prefix)?.split('.').next());
            let fields =
                fields.chain(["sources", "defaults", "notifications"].into_iter().filter(|_| prefix.is_empty()));
            let problem = SettingProblem::new(&self.origin(entry.key_at), format!("unknown field `{}`", entry.key));
            self.problems.push(SettingProblem { hint: did_you_mean(&entry.key, fields), ..problem });
        }
    }

    /// The value of a setting: several for a list, `KEY=VALUE` for each entry of a map.
    fn values(&mut self, setting: &Setting, entry: &MapEntry) -> Vec<GivenValue> {
        if setting.is_map() {
            let entries = self.object(&entry.value, &entry.key).iter();
            let value = |entry: &MapEntry| {
                let GivenValue { text, origin } = self.text(&entry.value, &entry.key)?;
                Some(GivenValue { text: format!("{}={text}", entry.key), origin })
            };
            return entries.filter_map(value).collect();
        }
        if !setting.is_list() {
            return self.text(&entry.value, &entry.key).into_iter().collect();
        }
        let items = self.list(&entry.value, &entry.key);
        if items.is_empty() && entry.value.content == Content::List(Vec::new()) {
            self.refuse(entry.value.at, format!("`{}` must not be empty; omit it to use the default", entry.key));
        }
        items.iter().filter_map(|item| self.text(item, &entry.key)).collect()
    }

    /// `null` counts as not set, here and below.
    fn text(&mut self, node: &Node, name: &str) -> Option<GivenValue> {
        match &node.content {
            Content::String(text) => Some(GivenValue { text: text.clone(), origin: self.origin(node.at) }),
            _ => self.expected("a string", node, name),
        }
    }

    fn list<'n>(&mut self, node: &'n Node, name: &str) -> &'n [Node] {
        match &node.content {
            Content::List(items) => items,
            _ => self.expected("a list", node, name).unwrap_or_default(),
        }
    }

    fn object<'n>(&mut self, node: &'n Node, name: &str) -> &'n [MapEntry] {
        match &node.content {
            Content::Map(entries) => entries,
            _ => self.expected("an object", node, name).unwrap_or_default(),
        }
    }

    fn expected<T>(&mut self, what: &str, node: &Node, name: &str) -> Option<T> {
        if node.content != Content::Null {
            self.refuse(node.at, format!("`{name}` must be {what}"));
        }
        None
    }

    fn refuse(&mut self, at: Position, message: String) {
        let problem = SettingProblem::new(&self.origin(at), message);
        self.problems.push(problem);
    }

    fn origin(&self, at: Position) -> SettingOrigin {
        SettingOrigin::File { file: Arc::clone(self.name), line: at.line, column: at.column }
    }
}
