//! The names that the API server declares for all expressions.

use std::collections::BTreeSet;
use std::sync::LazyLock;

/// The functions and macros of Kubernetes 1.34, without the names of their libraries. Serin cannot
/// evaluate all of them.
pub(super) static FUNCTIONS: LazyLock<BTreeSet<&str>> = LazyLock::new(|| {
    let by_topic = [
        "has all exists exists_one existsOne filter map transformList transformMap transformMapEntry",
        "bool bytes double duration dyn int string timestamp type uint size",
        "getDate getDayOfMonth getDayOfWeek getDayOfYear getFullYear getHours getMilliseconds getMinutes getMonth",
        "getSeconds",
        "of ofNonZeroValue none hasValue value or orValue optMap optFlatMap first last unwrap unwrapOpt",
        "charAt contains endsWith format indexOf join lastIndexOf lowerAscii quote replace split startsWith",
        "substring trim upperAscii matches find findAll",
        "isSorted max min sum distinct flatten range reverse slice sort sortBy equivalent intersects",
        "quantity isQuantity add sub sign asApproximateFloat asInteger isInteger compareTo isGreaterThan isLessThan",
        "semver isSemver major minor patch",
        "url isURL getEscapedPath getHost getHostname getPort getQuery getScheme",
        "ip isIP isCanonical family isGlobalUnicast isLinkLocalMulticast isLinkLocalUnicast isLoopback isUnspecified",
        "cidr isCIDR containsCIDR containsIP masked prefixLength",
        "named validate byte date datetime dns1035Label dns1035LabelPrefix dns1123Label dns1123LabelPrefix",
        "dns1123Subdomain dns1123SubdomainPrefix labelValue qualifiedName uri uuid",
        "allowed check error errored fieldSelector group labelSelector name namespace path reason resource",
        "serviceAccount subresource",
    ];
    by_topic.into_iter().flat_map(str::split_whitespace).collect()
});

/// Whether a call has the name of an operator, or of one of [`FUNCTIONS`].
pub(super) fn is_function(name: &str) -> bool {
    !name.starts_with(|c: char| c.is_ascii_alphabetic()) || FUNCTIONS.contains(name)
}

/// Whether `name` is the first part of names such as `sets.contains`. Some are libraries of CEL
/// that Kubernetes may add.
pub(super) fn is_library(name: &str) -> bool {
    ["optional", "sets", "strings", "math", "base64", "ip", "cidr", "format", "lists", "regex"].contains(&name)
}

/// Whether `name` is the first part of the names of types, such as `net.IP`.
pub(super) fn is_package(name: &str) -> bool {
    ["google", "kubernetes", "net"].contains(&name)
}

/// The type with this name, for `type(x) == int`.
pub(super) fn type_named(name: &str) -> Option<&'static str> {
    let simple =
        ["bool", "bytes", "int", "uint", "double", "string", "list", "map", "null_type", "optional_type", "type"];
    simple.into_iter().chain(["google.protobuf.Duration", "google.protobuf.Timestamp"]).find(|known| *known == name)
}
