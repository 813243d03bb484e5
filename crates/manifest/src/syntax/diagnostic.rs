//! A problem in a manifest, with file, line and hint.

use std::fmt;

use serin_base::encoding::decode_lossy;
use serin_base::ids::TreePath;
use serin_base::object::ObjectKey;
use serin_base::text::without_controls;

use super::secrecy::may_contain_secret;
use super::source_text::{Lines, Position, Snippet};

/// The number of diagnostics that one check reports about one object. Bounds the memory for hostile
/// files.
pub(crate) const MAX_DIAGNOSTICS: usize = 200;

/// The hint for a string that YAML reads as another type. The loader adds the string in quotes.
pub(crate) const QUOTE_IT: &str = "write it in quotes";

/// Whether the object can be applied all the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DiagnosticSeverity {
    /// The object is not applied, and the live object is left unchanged.
    Error,
    /// The object is applied, but most likely does not do what the author wants.
    Warning,
}

impl DiagnosticSeverity {
    /// `error` or `warning`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warning => "warning",
        }
    }
}

/// The rule of `serin check` that a manifest breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CheckRule {
    /// The file is too large, not text, or a link.
    File,
    /// The document is not valid YAML or JSON.
    Syntax,
    /// The document is not a Kubernetes object.
    NotAnObject,
    /// The settings of the source do not allow the kind or the namespace.
    NotGranted,
    /// The kind has no such field.
    UnknownField,
    /// The value of a field is invalid.
    InvalidField,
    /// A required field is missing.
    MissingField,
    /// Two manifests have the same name.
    Duplicate,
    /// Two agents need a Deployment of the same name.
    Conflict,
    /// This version of Serin does not support the field.
    Unsupported,
    /// Agents use the PromptPack version, so it cannot change.
    PackInUse,
    /// A ValidatingAdmissionPolicy denies the object, or could not be evaluated.
    Policy,
    /// The manifest is valid, but most likely does not do what the author wants.
    Suspicious,
    // An annotation can turn off the rules from here on.
    /// The manifest refers to something that the other manifests do not have.
    UnresolvedReference,
    /// The last step leaves little time under full load.
    SuddenPromotion,
    /// The number of pods cannot deliver the weight.
    UnreachableWeight,
    /// The candidate has no pods during an analysis.
    NothingToMeasure,
    /// Sticky sessions have no effect with this traffic routing.
    StickySession,
    /// Rollouts start by themselves, and wait for a person.
    WaitsForPerson,
    /// One failed measurement fails an analysis.
    SingleFailure,
    /// A query selects a label that the series does not have.
    MissingLabel,
    /// A query covers more time than the candidate has had traffic.
    LongWindow,
    /// An earlier rollout has rejected the candidate.
    RejectedBefore,
    /// An edit of the version is not rolled out step by step.
    SkipsSteps,
    /// The PromptKit runtime cannot use the prompt pack.
    InvalidPack,
    /// The agent has no Provider.
    NoProvider,
    /// The facade of the agent admits no caller.
    NoCallers,
    /// Omnia's facade or runtime does not do what the manifest suggests.
    RuntimeLimit,
    /// A metric measures the candidate of another agent.
    OtherAgent,
    /// No trigger of KEDA starts an agent without pods.
    NeverWakesUp,
    /// The routes of the mesh do not split the requests to the agent's Service.
    MeshHosts,
}

impl CheckRule {
    /// The rules up to [`Self::SkipsSteps`]. The length is part of the type, so later rules are not
    /// in it.
    pub(crate) const ALL: [Self; 24] = [
        Self::File,
        Self::Syntax,
        Self::NotAnObject,
        Self::NotGranted,
        Self::UnknownField,
        Self::InvalidField,
        Self::MissingField,
        Self::Duplicate,
        Self::Conflict,
        Self::Unsupported,
        Self::PackInUse,
        Self::Policy,
        Self::Suspicious,
        Self::UnresolvedReference,
        Self::SuddenPromotion,
        Self::UnreachableWeight,
        Self::NothingToMeasure,
        Self::StickySession,
        Self::WaitsForPerson,
        Self::SingleFailure,
        Self::MissingLabel,
        Self::LongWindow,
        Self::RejectedBefore,
        Self::SkipsSteps,
    ];

