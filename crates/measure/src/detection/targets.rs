//! Which requests to try, and in which order. Pure.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Value, json};
use url::Url;

use super::openapi::{PostOperation, post_operations};
use super::recipe::{RECIPES, ServerRecipe};

/// A gateway can serve the same API below many prefixes.
const MAX_BASES: usize = 3;

/// The kind of the targets in an OpenAPI document.
pub(super) const ROUTE: &str = "route";

/// A model, an agent or a route that may answer a message.
pub(super) struct ChatTarget {
    /// Such as `model`.
    pub(super) kind: String,
    pub(super) name: String,
    /// If false, it gets a message only when the user selects it.
    pub(super) is_chat: bool,
    /// Values of `conversation`, the most likely first.
    pub(super) guesses: Vec<Value>,
    /// The path that also gets the well-known requests. They take about 35 KB, so they are built
    /// only for the few routes that are tried.
    pub(super) route: Option<String>,
}

impl ChatTarget {
    pub(super) fn all_guesses(&self) -> Vec<Value> {
        let mut guesses = self.guesses.clone();
        guesses.extend(self.route.as_deref().map(shapes_at).unwrap_or_default());
        guesses
    }
}

impl fmt::Display for ChatTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.kind, self.name)
    }
}

/// What is known about the paths of a server.
#[derive(Clone, Copy)]
pub(super) struct ServerPaths<'a> {
    /// Null if it has none.
    pub(super) openapi: &'a Value,
    /// The path that the user has named, or empty. Only the root ends with a slash.
    pub(super) named: &'a str,
}

