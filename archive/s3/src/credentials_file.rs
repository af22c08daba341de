//! Parses credentials files. An error never quotes the file, because any part of it may be a secret.

use object_store::aws::AwsCredential;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Syntax {
    /// A profile of the AWS CLI.
    Ini,
    /// Environment variables, as for a shell, systemd or Docker.
    Shell,
}

/// A line with its number, and the profile that it belongs to.
struct Line<'a> {
    number: usize,
    profile: Option<&'a str>,
    text: &'a str,
}

/// Returns the key of the default or the only profile, or else that of the lines outside any profile.
pub(crate) fn parse(text: &str) -> Result<AwsCredential, String> {
    if text.contains('\0') {
        return Err("it is not UTF-8 text; save it as UTF-8".to_owned());
    }
    let mut lines = Vec::new();
    let mut profiles = Vec::new();
    for (number, text) in (1..).zip(text.lines()) {
        let text = text.trim_start_matches('\u{feff}').trim();
        profiles.extend(header(text));
        lines.push(Line { number, profile: profiles.last().copied(), text });
    }
    profiles.dedup();
    let profile = match profiles[..] {
        [only] => Some(only),
        _ => ["default", "profile default"].into_iter().find(|name| profiles.contains(name)),
    };
    lines.retain(|line| line.profile == profile);
    let syntax = if profile.is_some() { Syntax::Ini } else { Syntax::Shell };
    let required = |name| {
        setting(&lines, syntax, name)?.ok_or_else(|| match profile {
            Some(_) => format!("it has no {name} in its default profile; add it"),
            None if profiles.is_empty() => format!("it does not set {}; add it", name.to_uppercase()),
            None => "it has several profiles, but no default profile; name one [default]".to_owned(),
        })
    };
    Ok(AwsCredential {
        key_id: required("aws_access_key_id")?,
        secret_key: required("aws_secret_access_key")?,
        token: setting(&lines, syntax, "aws_session_token")?,
    })
}

fn header(line: &str) -> Option<&str> {
    let (name, rest) = line.strip_prefix('[')?.split_once(']').unwrap_or_default();
    // In a shell script, a test also begins with a bracket.
    (!rest.contains("&&") && !rest.contains("||") || Syntax::Ini.is_comment(rest)).then_some(name.trim())
}

/// Returns the value of a setting, unless it is missing or empty.
fn setting(lines: &[Line<'_>], syntax: Syntax, name: &str) -> Result<Option<String>, String> {
    let mut found = None;
    for line in lines {
        let Some(text) = syntax.assignment(line.text, name) else { continue };
        let invalid = |why| format!("{name} in line {} {why}", line.number);
        let value = syntax.value(text).map_err(invalid)?;
        if found.replace(value).is_some_and(|earlier| earlier != value) {
            return Err(invalid("already has another value; remove one of them"));
        }
    }
    Ok(found.filter(|value| !value.is_empty()).map(str::to_owned))
}

impl Syntax {
    /// Returns the right side of a line that sets `name`.
    fn assignment<'a>(self, line: &'a str, name: &str) -> Option<&'a str> {
        let (left, right) = line.split_once(|letter| letter == '=' || letter == ':' && self == Self::Ini)?;
        left.trim_start_matches("export").trim().eq_ignore_ascii_case(name).then_some(right.trim())
    }

    /// Removes quotes and comments. Punctuation inside a value is literal: some servers allow any password as a secret.
    fn value(self, text: &str) -> Result<&str, &'static str> {
        let quote = text.chars().next().filter(|first| matches!(first, '"' | '\''));
        let (value, rest) = match quote {
            Some(quote) => text[1..].split_once(quote).ok_or("has no closing quote; add it")?,
            None if text.starts_with("# ") => ("", text),
            None => text.split_once(char::is_whitespace).unwrap_or((text, "")),
        };
        let value = value.trim();
        if !self.is_comment(rest) {
            Err("has more text after its value; put each setting on its own line")
        } else if !value.bytes().all(|byte| byte.is_ascii_graphic()) {
            Err("contains a space, or a character that is not ASCII; remove it")
        } else if self == Self::Shell && quote != Some('\'') && is_expansion(value) {
            Err("refers to a variable or a command; write the value itself, in single quotes")
        } else if self == Self::Shell && quote.is_none() && value.ends_with([';', '\\']) {
            Err("ends with shell syntax; put the value in single quotes")
        } else {
            Ok(value)
        }
    }

    /// Returns true if the rest of a line is empty or a comment.
    fn is_comment(self, rest: &str) -> bool {
        match self {
            Self::Ini => matches!(rest.trim().chars().next(), None | Some('#' | ';')),
            Self::Shell => matches!(rest.trim().trim_start_matches(';').trim().chars().next(), None | Some('#')),
        }
    }
}

fn is_expansion(value: &str) -> bool {
    let is_variable = |name: &str| name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_'));
    let encloses = |(open, close)| value.split_once(open).is_some_and(|(_, rest)| rest.contains(close));
    value.strip_prefix('$').is_some_and(is_variable) || [("${", '}'), ("$(", ')'), ("`", '`')].into_iter().any(encloses)
}
