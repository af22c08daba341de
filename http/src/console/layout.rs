//! The page layout and response headers shared by all console pages.

use axum::{
    http::{HeaderName, StatusCode, header},
    response::{IntoResponse, Response},
};
use maud::{DOCTYPE, Markup, html};
use percent_encoding::{CONTROLS, utf8_percent_encode};

use super::{assets, login, text::text};
use crate::{caller::Caller, problem::Problem};

/// The content security policy: no external resources and no inline scripts, so record contents cannot execute.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// The sections in the navigation bar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Section {
    Overview,
    Topics,
    Groups,
    Transactions,
    Nodes,
    Backup,
    Moves,
    Damage,
}

const SECTIONS: [(Section, &str, &str); 8] = [
    (Section::Overview, "Overview", "/console"),
    (Section::Topics, "Topics", "/console/topics"),
    (Section::Groups, "Groups", "/console/groups"),
    (Section::Transactions, "Transactions", "/console/transactions"),
    (Section::Nodes, "Nodes", "/console/nodes"),
    (Section::Backup, "Backup", "/console/backup"),
    (Section::Moves, "Reassignments", "/console/moves"),
    (Section::Damage, "Repairs", "/console/damage"),
];

/// A whole page.
pub(super) fn page(caller: &Caller, section: Section, title: &str, content: Markup) -> Response {
    answer(StatusCode::OK, frame(caller, section, title, content))
}

/// Renders an error page.
pub(super) fn problem_page(caller: &Caller, section: Section, problem: &Problem) -> Response {
    let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    // An unauthenticated user may have the permission after logging in.
    let needs_login = caller.login.is_none() && matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
    let content = html! {
        @if status == StatusCode::UNAUTHORIZED {
            p.note role="status" { "This cluster requires authentication. If you were logged in, your session has \
                 expired." }
        } @else {
            p.problem role="alert" { (text(&problem.detail)) }
        }
        @if let Some(unreadable) = &problem.unreadable { p { a href=(unreadable.link) rel="next" { "Next record" } } }
        @if needs_login { (login::form(caller)) }
    };
    let title = if status == StatusCode::UNAUTHORIZED { "Log in" } else { &*problem.title };
    answer(status, frame(caller, section, title, content))
}

/// Returns the page or an error page.
pub(super) fn page_or_problem(caller: &Caller, section: Section, page: Result<Response, Problem>) -> Response {
    page.unwrap_or_else(|problem| problem_page(caller, section, &problem))
}

/// Redirects after a successful form submission, so that reloading does not repeat the action.
pub(super) fn go_to(path: &str) -> Response {
    (StatusCode::SEE_OTHER, [(header::LOCATION, utf8_percent_encode(path, CONTROLS).to_string())]).into_response()
}

/// Renders a button for a reversible action that needs no confirmation. For other actions, see `confirm.rs`.
pub(super) fn action_button(path: &str, words: &str) -> Markup {
    html! { form method="post" action=(path) { button.quiet { (words) } } }
}

fn frame(caller: &Caller, section: Section, title: &str, content: Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (title) " · Quorate" }
                link rel="stylesheet" href=(assets::STYLE.path);
                link rel="icon" type="image/svg+xml" href=(assets::ICON.path);
                script type="module" src=(assets::LIVE.path) {}
                script type="module" src=(assets::FORM.path) {}
            }
            body {
                a.skip href="#content" { "Skip to content" }
                header {
                    (mark())
                    nav aria-label="Console" {
                        @for (of, name, path) in SECTIONS {
                            a href=(path) aria-current=[(of == section).then_some("page")] { (name) }
                        }
                    }
                    @if let Some(login) = &caller.login {
                        form method="post" action="/console/logout" {
                            (text(&login.to_string()))
                            button.quiet { "Log out" }
                        }
                    } @else {
                        a.who href=(login::address(caller)) { "Log in" }
                    }
                }
                p #stale .stale role="status" hidden {}
                p #paused .paused hidden { "Updates are paused in the section that has the focus or a selection." }
                main id="content" { h1 { (text(title)) } (content) }
            }
        }
    }
}

/// Renders the logo: three replicas, two of which form a majority.
fn mark() -> Markup {
    html! {
        a.mark href="/console" {
            svg viewBox="0 0 16 16" aria-hidden="true" {
                rect x="1" y="1.5" width="14" height="3.2" rx="1" {}
                rect x="1" y="6.4" width="14" height="3.2" rx="1" {}
                rect.missing x="1.6" y="11.9" width="12.8" height="2" rx="0.6" {}
            }
            "Quorate"
        }
    }
}

fn answer(status: StatusCode, page: Markup) -> Response {
    let headers: [(HeaderName, &str); 5] = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // With `no-referrer`, browsers send forms with `Origin: null`, and the guard refuses them.
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (status, headers, page.into_string()).into_response()
}