impl ServerPaths<'_> {
    /// The recipes with a list, at each prefix where the server may have them.
    pub(super) fn listing_recipes(self) -> Vec<ServerRecipe> {
        let recipes = RECIPES.iter().filter(|recipe| recipe.detect.list.is_some());
        recipes
            .flat_map(|recipe| self.bases_of(recipe).into_iter().map(|base| recipe.at(&base)))
            .filter(|recipe| !self.rules_out(recipe))
            .collect()
    }

    /// Whether the document has the list of a recipe, such as `/teams`, but not its chat.
    fn rules_out(self, recipe: &ServerRecipe) -> bool {
        let list = recipe.detect.list.as_ref().and_then(|list| list.request["path"].as_str()).unwrap_or_default();
        let chat = recipe.conversation["path"].as_str().unwrap_or_default();
        self.openapi["paths"][list].is_object()
            && !post_operations(self.openapi).any(|operation| operation.matches(chat))
    }

    fn bases_of(self, recipe: &ServerRecipe) -> Vec<String> {
        let suffix = recipe.suffix();
        // Only the part before a parameter can be compared with the named path.
        let fixed = &suffix[..suffix.find("NAME").or(suffix.find('{')).unwrap_or(suffix.len())];
        if !fixed.is_empty()
            && let Some((base, _)) = self.named.rsplit_once(fixed)
        {
            return vec![base.to_owned()];
        }
        let mut bases =
            if suffix.ends_with(self.named) { recipe.detect.bases.clone() } else { vec![self.named.to_owned()] };
        for operation in post_operations(self.openapi).filter(|operation| operation.path.starts_with(self.named)) {
            if let Some(base) = operation.path.strip_suffix(suffix)
                && !suffix.is_empty()
                && !base.contains('{')
                && !bases.iter().any(|known| known == base)
            {
                bases.push(base.to_owned());
            }
        }
        bases.truncate(MAX_BASES);
        bases
    }

    /// The routes of the OpenAPI document that can take a message.
    pub(super) fn routes(self) -> Vec<ChatTarget> {
        let mut operations = Vec::from_iter(post_operations(self.openapi));
        operations.retain(|operation| !operation.path.ends_with("/chat/completions"));
        operations
            .sort_by_cached_key(|operation| (operation.path.contains('{'), operation.rank(), operation.path.len()));
        if !self.named.is_empty()
            && let Some(operation) = operations.iter().find(|operation| operation.matches(self.named))
        {
            let is_template = operation.path.trim_end_matches('/') == self.named;
            let path = if is_template { operation.concrete_path() } else { None };
            let path = path.as_deref().unwrap_or(self.named);
            let guesses = Vec::from_iter(operation.guess(path));
            let route = Some(path.to_owned());
            return vec![ChatTarget {
                kind: ROUTE.to_owned(),
                name: self.named.to_owned(),
                is_chat: true,
                guesses,
                route,
            }];
        }
        let mut routes = Vec::new();
        for operation in operations.iter().filter(|operation| operation.path.starts_with(self.named)) {
            if operation.rank().is_none() && operation.guess(operation.path).is_none() {
                continue;
            }
            let route = operation.concrete_path();
            let guesses = Vec::from_iter(route.as_deref().and_then(|path| operation.guess(path)));
            let is_chat = operation.rank().is_some() && route.is_some();
            routes.push(ChatTarget {
                kind: ROUTE.to_owned(),
                name: operation.path.to_owned(),
                is_chat,
                guesses,
                route,
            });
        }
        routes
    }

    /// The requests for a server that does not describe its chat. They name this `model`.
    pub(super) fn blind_guesses(self, model: &str) -> Vec<Value> {
        let mut recipes = self.listing_recipes();
        recipes.retain(|recipe| recipe.detect.list.as_ref().is_some_and(|list| list.is_optional));
        // A route such as `/sms/messages` only ends like a known API.
        recipes.retain(|recipe| {
            let is_same = |operation: &PostOperation<'_>| recipe.conversation["path"] == operation.path;
            let names_model = |operation: PostOperation<'_>| {
                operation.body().is_some_and(|(_, schema)| schema["properties"]["model"].is_object())
            };
            recipe.conversation["protocol"] == "openai"
                || recipe.conversation["path"] == self.named
                || post_operations(self.openapi).find(is_same).is_none_or(names_model)
        });
        let mut guesses = Vec::from_iter(recipes.iter().map(|recipe| recipe.named(model)));
        if !self.named.is_empty() {
            guesses.extend(shapes_at(self.named));
            // Django requires the slash.
            guesses.extend(shapes_at(&format!("{}/", self.named.trim_end_matches('/'))));
            return guesses;
        }
        for base in shapes().flat_map(|recipe| &recipe.detect.bases) {
            // The document may describe another use of this path.
            if !post_operations(self.openapi).any(|operation| operation.path == base && operation.body().is_some()) {
                // Nothing suggests that the root is a chat, so it gets only its usual request.
                guesses.extend(shapes_at(base).into_iter().take(if base == "/" { 1 } else { usize::MAX }));
            }
        }
        guesses
    }

    /// Those of [`Self::blind_guesses`] that need no document to rule out another use of a path.
    pub(super) fn usual_guesses(self, model: &str) -> Vec<Value> {
        let is_usual = |guess: &Value| guess["path"] != "/" && guess["http"]["body"]["model"] != model;
        let mut guesses = self.blind_guesses(model);
        guesses.retain(|guess| guess["path"] == self.named || is_usual(guess));
        guesses
    }

    /// The request that the document describes for a `path`.
    pub(super) fn guess_at(self, path: &str) -> Option<Value> {
        post_operations(self.openapi).find(|operation| operation.matches(path))?.guess(path)
    }

    /// From an agent card of A2A 1.0 or 0.3. Its host is the public one, so only the path counts.
    pub(super) fn agent_in(self, card: &Value) -> Option<ChatTarget> {
        let listed = ["supportedInterfaces", "additionalInterfaces"].into_iter().filter_map(|it| card[it].as_array());
        let interface = listed.flatten().chain([card]).find(|it| {
            let transport =
                ["protocolBinding", "transport", "preferredTransport"].iter().find_map(|field| it[field].as_str());
            transport.is_none_or(|transport| transport == "JSONRPC")
        })?;
        let url = Url::parse("http://agent").ok()?.join(interface["url"].as_str()?).ok()?;
        let is_old = interface["protocolVersion"]
            .as_str()
            .map_or(card["supportedInterfaces"].is_null(), |it| it.starts_with("0."));
        let mut a2a = json!({"version": if is_old { "0.3" } else { "1.0" }});
        if let Some(tenant) = interface["tenant"].as_str().filter(|it| !it.is_empty()) {
            a2a["tenant"] = tenant.into();
        }
        let mut paths = vec![url.path()];
        if !url.path().starts_with(self.named) {
            paths.insert(0, self.named);
        }
        Some(ChatTarget {
            kind: "A2A agent".to_owned(),
            name: card["name"].as_str().unwrap_or(url.path()).to_owned(),
            is_chat: true,
            guesses: paths.into_iter().map(|path| json!({"protocol": "a2a", "path": path, "a2a": a2a})).collect(),
            route: None,
        })
    }
}

fn shapes() -> impl Iterator<Item = &'static ServerRecipe> {
    RECIPES.iter().filter(|recipe| recipe.detect.list.is_none() && !recipe.detect.bases.is_empty())
}

/// The well-known requests, first those that are usual at `path`.
pub(super) fn shapes_at(path: &str) -> Vec<Value> {
    let is_usual = |recipe: &ServerRecipe| recipe.detect.bases.iter().any(|base| base == path);
    let mut recipes = Vec::from_iter(shapes());
    recipes.sort_by_key(|recipe| !is_usual(recipe));
    recipes.into_iter().flat_map(|recipe| recipe.at(path).variants()).collect()
}

/// Joins the targets with the same name, as when several APIs serve one model.
pub(super) fn merged(targets: Vec<ChatTarget>) -> Vec<ChatTarget> {
    let mut all: Vec<ChatTarget> = Vec::new();
    let mut positions = BTreeMap::new();
    for target in targets {
        let position = *positions.entry((target.kind.clone(), target.name.clone())).or_insert(all.len());
        match all.get_mut(position) {
            Some(known) => known.guesses.extend(target.guesses),
            None => all.push(target),
        }
    }
    all
}
