//! The dashboard: a page for browsers that shows what a node and its cluster do.
//!
//! ```text
//! GET  /                                     the page
//! GET  /dashboard/FILE                       its styles and scripts, which are in `assets/` and `actors/page/`
//! GET  /dashboard/session                    {sid, login, open, control}: whether the browser has to sign in, and what it may do
//! POST /dashboard/session                    a signed request opens a session, and sets a cookie
//! POST /dashboard/session/end                ends the session
//! POST /dashboard/on/SID/GID/SERVICE/METHOD  [argument, …] -> [error, value]: a call on any member, made through this node
//! ```
//!
//! **The page signs one request with the secret,** as every caller does, so that the secret does not leave the page. From then on the
//! browser shows a cookie, which no script can read and which it sends to this host alone.
//!
//! **A session only reads,** unless the node's owner allows more. Without TLS it only reads in any case if the browser is on another
//! machine, because anybody who can see the cookie on its way could use it. For reading this makes no difference: they see the answers, too.

pub(crate) mod access;
mod sessions;

use std::time::Duration;

use actix_web::{
    HttpResponse,
    dev::Payload,
    http::{Method, StatusCode, header},
    web::BytesMut,
};
use chinwag_actors::{handle::NodeHandle, page};
use chinwag_protocol::{
    auth::BodyHasher,
    call::{Call, CallContext, CallError, DEFAULT_DEADLINE, ErrorKind, Reply, Rights},
    identity::Gid,
    wire::{self, Form, Limits},
};
use futures_util::StreamExt as _;
use percent_encoding::percent_decode_str;
use serde_json::json;
use tokio::time::timeout;

use self::access::Dashboard;
use super::{
    gate::{Gate, Unauthorized},
    request::Head,
    response::respond,
    stated::Stated,
};

/// What the page may load, and from where: nothing but its own files, and no script that is a part of a page or of a text.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'none'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

/// The longest arguments of a call, in bytes. The page makes short ones.
const MAX_BODY: usize = 64 << 10;

/// How long they may take to arrive. A guess.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);

/// The files of the page: name, type and content.
static FILES: [(&str, &str, &str); 12] = [
    ("index.html", "text/html", include_str!("assets/index.html")),
    ("style.css", "text/css", page::STYLE),
    ("icon.svg", "image/svg+xml", include_str!("assets/icon.svg")),
    ("api.js", "text/javascript", include_str!("assets/api.js")),
    ("app.js", "text/javascript", include_str!("assets/app.js")),
    ("dom.js", "text/javascript", page::DOM),
    ("events.js", "text/javascript", include_str!("assets/events.js")),
    ("matrix.js", "text/javascript", include_str!("assets/matrix.js")),
    ("meters.js", "text/javascript", include_str!("assets/meters.js")),
    ("ring.js", "text/javascript", page::RING),
    ("rumor.js", "text/javascript", include_str!("assets/rumor.js")),
    ("sign.js", "text/javascript", include_str!("assets/sign.js")),
];

/// Answers a request for the dashboard, or returns `None` for any other request.
pub(super) async fn answer(
    request: Head<'_>,
    body: &mut Payload,
    prefix: &str,
    node: &NodeHandle,
    gate: &Gate,
    limits: &Limits,
) -> Option<HttpResponse> {
    let dashboard = gate.dashboard()?;
    let path = request.path().strip_prefix(prefix)?;
    let is_get = request.is_read();
    let response = match path {
        // the page's own addresses are relative to its folder
        "" if is_get => {
            HttpResponse::PermanentRedirect().insert_header((header::LOCATION, format!("{prefix}/"))).finish()
        }
        "/" if is_get => file("index.html"),
        "/dashboard/session" if is_get => {
            let rights = rights(request, prefix, gate, dashboard);
            let control = rights.is_some_and(|rights| rights.has(Rights::CALL));
            let sid = node.sid().to_string();
            let login = gate.has_keys();
            let open = rights.is_some();
            HttpResponse::Ok().json(json!({ "sid": sid, "login": login, "open": open, "control": control }))
        }
        _ if is_get => file(path.strip_prefix("/dashboard/")?),
        _ if request.method() != Method::POST => return None,
        "/dashboard/session" => sign_in(request, prefix, gate, dashboard),
        "/dashboard/session/end" => {
            dashboard.close(request);
            HttpResponse::Ok().json(json!({}))
        }
        _ => {
            let call = path.strip_prefix("/dashboard/on/")?.to_owned();
            let Some(rights) = rights(request, prefix, gate, dashboard) else {
                let error = CallError::new(ErrorKind::Unauthorized, "the browser has not signed in");
                return Some(Unauthorized::new(error).response(Form::Plain));
            };
            let mut context = CallContext::new(DEFAULT_DEADLINE);
            context.outside = true;
            context.peer = request.peer_addr();
            context.rights = rights;
            let reply = relay(&call, context, body, node, limits).await;
            respond(StatusCode::OK, reply, Form::Plain, limits)
        }
    };
    Some(response)
}

