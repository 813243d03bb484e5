use serde_json::{Value, json};

use super::client::read_query;
use super::logins::described_logins;
use super::openapi::completed_request;
use super::recipe::RECIPES;
use super::targets::ServerPaths;
use serin_api::analysis::conversation::http_api::HttpApi;

fn document(paths: &[&str], schema: &Value) -> Value {
    let post = json!({"post": {"requestBody": {"content": {"application/json": {"schema": {"$ref": "#/request"}}}}}});
    json!({"paths": Value::from_iter(paths.iter().map(|path| (*path, post.clone()))), "request": schema})
}

/// The first request that a route of the document gets.
fn first_guess(openapi: &Value, named: &str) -> Value {
    let routes = ServerPaths { openapi, named }.routes();
    routes.iter().find(|route| route.is_chat).map(|route| route.all_guesses().remove(0)).unwrap_or_default()
}

#[test]
fn each_recipe_is_a_valid_conversation() {
    let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src/detection/recipes")).unwrap();
    assert_eq!(files.count(), RECIPES.len(), "touch recipe.rs, so that cargo includes the new file");
    for recipe in RECIPES.iter() {
        let text = recipe.conversation.to_string().replace("ARGUMENTS", "{{message}}");
        read_query(&serde_json::from_str(&text).unwrap()).unwrap();
        if let Some(list) = &recipe.detect.list {
            HttpApi::without_message(&list.request).unwrap();
        }
    }
}

#[test]
fn only_a_chat_operation_or_the_named_one_gets_a_message() {
    let schema = json!({"properties": {"message": {"type": "string"}}});
    let path = |paths: &[&str], named| first_guess(&document(paths, &schema), named)["path"].clone();
    assert_eq!(path(&["/send-email", "/users/{id}/chat", "/"], ""), Value::Null);
    assert_eq!(path(&["/ask", "/admin/chat", "/chat"], ""), "/chat");
    assert_eq!(path(&["/talk", "/chat"], "/talk"), "/talk");
    assert_eq!(path(&["/users/{id}/chat"], "/users/7/chat"), "/users/7/chat");
    assert_eq!(path(&["/threads/{thread_id}/messages"], ""), "/threads/{{conversationId}}/messages");
    assert_eq!(first_guess(&document(&["/key/generate"], &json!({"required": ["team"]})), ""), Value::Null);
    let openapi = &document(&["/", "/sms/messages"], &schema);
    let blind = ServerPaths { openapi, named: "" }.blind_guesses("a");
    assert!(blind.iter().all(|guess| openapi["paths"].get(guess["path"].as_str().unwrap()).is_none()));
}

#[test]
fn only_a_tool_that_looks_like_a_chat_gets_a_message() {
    let tools =
        ["send_email", "ask_support"].map(|name| json!({"name": name, "inputSchema": {"properties": {"message": {}}}}));
    let targets = RECIPES.iter().flat_map(|recipe| recipe.targets_in(&json!({"result": {"tools": tools}})));
    assert_eq!(Vec::from_iter(targets.map(|target| target.is_chat)), [false, true]);
}

#[test]
fn only_a_login_gets_the_password() {
    let schema = json!({"properties": {"email": {}, "password": {}}});
    let guesses = described_logins(&document(&["/register", "/reset-password", "/v2/signin"], &schema));
    assert_eq!(guesses, [json!({"path": "/v2/signin", "body": {"email": "{{username}}", "password": "{{password}}"}})]);
}

#[test]
fn a_schema_that_refers_to_itself_is_no_guess() {
    let itself = json!({"$ref": "#/request"});
    for schema in [json!({"type": "object", "properties": {"input": itself}}), itself] {
        assert!(ServerPaths { openapi: &document(&["/talk"], &schema), named: "" }.routes().is_empty());
    }
}

#[test]
fn the_message_can_be_a_query_parameter() {
    let parameters = json!([{"in": "query", "name": "q", "required": true, "schema": {"type": "string"}}]);
    assert_eq!(
        first_guess(&json!({"paths": {"/ask": {"post": {"parameters": parameters}}}}), "")["path"],
        "/ask?q={{message}}"
    );
}

#[test]
fn a_validation_error_names_the_missing_fields() {
    let complete = |name: &str| {
        completed_request(
            &json!({"message": "{{message}}"}),
            &json!({"detail": [{"type": "missing", "loc": ["body", name]}]}),
        )
    };
    assert_eq!(complete("user_input"), Some(json!({"user_input": "{{message}}"})));
    assert_eq!(complete("thread_id"), Some(json!({"message": "{{message}}", "thread_id": "{{conversationId}}"})));
    assert_eq!(complete("tenant"), None);
}

#[test]
fn a_card_of_the_earlier_version_can_prefer_another_transport() {
    let other = json!([{"url": "https://example.com/rpc", "transport": "JSONRPC"}]);
    let card = json!({"url": "https://example.com", "preferredTransport": "GRPC", "additionalInterfaces": other});
    let agent = ServerPaths { openapi: &Value::Null, named: "" }.agent_in(&card).unwrap();
    assert_eq!(agent.guesses, [json!({"protocol": "a2a", "path": "/rpc", "a2a": {"version": "0.3"}})]);
}

#[test]
fn an_app_with_its_own_list_of_teams_is_no_known_server() {
    let is_tried = |paths: &[&str]| {
        let recipes = ServerPaths { openapi: &document(paths, &Value::Null), named: "" }.listing_recipes();
        recipes.iter().any(|recipe| recipe.suffix().starts_with("/teams"))
    };
    assert!(is_tried(&["/teams", "/teams/{id}/runs"]) && !is_tried(&["/teams", "/chat"]));
}

#[test]
fn a_route_holds_only_its_own_request_until_it_is_tried() {
    let openapi = &document(&["/chat", "/notes"], &json!({"properties": {"text": {"type": "string"}}}));
    let routes = ServerPaths { openapi, named: "" }.routes();
    assert_eq!(Vec::from_iter(routes.iter().map(|route| route.guesses.len())), [1, 1]);
    assert!(routes.iter().all(|route| route.all_guesses().len() > 1));
}
