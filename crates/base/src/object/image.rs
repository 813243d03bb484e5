//! References to container images.

/// The parts of a reference such as `registry:5000/team/bot:1.4@sha256:1f`. A missing one is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ImageRef<'a> {
    /// With the registry and the path.
    pub repository: &'a str,
    /// The last component of `repository`.
    pub name: &'a str,
    pub tag: &'a str,
    pub digest: &'a str,
    /// The reference from `name` on.
    pub short: &'a str,
}

impl<'a> ImageRef<'a> {
    /// Splits any text. The container runtime decides whether it is valid.
    pub fn parse(text: &'a str) -> Self {
        let (tagged, digest) = text.split_once('@').unwrap_or((text, ""));
        // A colon before the last slash belongs to the port of the registry.
        let start = tagged.rfind('/').map_or(0, |slash| slash + 1);
        let (name, tag) = tagged[start..].rsplit_once(':').unwrap_or((&tagged[start..], ""));
        Self { repository: &text[..start + name.len()], name, tag, digest, short: &text[start..] }
    }

    /// Whether it has neither a digest, nor a tag other than `latest`.
    pub fn is_latest(self) -> bool {
        self.digest.is_empty() && ["", "latest"].contains(&self.tag)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_combination_of_parts_is_split_into_them() {
        for path in ["", "team/", "registry:5000/", "[::1]:5000/a/ü/"] {
            for (tag, digest, short, is_latest) in [
                ("", "", "bot", true),
                ("latest", "", "bot:latest", true),
                ("1.4", "", "bot:1.4", false),
                ("", "sha256:1f", "bot@sha256:1f", false),
                ("latest", "sha256:1f", "bot:latest@sha256:1f", false),
            ] {
                let (text, repository) = (format!("{path}{short}"), format!("{path}bot"));
                let image = ImageRef::parse(&text);
                assert_eq!(image, ImageRef { repository: &repository, name: "bot", tag, digest, short });
                assert_eq!(image.is_latest(), is_latest, "{text}");
            }
        }
    }

    #[test]
    fn any_short_text_of_separators_is_split_without_loss() {
        for number in 0..4_usize.pow(6) {
            let text: String = (0..6).map(|place| ['ü', '/', ':', '@'][number >> (2 * place) & 3]).collect();
            let ImageRef { repository, name, short, .. } = ImageRef::parse(&text);
            assert_eq!([repository.strip_suffix(name).unwrap(), short].concat(), text);
        }
    }
}
