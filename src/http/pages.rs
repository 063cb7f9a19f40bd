//! The pages of other origins that a node's owner admits (CORS).
//!
//! Such a page makes calls and reads streams, with a bearer token if the node has secrets. It cannot start or stop nodes, ship code, open
//! links or use the dashboard.

use actix_web::{
    HttpResponse,
    http::{
        Method, Uri,
        header::{self, HeaderMap, HeaderValue},
    },
};

use super::request::Head;

/// For how many seconds a browser need not ask again. A guess.
const ASKED_AGAIN: &str = "600";

/// The admitted origins, as browsers state them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Origins(Vec<HeaderValue>);

impl Origins {
    /// Reads origins as people write them. The error is the first text that is none.
    pub(crate) fn read(texts: &[String]) -> Result<Origins, String> {
        let read = |text: &str| {
            let url: Uri = text.trim().to_ascii_lowercase().parse().ok()?;
            let scheme = url.scheme_str()?;
            let host = url.host()?;
            let is_usual = |port: &u16| matches!((scheme, port), ("http", 80) | ("https", 443));
            let port = url.port_u16().filter(|port| !is_usual(port)).map(|port| format!(":{port}")).unwrap_or_default();
            let is_origin = matches!(url.path(), "" | "/") && url.query().is_none() && !text.contains(['*', '@']);
            if !is_origin {
                return None;
            }
            HeaderValue::from_str(&format!("{scheme}://{host}{port}")).ok()
        };
        texts.iter().map(|text| read(text).ok_or_else(|| text.clone())).collect::<Result<_, _>>().map(Origins)
    }

    /// Returns the origin of a request, if it is an admitted one.
    pub(super) fn of(&self, request: Head<'_>) -> Option<&HeaderValue> {
        self.0.iter().find(|origin| request.headers().get(header::ORIGIN) == Some(origin))
    }
}

/// Lets the page of this origin read a response.
pub(super) fn share(origin: Option<&HeaderValue>, headers: &mut HeaderMap) {
    if let Some(origin) = origin {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
        headers
            .insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("retry-after, www-authenticate"));
        headers.append(header::VARY, HeaderValue::from_static("origin"));
    }
}

/// Answers the request with which a browser asks whether an admitted page may send another one.
pub(super) fn preflight(request: Head<'_>) -> Option<HttpResponse> {
    if request.method() != Method::OPTIONS {
        return None;
    }
    let mut response = HttpResponse::NoContent();
    if let Some(asked) = request.headers().get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        response.insert_header((header::ACCESS_CONTROL_ALLOW_HEADERS, asked.clone()));
    }
    response
        .insert_header((header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST, PUT"))
        .insert_header((header::ACCESS_CONTROL_MAX_AGE, ASKED_AGAIN))
        .insert_header(("access-control-allow-private-network", "true"));
    Some(response.finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_read_as_a_browser_would_state_it_or_refused() {
        for (text, origin) in [
            (" HTTPS://App.Example/", "https://app.example"),
            ("https://app.example:443", "https://app.example"),
            ("http://localhost:3000", "http://localhost:3000"),
            ("http://[::1]:443", "http://[::1]:443"),
        ] {
            assert_eq!(Origins::read(&[text.to_owned()]).unwrap().0, [origin]);
        }
        for text in ["*", "null", "", "app.example", "localhost:3000", "https://*.example", "https://a.example/chat"] {
            assert_eq!(Origins::read(&[text.to_owned()]).unwrap_err(), text);
        }
    }
}
