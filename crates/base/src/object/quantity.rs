//! Compares the resources of pods. `policy` has the exact arithmetic that CEL needs.

use std::collections::BTreeMap;

use serde_json::Value;

use super::items;

const SUFFIXES: [(&str, f64); 9] = [
    ("Ki", 1024.0),
    ("Mi", 1_048_576.0),
    ("Gi", 1_073_741_824.0),
    ("Ti", 1_099_511_627_776.0),
    ("m", 1e-3),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("T", 1e12),
];

/// Whether the pod `spec` has no larger request or limit than `other`. An unknown unit is larger.
pub fn fits_in_place_of(spec: &Value, other: &Value) -> bool {
    let (Some(needed), Some(freed)) = (resources(spec), resources(other)) else { return false };
    needed.iter().all(|(name, amount)| *amount <= freed.get(name).copied().unwrap_or_default())
}

/// The sums of all containers, by names such as `requests.cpu`.
fn resources(spec: &Value) -> Option<BTreeMap<String, f64>> {
    let mut sums = BTreeMap::new();
    for container in items(&spec["containers"]).chain(items(&spec["initContainers"])) {
        for kind in ["requests", "limits"] {
            for (name, quantity) in container["resources"][kind].as_object().into_iter().flatten() {
                *sums.entry(format!("{kind}.{name}")).or_default() += amount(quantity)?;
            }
        }
    }
    Some(sums)
}

fn amount(quantity: &Value) -> Option<f64> {
    let Some(text) = quantity.as_str() else { return quantity.as_f64() };
    let with_suffix = SUFFIXES.iter().find_map(|(suffix, factor)| Some((text.strip_suffix(suffix)?, *factor)));
    let (number, factor) = with_suffix.unwrap_or((text, 1.0));
    Some(number.parse::<f64>().ok()? * factor)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_fits_in_place_of_one_that_has_at_least_its_resources() {
        let pod = |requests: Value| json!({"containers": [{"resources": {"requests": requests}}]});
        let freed = pod(json!({"cpu": "500m", "memory": "1Gi"}));
        for (requests, fits) in [
            (json!(null), true),
            (json!({"cpu": 0.5, "memory": "1024Mi"}), true),
            (json!({"memory": "1G"}), true),
            (json!({"cpu": "1"}), false),
            (json!({"nvidia.com/gpu": 1}), false),
            (json!({"memory": "1Ei"}), false),
        ] {
            assert_eq!(fits_in_place_of(&pod(requests.clone()), &freed), fits, "{requests}");
        }
    }
}
