//! Confirmation of irreversible actions: a page on which the user types the name, and the validation of that input.
//!
//! Validation is server-side, so forged forms are rejected too. One handler serves `GET` and `POST` on the same path:
//!
//! ```text
//! async fn delete(asker: Asker, Path(name): Path<TopicName>, fields: Fields) -> Response {
//!     let topic = …;
//!     let danger = Danger {
//!         action: format!("Delete topic {name}"),
//!         consequences: html! { p { "All of its records are lost." } },
//!         name: name.to_string(),
//!         loses_records: false,
//!         seen: format!("{} {}", topic.id, topic.created_at),
//!         keep: Vec::new(),
//!         back: format!("/console/topics/{name}"),
//!     };
//!     if let Some(page) = danger.ask(&asker, Section::Topics, &fields) {
//!         return page;
//!     }
//!     …   // it is confirmed
//! }
//! ```

use axum::{http::StatusCode, response::Response};
use maud::{Markup, html};
use ring::digest;

use super::{
    fields::Fields,
    layout::{self, Section},
    text::text,
};
use crate::caller::Caller;

/// The phrase that the user must also type when the only copy of records may be lost.
const LOSE_RECORDS: &str = "lose records";

/// An irreversible action that needs confirmation.
#[derive(Clone, Debug)]
pub(super) struct Danger {
    /// The title and button label, such as `Delete topic orders`.
    pub(super) action: String,
    /// A description of the data that is lost and kept.
    pub(super) consequences: Markup,
    /// The name that the user must type.
    pub(super) name: String,
    /// True if the user must also type `lose records`.
    pub(super) loses_records: bool,
    /// The state that the consequences were computed from, such as offsets or a metadata index. If it differs on
    /// submission, the page is shown again. It must not include values that change constantly, such as the end offset
    /// of a busy partition.
    pub(super) seen: String,
    /// Hidden fields that the form submits, such as the new settings.
    pub(super) keep: Vec<(String, String)>,
    /// The page to return to on cancel.
    pub(super) back: String,
}

/// The reason for showing the confirmation page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Objection {
    /// The user has not been asked yet.
    NotAsked,
    Changed,
    OtherName,
    RecordsNotGivenUp,
}

impl Danger {
    /// Returns the confirmation page, or `None` once the action is confirmed.
    pub(super) fn ask(&self, caller: &Caller, section: Section, fields: &Fields) -> Option<Response> {
        let objection = self.objection(fields)?;
        let mut page = layout::page(caller, section, &self.action, self.form(&fields.path, objection));
        *page.status_mut() = match objection {
            Objection::NotAsked if !fields.is_posted => StatusCode::OK,
            Objection::NotAsked => StatusCode::PRECONDITION_REQUIRED,
            Objection::Changed => StatusCode::CONFLICT,
            Objection::OtherName | Objection::RecordsNotGivenUp => StatusCode::UNPROCESSABLE_ENTITY,
        };
        Some(page)
    }

    fn objection(&self, fields: &Fields) -> Option<Objection> {
        if !fields.is_posted || fields.raw("confirm_seen").is_none() {
            Some(Objection::NotAsked)
        } else if !fields.get("confirm_name").split_whitespace().eq(self.name.split_whitespace()) {
            // A page does not show how much whitespace a name contains.
            Some(Objection::OtherName)
        } else if fields.get("confirm_seen") != self.tag() {
            Some(Objection::Changed)
        } else if self.loses_records && !fields.get("confirm_loss").eq_ignore_ascii_case(LOSE_RECORDS) {
            Some(Objection::RecordsNotGivenUp)
        } else {
            None
        }
    }

    /// Returns a fixed-size digest of the state that the page shows.
    fn tag(&self) -> String {
        let hash = digest::digest(&digest::SHA256, self.seen.as_bytes());
        hash.as_ref()[..8].iter().map(|byte| format!("{byte:02x}")).collect()
    }

    fn form(&self, path: &str, objection: Objection) -> Markup {
        html! {
            form.confirm method="post" action=(path) {
                @if objection != Objection::NotAsked {
                    p.problem role="alert" {
                        "No changes were made. "
                        @match objection {
                            Objection::NotAsked => {},
                            Objection::Changed => "The state has changed since this page was loaded. Review it and \
                                 confirm again.",
                            Objection::OtherName => { "The name does not match: type " (text(&self.name)) "." },
                            Objection::RecordsNotGivenUp => { "Type " (LOSE_RECORDS) " to accept the data loss." },
                        }
                    }
                }
                (self.consequences)
                @for (name, value) in &self.keep { input type="hidden" name=(name) value=(value); }
                input type="hidden" name="confirm_seen" value=(self.tag());
                label {
                    span { "To confirm, type " strong { (text(&self.name)) } }
                    input name="confirm_name" required autocomplete="off" autocapitalize="off" spellcheck="false";
                }
                @if self.loses_records {
                    label {
                        span { "To accept permanent data loss, also type " strong { (LOSE_RECORDS) } }
                        input name="confirm_loss" required autocomplete="off" autocapitalize="off" spellcheck="false";
                    }
                }
                p.actions {
                    button.danger { (text(&self.action)) }
                    " "
                    a href=(self.back) { "Cancel" }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn danger(loses_records: bool) -> Danger {
        Danger {
            action: "Delete topic orders".to_owned(),
            consequences: html! { p { "All is lost." } },
            name: "orders".to_owned(),
            loses_records,
            seen: "0:42".to_owned(),
            keep: vec![("days".to_owned(), "3".to_owned())],
            back: "/console".to_owned(),
        }
    }

    fn objection(danger: &Danger, name: &str, seen: &str, loss: &str) -> Option<Objection> {
        let fields = [("confirm_name", name), ("confirm_seen", seen), ("confirm_loss", loss)];
        danger.objection(&Fields::posted(&fields))
    }

    #[test]
    fn only_the_name_and_the_page_of_now_confirm() {
        let danger = danger(false);
        let seen = danger.tag();
        assert_eq!(objection(&danger, " orders ", &seen, ""), None);
        assert_eq!(objection(&danger, "Orders", &seen, ""), Some(Objection::OtherName));
        assert_eq!(objection(&danger, "", &seen, ""), Some(Objection::OtherName));
        assert_eq!(objection(&danger, "orders", "", ""), Some(Objection::Changed));
        let later = Danger { seen: "0:43".to_owned(), ..danger };
        assert_eq!(objection(&later, "orders", &seen, ""), Some(Objection::Changed));
    }

    #[test]
    fn an_address_confirms_nothing() {
        let danger = danger(false);
        let fields = Fields::posted(&[("confirm_name", "orders"), ("confirm_seen", &danger.tag())]);
        assert_eq!(danger.objection(&fields), None);
        assert_eq!(danger.objection(&fields.in_address()), Some(Objection::NotAsked));
        assert_eq!(danger.objection(&Fields::posted(&[("days", "3")])), Some(Objection::NotAsked));
    }

    #[test]
    fn records_are_lost_only_by_name() {
        let danger = danger(true);
        let seen = danger.tag();
        assert_eq!(objection(&danger, "orders", &seen, ""), Some(Objection::RecordsNotGivenUp));
        assert_eq!(objection(&danger, "orders", &seen, "lose records"), None);
    }

    #[test]
    fn the_form_brings_back_what_is_needed() {
        let danger = danger(false);
        let form = danger.form("/console/there", Objection::NotAsked).into_string();
        for part in [r#"action="/console/there""#, r#"name="days" value="3""#, &danger.tag(), "All is lost."] {
            assert!(form.contains(part), "{part} is missing in {form}");
        }
    }
}
