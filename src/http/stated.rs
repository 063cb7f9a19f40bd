//! What the headers of a request state, found in one pass. Each lookup in actix-web's map would hash a name again.

use std::{borrow::Cow, str::FromStr};

use actix_web::http::header::{HeaderMap, HeaderValue};

/// The headers that the server reads of a request.
#[derive(Default)]
pub(super) struct Stated<'a> {
    pub host: Header<'a>,
    pub origin: Header<'a>,
    pub fetch_site: Header<'a>,
    pub length: Header<'a>,
    pub version: Header<'a>,
    pub deadline: Header<'a>,
    pub depth: Header<'a>,
    pub request: Header<'a>,
    pub rights: Header<'a>,
    pub trace: Header<'a>,
    pub authorization: Header<'a>,
    /// Whether a proxy says that it has forwarded the request.
    pub is_forwarded: bool,
    forwarded: Header<'a>,
    forwarded_host: Header<'a>,
}

/// The values of one header.
#[derive(Clone, Copy, Default)]
pub(super) struct Header<'a> {
    pub first: Option<&'a HeaderValue>,
    /// Whether there is more than one.
    pub repeated: bool,
}

impl<'a> Stated<'a> {
    pub(super) fn of(headers: &'a HeaderMap) -> Stated<'a> {
        let mut stated = Stated::default();
        for (name, value) in headers {
            let header = match name.as_str() {
                "host" => &mut stated.host,
                "origin" => &mut stated.origin,
                // the header in which a browser says where the page is that sends a request
                "sec-fetch-site" => &mut stated.fetch_site,
                "content-length" => &mut stated.length,
                "chinwag-version" => &mut stated.version,
                "chinwag-deadline" => &mut stated.deadline,
                "chinwag-depth" => &mut stated.depth,
                "chinwag-request" => &mut stated.request,
                "chinwag-rights" => &mut stated.rights,
                "traceparent" => &mut stated.trace,
                "authorization" => &mut stated.authorization,
                other => {
                    stated.is_forwarded |= is_of_proxy(other);
                    match other {
                        "forwarded" => &mut stated.forwarded,
                        "x-forwarded-host" => &mut stated.forwarded_host,
                        _ => continue,
                    }
                }
            };
            header.repeated = header.first.is_some();
            header.first = header.first.or(Some(value));
        }
        stated
    }

    /// The host that the client of a proxy has called. A proxy that replaces the header `Host` may state it in another one.
    pub(super) fn original_host(&self) -> Option<&'a str> {
        // each further proxy appends to these lists
        let first = |header: Header<'a>| header.text()?.split(',').next();
        let parameters = first(self.forwarded).unwrap_or_default().split(';');
        let mut parameters = parameters.filter_map(|parameter| parameter.trim().split_once('='));
        let standard = parameters.find(|(name, _)| name.eq_ignore_ascii_case("host"));
        let standard = standard.map(|(_, host)| host.trim_matches('"'));
        standard.or(first(self.forwarded_host)).or(self.host.text()).map(str::trim)
    }

    /// The values that a signature covers, in their order.
    pub(super) fn signed(&self) -> [&'a [u8]; 4] {
        [self.deadline, self.depth, self.request, self.rights].map(Header::bytes)
    }
}

/// Whether proxies add a header of this name, and other clients do not.
fn is_of_proxy(name: &str) -> bool {
    name.starts_with("x-forwarded-")
        || matches!(name, "forwarded" | "via" | "x-real-ip" | "x-client-ip" | "true-client-ip" | "cf-connecting-ip")
}

impl<'a> Header<'a> {
    /// The first value as bytes, or none if there is no value.
    pub(super) fn bytes(self) -> &'a [u8] {
        self.first.map_or(b"", HeaderValue::as_bytes)
    }

    /// The first value, if it is text.
    pub(super) fn text(self) -> Option<&'a str> {
        self.first?.to_str().ok()
    }

    /// The first value as it is shown, whatever it contains.
    pub(super) fn lossy(self) -> Option<Cow<'a, str>> {
        let value = self.first?;
        Some(value.to_str().map_or_else(|_| String::from_utf8_lossy(value.as_bytes()), Cow::Borrowed))
    }

    /// The first value as a number, or `None` if there is no value or it is something else.
    pub(super) fn number<T: FromStr>(self) -> Option<T> {
        self.text()?.trim().parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use actix_web::http::header::HeaderName;

    use super::*;
    use crate::http::{DEADLINE, DEPTH, REQUEST, RIGHTS, TRACE, version::VERSION};

    #[test]
    fn each_header_is_found_under_its_name_and_repetitions_are_noted() {
        let mut headers = HeaderMap::new();
        let names = [&VERSION, &DEADLINE, &DEPTH, &REQUEST, &TRACE];
        for (name, value) in names.into_iter().zip(["2", "30", " 4 ", "r1", "00-1"]) {
            headers.append(name.clone(), HeaderValue::from_static(value));
        }
        for (name, value) in [("host", "a:1"), ("host", "b:1"), ("other", "x"), ("content-length", "1x")] {
            headers.append(HeaderName::from_static(name), HeaderValue::from_static(value));
        }
        let stated = Stated::of(&headers);
        assert_eq!(
            [stated.version, stated.deadline, stated.request].map(Header::text),
            [Some("2"), Some("30"), Some("r1")]
        );
        assert_eq!((stated.depth.number(), stated.length.number()), (Some(4), None::<u64>));
        assert_eq!((stated.trace.text(), stated.origin.text()), (Some("00-1"), None));
        assert_eq!((stated.host.text(), stated.host.repeated, stated.version.repeated), (Some("a:1"), true, false));
    }

    #[test]
    fn the_values_that_are_signed_are_in_the_order_of_their_names() {
        let mut headers = HeaderMap::new();
        let signed = [&DEADLINE, &DEPTH, &REQUEST, &RIGHTS];
        for name in signed {
            headers.insert(name.clone(), HeaderValue::from_static(name.as_str()));
        }
        assert_eq!(Stated::of(&headers).signed(), signed.map(|name| name.as_str().as_bytes()));
    }
}
