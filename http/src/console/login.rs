//! The login and logout pages.
//!
//! Sessions are not stored on the node: see `session.rs`. The node throttles failed logins across all protocols.

use axum::{
    Router,
    extract::State,
    http::{
        HeaderValue, StatusCode,
        header::{RETRY_AFTER, SET_COOKIE},
    },
    response::Response,
    routing::{get, post},
};
use maud::{Markup, html};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::{
    fields::Fields,
    layout::{self, Section},
    text::text,
};
use crate::{Shared, caller::Caller, host::LoginRefused, session};

/// The default page after a login.
const CONSOLE: &str = "/console";

pub(super) fn routes() -> Router<Shared> {
    Router::new().route("/console/login", get(show).post(log_in)).route("/console/logout", post(log_out))
}

/// Returns the URL of the login form, which redirects back to the requested page.
pub(super) fn address(caller: &Caller) -> String {
    let to = caller.page.as_deref().unwrap_or(CONSOLE);
    format!("/console/login?to={}", utf8_percent_encode(to, NON_ALPHANUMERIC))
}

async fn show(caller: Caller, fields: Fields) -> Response {
    layout::page(&caller, Section::Overview, "Log in", form_for(&caller, fields.get("to"), ""))
}

async fn log_in(State(shared): State<Shared>, caller: Caller, fields: Fields) -> Response {
    let name = fields.get("name");
    let to = own_page(fields.get("to"));
    let refuse = |status, why: &str| {
        let content = html! { p.problem role="alert" { (text(why)) } (form_for(&caller, to, name)) };
        let mut page = layout::page(&caller, Section::Overview, "Log in", content);
        *page.status_mut() = status;
        page
    };
    if !caller.visitor.may_log_in() {
        return refuse(StatusCode::FORBIDDEN, "The credentials were not checked.");
    }
    // A secret may begin or end with a space.
    let login = match shared.host.log_in(&caller.visitor, name, fields.raw("secret").unwrap_or_default()).await {
        Ok(login) => login,
        Err(refused) => {
            let why = refused.to_string();
            return match refused {
                LoginRefused::Wrong(_) => refuse(StatusCode::UNAUTHORIZED, &why),
                LoginRefused::NotReady(_) => refuse(StatusCode::SERVICE_UNAVAILABLE, &why),
                LoginRefused::TooManyTries(seconds) => {
                    let mut page = refuse(StatusCode::TOO_MANY_REQUESTS, &why);
                    page.headers_mut().insert(RETRY_AFTER, HeaderValue::from(seconds));
                    page
                }
            };
        }
    };
    match session::begin(shared.host.as_ref(), &login, &caller.visitor) {
        Some(cookie) => with_cookie(layout::go_to(to), cookie),
        None => refuse(StatusCode::UNAUTHORIZED, "These credentials have just been revoked."),
    }
}

async fn log_out(caller: Caller) -> Response {
    let page = layout::go_to(CONSOLE);
    match session::end(&caller.visitor) {
        Some(cookie) => with_cookie(page, cookie),
        None => page,
    }
}

fn with_cookie(mut page: Response, cookie: HeaderValue) -> Response {
    page.headers_mut().append(SET_COOKIE, cookie);
    page
}

/// Restricts the redirect target to console pages, because it may come from an untrusted link.
fn own_page(to: &str) -> &str {
    let rest = to.strip_prefix(CONSOLE).filter(|rest| rest.is_empty() || rest.starts_with(['/', '?']));
    let is_plain = to.bytes().all(|byte| byte.is_ascii_graphic());
    // Browsers resolve dot segments, which could leave the console and the path of a proxy.
    let path = to.split(['?', '#']).next().unwrap_or_default().to_ascii_lowercase().replace("%2e", ".");
    let ascends = path.split(['/', '\\']).any(|segment| segment == "..");
    if rest.is_some_and(|rest| !rest.starts_with("/login")) && is_plain && !ascends { to } else { CONSOLE }
}

/// Renders a login form that redirects to the requested page.
pub(super) fn form(caller: &Caller) -> Markup {
    form_for(caller, caller.page.as_deref().unwrap_or(CONSOLE), "")
}

fn form_for(caller: &Caller, to: &str, name: &str) -> Markup {
    html! {
        @if caller.visitor.may_log_in() {
            form.fields method="post" action="/console/login" {
                input type="hidden" name="to" value=(own_page(to));
                label {
                    span { "Name" }
                    input name="name" value=(name) required autofocus autocomplete="username" autocapitalize="off" spellcheck="false";
                    small { "For example anna, or anna/ci for anna's token ci." }
                }
                label {
                    span { "Password or token" }
                    input name="secret" type="password" required autocomplete="current-password";
                }
                p.actions { button { "Log in" } }
            }
        } @else {
            p.note {
                "Logging in requires " code { "https://" } ", because credentials would otherwise be sent unencrypted. \
                     Give the node a certificate, or connect through "
                "an encrypted tunnel at " code { "localhost" } "."
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_leads_only_to_pages_of_the_console() {
        for to in ["/console", "/console/topics/orders?q=%4042", "/console?x"] {
            assert_eq!(own_page(to), to);
        }
        for to in [
            "",
            "/",
            "//evil.example",
            "https://evil.example",
            "/consoles",
            "/console/login?to=%2Fconsole",
            "/console.evil",
            "/console/../../other",
            "/console/%2E.\\other",
            "/console/\r\nX: y",
            "/console/ü",
        ] {
            assert_eq!(own_page(to), "/console", "{to}");
        }
    }
}
