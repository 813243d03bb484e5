//! Guesses the login request of an app. Pure.

use serde_json::{Value, json};

use super::openapi::{find_field, post_operations};

/// Other operations with a password could register a user, or change the password.
const LOGIN_NAMES: [&str; 7] = ["login", "signin", "sign-in", "token", "access-token", "authenticate", "session"];

pub(super) const USUAL_PATHS: [&str; 7] =
    ["/login", "/api/login", "/auth/login", "/api/auth/login", "/api/v1/auth/login", "/api/v1/auths/signin", "/token"];

const USER_FIELDS: [&str; 5] = ["username", "email", "user", "login", "name"];

const TOKEN_FIELDS: [&str; 5] = ["access_token", "accessToken", "token", "jwt", "access"];

/// The values of `login` that a document describes, without `tokenPath`.
pub(super) fn described_logins(openapi: &Value) -> Vec<Value> {
    let mut guesses = Vec::new();
    for operation in post_operations(openapi) {
        if LOGIN_NAMES.iter().any(|name| operation.path.trim_end_matches('/').rsplit('/').next() == Some(name))
            && let Some((encoding, schema)) = operation.body()
            && schema["properties"]["password"].is_object()
        {
            guesses.extend(find_field(schema, &USER_FIELDS).map(|user| request(operation.path, encoding, user)));
        }
    }
    guesses
}

/// The usual formats at each of the `paths`, the most likely first.
pub(super) fn usual_logins(paths: &[&str], is_email: bool) -> Vec<Value> {
    let [likely, other] = if is_email { ["email", "username"] } else { ["username", "email"] };
    // The password flow of OAuth has `username` in a form, even for an address.
    let formats = [("body", likely), ("form", "username"), ("body", other), ("form", "email")];
    paths.iter().flat_map(|path| formats.map(|(encoding, user)| request(path, encoding, user))).collect()
}

fn request(path: &str, encoding: &str, user: &str) -> Value {
    json!({"path": path, encoding: {user: "{{username}}", "password": "{{password}}"}})
}

/// `tokenPath` for the `response` to a login.
pub(super) fn token_path(response: &Value) -> Option<String> {
    let field = |object: &Value| TOKEN_FIELDS.into_iter().find(|name| object[name].is_string());
    match field(response) {
        Some(name) => Some(format!("{{.{name}}}")),
        None => response.as_object()?.iter().find_map(|(outer, inner)| Some(format!("{{.{outer}.{}}}", field(inner)?))),
    }
}