    /// All rules.
    pub fn all() -> impl Iterator<Item = Self> {
        let later = [
            Self::InvalidPack,
            Self::NoProvider,
            Self::NoCallers,
            Self::RuntimeLimit,
            Self::OtherAgent,
            Self::NeverWakesUp,
            Self::MeshHosts,
        ];
        Self::ALL.into_iter().chain(later)
    }

    /// Whether manifests that break the rule are applied all the same.
    pub fn severity(self) -> DiagnosticSeverity {
        if self < Self::Suspicious { DiagnosticSeverity::Error } else { DiagnosticSeverity::Warning }
    }

    /// Whether an annotation can turn the rule off.
    pub(crate) fn is_optional(self) -> bool {
        self > Self::Suspicious
    }

    /// The name in reports and metrics. It stays the same from version to version.
    pub fn as_str(self) -> &'static str {
        self.name_and_summary().0
    }

    /// What the rule reports, as a sentence.
    pub fn summary(self) -> &'static str {
        self.name_and_summary().1
    }

    fn name_and_summary(self) -> (&'static str, &'static str) {
        match self {
            Self::File => ("file", "The file cannot be read as a manifest."),
            Self::Syntax => ("syntax", "The document is not valid YAML or JSON."),
            Self::NotAnObject => ("not-an-object", "The document is not a Kubernetes object."),
            Self::NotGranted => {
                ("not-granted", "The settings of the source do not allow this kind, namespace or ServiceAccount.")
            }
            Self::UnknownField => ("unknown-field", "The kind has no such field."),
            Self::InvalidField => ("invalid-field", "The value of the field is invalid."),
            Self::MissingField => ("missing-field", "A required field is missing."),
            Self::Duplicate => ("duplicate", "Two manifests describe the same object."),
            Self::Conflict => ("conflict", "Two agents need a Deployment of the same name."),
            Self::Unsupported => ("unsupported", "This version of Serin does not support this field."),
            Self::PackInUse => ("pack-in-use", "Agents use this version of the PromptPack, so it cannot change."),
            Self::Policy => ("policy", "A ValidatingAdmissionPolicy denies the object, or could not be evaluated."),
            Self::Suspicious => ("suspicious", "The manifest is valid, but most likely not what you want."),
            Self::UnresolvedReference => {
                ("unresolved-reference", "The manifest refers to something that the other manifests do not have.")
            }
            Self::SuddenPromotion => ("sudden-promotion", "The last step leaves little time under full load."),
            Self::UnreachableWeight => ("unreachable-weight", "The number of pods cannot deliver the weight."),
            Self::NothingToMeasure => ("nothing-to-measure", "The candidate has no pods during an analysis."),
            Self::StickySession => ("sticky-session", "Sticky sessions have no effect with this traffic routing."),
            Self::WaitsForPerson => ("waits-for-person", "Rollouts start by themselves, and wait for a person."),
            Self::SingleFailure => ("single-failure", "One failed measurement fails the analysis."),
            Self::MissingLabel => ("missing-label", "The query selects a label that the series does not have."),
            Self::LongWindow => ("long-window", "The query covers more time than the candidate has had traffic."),
            Self::RejectedBefore => ("rejected-before", "An earlier rollout has rejected the candidate."),
            Self::SkipsSteps => {
                ("skips-steps", "The edit replaces all pods at once, without the steps of the rollout.")
            }
            Self::InvalidPack => ("invalid-pack", "The agent cannot answer with this prompt pack."),
            Self::NoProvider => ("no-provider", "The agent has no model to ask."),
            Self::NoCallers => ("no-callers", "The agent refuses all callers."),
            Self::RuntimeLimit => {
                ("runtime-limit", "Omnia's facade or runtime does not do what the manifest suggests.")
            }
            Self::OtherAgent => ("other-agent", "The metric measures the candidate of another agent."),
            Self::NeverWakesUp => ("never-wakes-up", "No trigger starts the agent after it has scaled to zero."),
            Self::MeshHosts => ("mesh-hosts", "The routes do not split the requests to the agent's Service."),
        }
    }
}

