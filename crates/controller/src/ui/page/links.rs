//! The addresses of pages, of commits and of pull requests.

use std::path::Path;
use std::sync::LazyLock;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use regex::Regex;
use url::Url;

use serin_base::ids::{AgentKey, CommitSha, RolloutId};
use serin_git::RepoAddress;

/// What is encoded in a segment of a path.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// Code, an address that ends with a number, and the number of a pull request.
static MARKED: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"`[^`]+`|https?://[-\w.:/]+/[0-9]+\b|\B[#!][0-9]+\b").expect("a valid pattern"));

/// The path of the page of an agent, without a slash at its start.
pub(super) fn agent_path(agent: &AgentKey) -> String {
    let [namespace, name] = [&agent.namespace, &agent.name].map(|part| utf8_percent_encode(part, ENCODED));
    format!("agents/{namespace}/{name}")
}

pub(super) fn rollout_path(agent: &AgentKey, rollout: &RolloutId) -> String {
    format!("{}/rollouts/{}", agent_path(agent), utf8_percent_encode(rollout.as_str(), ENCODED))
}

/// The permanent address of a rollout, or of the agent if there is none. `public` is `ui.url`.
pub(crate) fn rollout_url(public: &Url, agent: &AgentKey, rollout: Option<&RolloutId>) -> String {
    let path = rollout.map_or_else(|| agent_path(agent), |rollout| rollout_path(agent, rollout));
    format!("{}/{path}", public.as_str().trim_end_matches('/'))
}

/// The web address of a repository: http or https, and without credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepositoryLinks(String);

impl RepositoryLinks {
    /// `page` is the address of the repository on a configured host.
    pub(crate) fn of_page(page: String) -> Self {
        Self(page)
    }

    /// Assumes that the git server has web pages too. `None`: the repository is a directory.
    pub fn of_address(address: &str) -> Option<Self> {
        let address = RepoAddress::parse(address, Path::new("/")).ok()?;
        let mut url = Url::parse(&address.web_server()?).ok()?;
        url.set_path(address.path());
        Some(Self(url.into()))
    }

    pub(super) fn commit(&self, commit: &CommitSha) -> String {
        format!("{}/commit/{}", self.0, utf8_percent_encode(commit.as_str(), ENCODED))
    }

    /// The address of a pull request of this repository. No other address becomes a link.
    fn request(&self, word: &str) -> Option<String> {
        let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        match word.split_at_checked(1)? {
            // GitHub and Gitea redirect from an issue to the pull request with its number.
            ("#", number) => Some(format!("{}/issues/{number}", self.0)),
            ("!", number) => Some(format!("{}/-/merge_requests/{number}", self.0)),
            _ => {
                let (kind, number) = word.strip_prefix(&self.0)?.rsplit_once('/')?;
                // Hosts differ in the rest of the segment, as in `pull` and `pulls`.
                let is_pull = kind.strip_prefix("/pull").is_some_and(|rest| !rest.contains('/'));
                ((is_pull || kind == "/-/merge_requests") && is_number(number)).then(|| word.to_owned())
            }
        }
    }
}

/// A part of a message.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum TextPiece {
    Plain(String),
    Code(String),
    Link(String, String),
}

/// Finds the code in a message of Serin, and the pull requests that it names by their address.
pub(super) fn message_pieces(text: &str, links: Option<&RepositoryLinks>) -> Vec<TextPiece> {
    pieces(text, |word| links.filter(|_| word.starts_with("http"))?.request(word))
}

/// Finds the pull requests in the subject of a commit, as git hosts do.
pub(super) fn subject_pieces(text: &str, links: Option<&RepositoryLinks>) -> Vec<TextPiece> {
    pieces(&serin_base::text::without_controls(text), |word| links?.request(word))
}

fn pieces(text: &str, link: impl Fn(&str) -> Option<String>) -> Vec<TextPiece> {
    let (mut pieces, mut end) = (Vec::new(), 0);
    for found in MARKED.find_iter(text) {
        let word = found.as_str();
        let code = word.starts_with('`').then(|| TextPiece::Code(word.trim_matches('`').to_owned()));
        if let Some(piece) = code.or_else(|| Some(TextPiece::Link(word.to_owned(), link(word)?))) {
            pieces.extend([TextPiece::Plain(text[end..found.start()].to_owned()), piece]);
            end = found.end();
        }
    }
    pieces.push(TextPiece::Plain(text[end..].to_owned()));
    pieces
}
