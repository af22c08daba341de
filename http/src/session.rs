//! Browser sessions: a signed cookie that every node accepts and no node stores.
//!
//! ```text
//! quorate=NAME.EXPIRY.SIGNATURE     the name in base64url, Unix time in seconds, HMAC-SHA-256 in base64url
//! ```
//! The signing key is derived from the stored form of the password or token, so changing or revoking that secret
//! invalidates the session on all nodes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::http::{HeaderMap, HeaderValue, header::COOKIE};
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use cookie::{Cookie, SameSite};
use quorate::LoginName;
use ring::hmac;

use crate::host::{Host, Visitor};

const NAME: &str = "quorate";
/// The lifetime of a session.
pub(crate) const LIFETIME: Duration = Duration::from_secs(12 * 60 * 60);

/// Returns the user of the session cookie, if the session is valid.
pub(crate) fn user(host: &dyn Host, headers: &HeaderMap) -> Option<LoginName> {
    let cookies = headers.get_all(COOKIE).iter().filter_map(|cookies| cookies.to_str().ok());
    let session = cookies.flat_map(Cookie::split_parse).flatten().find(|cookie| cookie.name() == NAME)?;
    check(host, session.value(), now())
}

/// Returns the `Set-Cookie` value that starts a session, or `None` if the credentials were revoked in the meantime.
pub(crate) fn begin(host: &dyn Host, login: &LoginName, visitor: &Visitor) -> Option<HeaderValue> {
    let value = sign(host, login, now() + LIFETIME.as_secs())?;
    set_cookie(&value, LIFETIME, visitor)
}

/// Returns the `Set-Cookie` value that ends a session.
pub(crate) fn end(visitor: &Visitor) -> Option<HeaderValue> {
    set_cookie("", Duration::ZERO, visitor)
}

fn set_cookie(value: &str, max_age: Duration, visitor: &Visitor) -> Option<HeaderValue> {
    let cookie = Cookie::build((NAME, value)).path("/").max_age(max_age.try_into().ok()?).http_only(true);
    // With Strict, a link from another site would open the login page. Lax is safe: GET requests change nothing.
    HeaderValue::from_str(&cookie.same_site(SameSite::Lax).secure(visitor.is_encrypted).to_string()).ok()
}

fn sign(host: &dyn Host, login: &LoginName, expiry: u64) -> Option<String> {
    let payload = format!("{}.{expiry}", BASE64_URL_SAFE_NO_PAD.encode(login.to_string()));
    let key = hmac::Key::new(hmac::HMAC_SHA256, &host.session_key(login)?);
    let signature = hmac::sign(&key, payload.as_bytes());
    Some(format!("{payload}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature)))
}

fn check(host: &dyn Host, value: &str, now: u64) -> Option<LoginName> {
    let (payload, signature) = value.rsplit_once('.')?;
    let (name, expiry) = payload.split_once('.')?;
    let name = String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(name).ok()?).ok()?;
    let login = LoginName::parse(&name).ok()?;
    let key = hmac::Key::new(hmac::HMAC_SHA256, &host.session_key(&login)?);
    hmac::verify(&key, payload.as_bytes(), &BASE64_URL_SAFE_NO_PAD.decode(signature).ok()?).ok()?;
    (expiry.parse::<u64>().ok()? > now).then_some(login)
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
