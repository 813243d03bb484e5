//! The URLs of the page. Below `/api`, each view is JSON.

use std::sync::Arc;

use askama::Template;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{StatusCode, Uri, header};
use axum::response::{Html, IntoResponse, Response};
use percent_encoding::percent_decode_str;
use serde::Serialize;
use serde_json::json;
use url::Url;

use crate::ui::guard;
use crate::ui::page::{AgentPage, ErrorPage, HistoryPage, ListPage, ListQuery, PageFrame, Paging};
use crate::ui::read::PageReader;
use serin_base::ids::{AgentKey, RolloutId};
use serin_report::change::VersionChange;

const ASSETS: [(&str, &str, &str); 4] = [
    ("page.css", "text/css; charset=utf-8", include_str!("assets/page.css")),
    ("page.js", "text/javascript; charset=utf-8", include_str!("assets/page.js")),
    ("cases.js", "text/javascript; charset=utf-8", include_str!("assets/cases.js")),
    ("icon.svg", "image/svg+xml", include_str!("assets/icon.svg")),
];

/// All routes. Besides loopback, they accept the host of the `public` address.
pub fn page_routes(reader: PageReader, public: Option<&Url>) -> Router {
    let host = public.and_then(Url::host_str).map(str::to_owned);
    Router::new().fallback(answer).with_state((Arc::new(reader), host))
}

/// The routes below a secret `path`, for a port that has no other protection.
pub fn secret_page_routes(reader: PageReader, path: &str) -> Router {
    let refusal = async || (StatusCode::FORBIDDEN, "unknown address\n  hint: open the URL that serin ui has printed\n");
    Router::new().nest_service(path.trim_end_matches('/'), page_routes(reader, None)).fallback(refusal)
}

async fn answer(State((reader, host)): State<(Arc<PageReader>, Option<String>)>, request: Request) -> Response {
    let (request, _) = request.into_parts();
    let mut response = match guard::refusal(&request.method, &request.headers, host.as_deref()) {
        Some(refusal) => refusal.into_response(),
        None => route(&reader, &request.uri).await,
    };
    guard::add_headers(response.headers_mut());
    response
}

/// The response header that says that the data may be old.
const OUTDATED: &str = "serin-outdated";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    Html,
    Json,
}

/// A view with what its rollout changes.
#[derive(Serialize)]
struct WithChange<'a, T> {
    #[serde(flatten)]
    view: T,
    #[serde(skip_serializing_if = "Option::is_none")]
    change: Option<&'a VersionChange>,
}

async fn route(reader: &Arc<PageReader>, uri: &Uri) -> Response {
    let decoded: Vec<_> = uri.path().split('/').skip(1).map(|it| percent_decode_str(it).decode_utf8_lossy()).collect();
    let segments: Vec<&str> = decoded.iter().map(AsRef::as_ref).collect();
    if let Some((_, kind, text)) = ASSETS.iter().find(|(name, ..)| segments == ["assets", name]) {
        return ([(header::CONTENT_TYPE, *kind)], *text).into_response();
    }
    let (format, path) = match &segments[..] {
        ["api", path @ ..] => (Format::Json, path),
        path => (Format::Html, path),
    };
    let frame = reader.frame(segments.len().saturating_sub(1)).await;
    match view(reader, &frame, format, path, uri.query().unwrap_or_default()).await {
        Ok(response) => (frame.outdated.is_some().then_some([(OUTDATED, "true")]), response).into_response(),
        Err((status, message)) if format == Format::Json => {
            (status, to_json(&json!({"error": message}))).into_response()
        }
        Err((status, message)) => {
            let title = status.canonical_reason().unwrap_or_default();
            (status, to_html(&ErrorPage { frame: &frame, title, message })).into_response()
        }
    }
}

async fn view(
    reader: &Arc<PageReader>,
    frame: &PageFrame,
    format: Format,
    path: &[&str],
    query: &str,
) -> Result<Response, (StatusCode, String)> {
    let query = ListQuery::parse(query).map_err(|why| (StatusCode::BAD_REQUEST, why))?;
    let unavailable = || (StatusCode::SERVICE_UNAVAILABLE, frame.outdated.clone().unwrap_or_default());
    let overview = frame.overview.as_deref().ok_or_else(unavailable)?;
    let not_found = |what: String| (StatusCode::NOT_FOUND, what);
    let (agent, rest) = match path.strip_suffix(&[""]).unwrap_or(path) {
        [] | ["agents"] => {
            let (agents, paging) = query.select(overview);
            return Ok(match format {
                Format::Html => to_html(&ListPage::new(frame, overview, &query, &agents, paging)),
                Format::Json => to_json_page(&Vec::from_iter(agents.iter().map(|agent| &agent.view)), &paging),
            });
        }
        ["agents", namespace, name, rest @ ..] => (AgentKey::new(*namespace, *name), rest),
        _ => return Err(not_found("There is no page at this address.".to_owned())),
    };
    let no_agent = || not_found(format!("Agent \"{agent}\" not found."));
    // Without the status branch, nobody knows whether a history exists.
    let unread = |why: &String| (StatusCode::SERVICE_UNAVAILABLE, format!("Cannot read the history: {why}"));
    let id = match rest {
        [] => None,
        ["rollouts", id] => Some(RolloutId::new(*id)),
        ["rollouts"] => {
            let past = reader
                .past(overview, &agent, &query)
                .await
                .map_err(|why| why.as_ref().map_or_else(no_agent, unread))?;
            return Ok(match format {
                Format::Html => to_html(&HistoryPage::new(frame, &agent, &past)),
                Format::Json => to_json_page(&past.rollouts, &past.paging),
            });
        }
        _ => return Err(not_found("There is no page at this address.".to_owned())),
    };
    let details = reader.details(overview, &agent, id.as_ref()).await;
    let change = details.change.as_deref();
    match (format, &id, &details.view, &details.rollout) {
        (_, None, None, _) => Err(no_agent()),
        (_, Some(id), _, None) => {
            let hint = details.notes.first().map_or("Its history may have been deleted.", String::as_str);
            let no_rollout = || not_found(format!("Rollout \"{id}\" of {agent} not found. {hint}"));
            Err(details.unread.as_ref().map_or_else(no_rollout, unread))
        }
        (Format::Json, None, Some(view), _) => Ok(to_json(&WithChange { view, change })),
        (Format::Json, Some(_), _, Some(view)) => Ok(to_json(&WithChange { view, change })),
        (Format::Html, ..) => Ok(to_html(&AgentPage::new(frame, &agent, id.as_ref(), &details))),
    }
}

fn to_html(page: &impl Template) -> Response {
    Html(page.render().expect("the templates only write to a string")).into_response()
}

fn to_json(view: &impl Serialize) -> Response {
    let body = serde_json::to_vec(view).expect("the views have only string keys");
    ([(header::CONTENT_TYPE, "application/json")], body).into_response()
}

/// One page of a list. The header `Link` names the next one.
fn to_json_page(items: &impl Serialize, paging: &Paging) -> Response {
    let link = paging.next.as_ref().map(|query| [(header::LINK, format!("<{query}>; rel=\"next\""))]);
    (link, to_json(items)).into_response()
}