/// What the page may do that sends a request, or `None` if its browser has to sign in.
fn rights(request: Head<'_>, prefix: &str, gate: &Gate, dashboard: &Dashboard) -> Option<Rights> {
    let admitted =
        gate.check(request, &Stated::of(request.headers()), prefix).ok().filter(|admitted| !admitted.is_signed())?;
    Some(admitted.rights.and(dashboard.most(request)))
}

/// Opens a session for a request that is signed.
fn sign_in(request: Head<'_>, prefix: &str, gate: &Gate, dashboard: &Dashboard) -> HttpResponse {
    let checked = gate.check(request, &Stated::of(request.headers()), prefix).and_then(|admitted| {
        gate.admit(&admitted, BodyHasher::default().finish())?;
        Ok(admitted)
    });
    // a browser writes other statuses than 200 to the page's console as errors
    let mut response = HttpResponse::Ok();
    match checked {
        Ok(admitted) => {
            if let Some(key) = admitted.key() {
                let cookie = dashboard.open(request, admitted.rights, key, prefix);
                response.insert_header((header::SET_COOKIE, cookie));
            }
            response.json(json!({}))
        }
        Err(Unauthorized { challenge: Some(challenge), .. }) => {
            response.json(json!({ "challenge": challenge.to_text() }))
        }
        // the gate words this for a node that has missed a change of keys
        Err(Unauthorized { error, .. }) if error.kind == ErrorKind::Unauthorized => {
            response.json(json!({ "error": "This is not a secret of this cluster." }))
        }
        Err(Unauthorized { error, .. }) => response.json(json!({ "error": error.message })),
    }
}

/// Returns a file of the page.
fn file(name: &str) -> HttpResponse {
    let Some((_, kind, content)) = FILES.iter().find(|(known, ..)| *known == name) else {
        return HttpResponse::NotFound().finish();
    };
    HttpResponse::Ok()
        .content_type(format!("{kind}; charset=utf-8"))
        .insert_header((header::CONTENT_SECURITY_POLICY, POLICY))
        .insert_header((header::X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .insert_header((header::REFERRER_POLICY, "no-referrer"))
        // the next version of the node may have others
        .insert_header((header::CACHE_CONTROL, "no-cache"))
        .body(*content)
}

/// Makes the call `SID/GID/SERVICE/METHOD` on that member.
async fn relay(call: &str, context: CallContext, body: &mut Payload, node: &NodeHandle, limits: &Limits) -> Reply {
    let bad = |why: String| CallError::new(ErrorKind::BadCall, why);
    let parts: Vec<_> = call.split('/').map(|part| percent_decode_str(part).decode_utf8_lossy()).collect();
    let [sid, gid, service, method] = &parts[..] else {
        return Err(bad("a call is POST /dashboard/on/SID/GID/SERVICE/METHOD".to_owned()));
    };
    let body = timeout(BODY_TIMEOUT, whole(body)).await.ok().flatten();
    let body = body.ok_or_else(|| bad(format!("the arguments did not arrive, or have more than {MAX_BODY} bytes")))?;
    let arguments = wire::decode_arguments(&body, limits).map_err(|why| bad(why.to_string()))?;
    let mut call = Call::new(Gid::new(&**gid)?, &**service, &**method, arguments.values).within(context);
    if call.needs() == Rights::READ {
        call.context.request = Some(chinwag_actors::meters::DASHBOARD.into());
    }
    if **sid == *node.sid().as_str() {
        return node.dispatch(call).await;
    }
    let members = node.group("all").members().await?;
    let unknown = || CallError::new(ErrorKind::NotFound, format!("this node knows no member {sid}"));
    node.pass_on(&members.get(sid).ok_or_else(unknown)?.node, call).await
}

/// Reads a short body.
async fn whole(body: &mut Payload) -> Option<BytesMut> {
    let mut gathered = BytesMut::new();
    while let Some(piece) = body.next().await {
        gathered.extend_from_slice(&piece.ok()?);
        if gathered.len() > MAX_BODY {
            return None;
        }
    }
    Some(gathered)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_are_small_and_name_no_other_host() {
        let size: usize = FILES.iter().map(|(.., content)| content.len()).sum();
        let size = size + crate::tools::recording_page("", "").len();
        assert!(size <= 200_000, "{size} bytes");
        for (name, _, content) in FILES {
            let hosts = content.split("://").skip(1).filter(|rest| !rest.starts_with("www.w3.org/2000/svg"));
            assert_eq!(hosts.count(), 0, "{name}");
        }
    }
}
