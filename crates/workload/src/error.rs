//! Why an agent cannot run.

use serin_api::conditions::{ConditionType, Reason};

/// Why an agent cannot run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RenderError {
    /// The framework has no runtime image.
    #[error("no runtime image for framework {framework:?}; set spec.framework.image, or an image in the settings")]
    FrameworkImageUnavailable {
        /// `spec.framework.type`.
        framework: String,
    },
    /// `spec.facades` has no primary facade.
    #[error("spec.facades must have a facade of type websocket, rest, a2a or custom")]
    NoFacade,
    /// The ToolRegistry is in another namespace.
    #[error("ToolRegistry \"{namespace}/{name}\" must be in the namespace of the agent")]
    ToolRegistryCrossNamespace { name: String, namespace: String },
    /// A standalone container cannot get the key of a Provider in another namespace.
    #[error(
        "the pods cannot read the Secret of Provider \"{namespace}/{name}\"; move both to the namespace of the agent"
    )]
    CredentialCrossNamespace {
        /// The name of the Provider.
        name: String,
        namespace: String,
    },
    /// A standalone container needs a Provider that Serin cannot read.
    #[error("Provider {name:?} cannot be read, because the CRD of Providers is not installed; install it")]
    ProviderUnknown {
        /// The name of the reference.
        name: String,
    },
    /// The source of the agent does not allow the ServiceAccount that the agent names.
    #[error(
        "ServiceAccount {name:?} is not allowed; add it to the setting `serviceAccounts` of the source, or remove it from the agent"
    )]
    ServiceAccountNotAllowed { name: String },
    /// The authentication of a tool handler is not supported.
    #[error("tool handler {handler:?}: {why}")]
    ToolAuthUnsupported {
        /// The name of the handler.
        handler: String,
        why: &'static str,
    },
    /// The configuration of a tool handler is invalid.
    #[error("tool handler {handler:?}: {why}")]
    ToolInvalid {
        /// The name of the handler.
        handler: String,
        why: String,
    },
    /// The AgentRuntime has no uid for owner references.
    #[error("the AgentRuntime has no uid, because it was not read from a cluster")]
    NotInCluster,
}

impl RenderError {
    /// The type of the status condition.
    pub fn condition_type(&self) -> ConditionType {
        match self {
            Self::FrameworkImageUnavailable { .. } => ConditionType::FrameworkReady,
            Self::ToolRegistryCrossNamespace { .. } => ConditionType::ToolRegistryReady,
            Self::NoFacade
            | Self::CredentialCrossNamespace { .. }
            | Self::ProviderUnknown { .. }
            | Self::ServiceAccountNotAllowed { .. }
            | Self::ToolAuthUnsupported { .. }
            | Self::ToolInvalid { .. }
            | Self::NotInCluster => ConditionType::DeploymentReady,
        }
    }

    /// The reason of the status condition.
    pub fn condition_reason(&self) -> Reason {
        match self {
            Self::FrameworkImageUnavailable { .. } => Reason::FrameworkImageUnavailable,
            Self::ToolRegistryCrossNamespace { .. } => Reason::ToolRegistryCrossNamespace,
            Self::ToolAuthUnsupported { .. } => Reason::ToolAuthUnsupported,
            Self::NoFacade
            | Self::CredentialCrossNamespace { .. }
            | Self::ProviderUnknown { .. }
            | Self::ServiceAccountNotAllowed { .. }
            | Self::ToolInvalid { .. }
            | Self::NotInCluster => Reason::DeploymentFailed,
        }
    }
}
