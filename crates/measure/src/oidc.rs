//! The keys with which an OIDC issuer signs its tokens.

use std::time::Duration;

use super::client::{HttpClient, HttpResponse};
use serin_api::analysis::provider_text::parse_url;

/// How long each of the two requests may take. A pass over an agent waits for them.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The JSON Web Key Set that the discovery document of `issuer` names, as the issuer writes it.
pub(super) async fn signing_keys(client: &HttpClient, issuer: &str) -> Result<String, String> {
    let discovery = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let document = get(client, &discovery).await?.json()?;
    let address = document["jwks_uri"].as_str().ok_or_else(|| format!("{discovery} has no jwks_uri"))?;
    let response = get(client, address).await?;
    let has_keys = response.json()?["keys"].as_array().is_some_and(|keys| !keys.is_empty());
    match String::from_utf8(response.body) {
        Ok(keys) if has_keys => Ok(keys),
        _ => Err(format!("{address} has no keys")),
    }
}

async fn get(client: &HttpClient, address: &str) -> Result<HttpResponse, String> {
    let url = parse_url(address)?;
    let response = client.send(&url, None, TIMEOUT, |client| client.get(url.clone())).await?;
    response.check_status().map_err(|why| format!("{address}: {why}"))?;
    Ok(response)
}