/// One problem in one file.
///
/// Ordered by file and position, so that the same files always give the same report.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Diagnostic {
    pub file: TreePath,
    /// Line and column in the file.
    pub position: Position,
    /// Whether the object can be applied all the same.
    pub severity: DiagnosticSeverity,
    /// The rule that the manifest breaks.
    pub rule: CheckRule,
    /// The object, if the document names one.
    pub object: Option<ObjectKey>,
    /// The field, such as `spec.rollout.steps[1].setWieght`; empty for the whole document.
    pub field: String,
    /// What is wrong.
    pub message: String,
    /// How to fix it.
    pub hint: Option<String>,
    /// The source line. `None` if the line may show a value of a Secret.
    pub snippet: Option<Snippet>,
}

impl Diagnostic {
    /// Whether it says that the source may not apply objects of this kind.
    pub fn is_kind_refused(&self) -> bool {
        self.rule == CheckRule::NotGranted && self.field.rsplit('.').next() == Some("kind")
    }

    /// A diagnostic about one document. The loader adds the file, the object and the source line.
    pub fn new(position: Position, rule: CheckRule, field: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            file: TreePath::new(""),
            position,
            severity: rule.severity(),
            rule,
            object: None,
            field: field.into(),
            message: message.into(),
            hint: None,
            snippet: None,
        }
    }

    /// A diagnostic about a whole file.
    pub fn of_file(file: &TreePath, position: Position, message: impl Into<String>) -> Self {
        Self { file: file.clone(), ..Self::new(position, CheckRule::File, "", message) }
    }

    /// Adds how to fix the problem.
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// Adds the source line from the `contents` of its file, unless they may have a Secret.
    pub fn with_line_of(self, contents: &[u8]) -> Self {
        let text = decode_lossy(contents);
        let is_shown = !may_contain_secret(&text) && !text.contains("secretGenerator");
        Self { snippet: Snippet::of(&Lines::new(&text), self.position).filter(|_| is_shown), ..self }
    }

    /// Whether the object is not applied.
    pub fn is_error(&self) -> bool {
        self.severity == DiagnosticSeverity::Error
    }

    /// The column after the last marked character. `None` without a source line.
    pub fn end_column(&self) -> Option<u32> {
        let length = u32::try_from(self.snippet.as_ref()?.mark_len).ok()?;
        Some(self.position.column.saturating_add(length))
    }

    /// The diagnostic as text: position and message, the marked source line, the hint.
    pub fn render(&self) -> String {
        let mut text = self.to_string();
        if let Some(snippet) = &self.snippet {
            let number = self.position.line.to_string();
            let margin = " ".repeat(number.len());
            let (indent, mark) = (" ".repeat(snippet.mark), "^".repeat(snippet.mark_len));
            text.extend(["\n  ", &number, " | ", &snippet.text, "\n  ", &margin, " | ", &indent, &mark]);
        }
        if let Some(hint) = &self.hint {
            text.extend(["\n  hint: ", &without_controls(hint)]);
        }
        text
    }
}

impl fmt::Display for Diagnostic {
    /// One line: `clusters/prod/agent.yaml:14:9: warning: spec.rollout.steps[2]: message`. It ends
    /// with the name of the rule if an annotation can turn the rule off.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}: ", without_controls(self.file.as_str()), self.position.line, self.position.column)?;
        if self.severity == DiagnosticSeverity::Warning {
            f.write_str("warning: ")?;
        }
        if !self.field.is_empty() {
            write!(f, "{}: ", without_controls(&self.field))?;
        }
        f.write_str(&without_controls(&self.message))?;
        if self.rule.is_optional() { write!(f, " [{}]", self.rule.as_str()) } else { Ok(()) }
    }
}
