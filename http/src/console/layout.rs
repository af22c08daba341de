//! The frame of all pages.

use axum::{
    http::{HeaderName, StatusCode, header},
    response::{IntoResponse, Response},
};
use maud::{DOCTYPE, Markup, html};

use super::{assets, login, text::text};
use crate::{asker::Asker, problem::Problem};

/// Nothing comes from elsewhere, and nothing that a record says can run.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// The parts of the console, as its navigation shows them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Section {
    Overview,
    Topics,
    Groups,
    Nodes,
    Moves,
    Damage,
}

const SECTIONS: [(Section, &str, &str); 6] = [
    (Section::Overview, "Overview", "/console"),
    (Section::Topics, "Topics", "/console/topics"),
    (Section::Groups, "Groups", "/console/groups"),
    (Section::Nodes, "Nodes", "/console/nodes"),
    (Section::Moves, "Moves", "/console/moves"),
    (Section::Damage, "Damage", "/console/damage"),
];

/// A whole page.
pub(super) fn page(asker: &Asker, section: Section, title: &str, content: Markup) -> Response {
    answer(StatusCode::OK, frame(asker, section, title, content))
}

/// A page that says why there is no other.
pub(super) fn problem_page(asker: &Asker, section: Section, problem: &Problem) -> Response {
    let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    // Whoever has no login yet may have the right with one.
    let needs_login = asker.login.is_none() && matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
    let content = html! {
        @if status == StatusCode::UNAUTHORIZED {
            p.note role="status" { "This cluster serves only users who have logged in. If you had, your session has ended." }
        } @else {
            p.problem role="alert" { (text(&problem.detail)) }
        }
        @if needs_login { (login::form(asker)) }
    };
    let title = if status == StatusCode::UNAUTHORIZED { "Log in" } else { &*problem.title };
    answer(status, frame(asker, section, title, content))
}

/// The page, or the reason why there is none.
pub(super) fn page_or_problem(asker: &Asker, section: Section, page: Result<Response, Problem>) -> Response {
    page.unwrap_or_else(|problem| problem_page(asker, section, &problem))
}

/// To another page, once a form has done its work. Loading that page anew does nothing twice.
pub(super) fn go_to(path: &str) -> Response {
    (StatusCode::SEE_OTHER, [(header::LOCATION, path)]).into_response()
}

/// A button that does something at once, because it can be taken back. The rest asks first: see `confirm.rs`.
pub(super) fn do_it(path: &str, words: &str) -> Markup {
    html! { form method="post" action=(path) { button.quiet { (words) } } }
}

fn frame(asker: &Asker, section: Section, title: &str, content: Markup) -> Markup {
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
                a.skip href="#content" { "Skip to the content" }
                header {
                    (mark())
                    nav aria-label="Console" {
                        @for (of, name, path) in SECTIONS {
                            a href=(path) aria-current=[(of == section).then_some("page")] { (name) }
                        }
                    }
                    @if let Some(login) = &asker.login {
                        form method="post" action="/console/logout" {
                            (text(&login.to_string()))
                            button.quiet { "Log out" }
                        }
                    } @else {
                        a.who href=(login::address(asker)) { "Log in" }
                    }
                }
                p #stale .stale role="status" hidden {}
                p #paused .paused hidden { "Updates are paused in the part with the focus or selection." }
                main id="content" { h1 { (text(title)) } (content) }
            }
        }
    }
}

/// Three replicas, of which two are a majority: enough to go on.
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
