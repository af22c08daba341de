//! Checks that every `quorate` and `quorate-node` command in the workspace's messages, help texts and console pages is
//! accepted by the program's own parser.

#![expect(clippy::unwrap_used, reason = "tests")]

#[expect(dead_code, reason = "only the definition of the command line is used")]
#[path = "../../node/src/args.rs"]
mod node;

use std::fs;
use std::path::{Path, PathBuf};

use clap::{CommandFactory, error::ErrorKind};

use crate::cli::Cli;

/// Directories without messages of the product.
const SKIPPED: [&str; 7] = ["chaos-tests", "dist", "examples", "released", "rocksdb", "target", "tests"];

/// The beginnings of texts that look like commands, but recommend none.
const NOT_COMMANDS: [&str; 4] =
    ["quorate cluster secret,", "quorate invitation,", "quorate {version}", "quorate --output json`"];

/// The placeholders for which `1`, which is a valid number, name and path, will not do.
const PLACEHOLDERS: [(&str, &str); 7] = [
    ("sha256:…", "sha256:8f2e5846667c67e529e3bcf7b3fba58cf406c11fd076db17c95c6394bdb3704e"),
    ("{dir_flag}", " --dir 1"),
    ("{wanted}", "read orders"),
    ("PERMISSION", "read"),
    ("{address}", "node1:7201"),
    ("HOST:PORT", "node1:7201"),
    ("USER/NAME", "anna/laptop"),
];

fn sources(directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() && !name.starts_with('.') && !SKIPPED.contains(&&*name) {
            sources(&path, found);
        } else if name.ends_with(".rs") && !["tests.rs", "recommendations.rs"].contains(&&*name) {
            found.push(path);
        }
    }
}

/// Returns the string literals of Rust source, each with a flag that is true if it is a help text.
fn literals(source: &str) -> Vec<(String, bool)> {
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(next) = source[at..].find(['"', '\'', '/']) {
        let (before, rest) = source.split_at(at + next);
        at = before.len() + 1;
        if rest.starts_with("//") {
            at += rest.find('\n').unwrap_or(rest.len() - 1);
        } else if let Some(quote) = ["'\"'", "'\\\"'", "'\\''"].iter().find(|quote| rest.starts_with(**quote)) {
            at += quote.len() - 1;
        } else if let Some(rest) = rest.strip_prefix('"') {
            let prefix = before.trim_end_matches('#');
            let (text, length) = match prefix.ends_with('r') {
                true => {
                    let end = format!("\"{}", &before[prefix.len()..]);
                    let length = rest.find(&end).unwrap();
                    (rest[..length].to_owned(), length + end.len())
                }
                false => unescaped(rest),
            };
            found.push((text, before.trim_end_matches("format!(").trim_end().ends_with("after_help =")));
            at += length;
        }
    }
    found
}

/// Returns the text up to the closing quote, and the length of its source.
fn unescaped(source: &str) -> (String, usize) {
    let mut text = String::new();
    let mut signs = source.char_indices().peekable();
    loop {
        match signs.next().unwrap() {
            (at, '"') => return (text, at + 1),
            (_, '\\') => match signs.next().unwrap().1 {
                '\n' => while signs.next_if(|(_, sign)| sign.is_whitespace()).is_some() {},
                'n' => text.push('\n'),
                sign => text.push(sign),
            },
            (_, sign) => text.push(sign),
        }
    }
}

/// Returns the commands in a text: in backticks or parentheses, on a line of their own, or after `:`, `;`, `|` or `&&`.
fn commands(text: &str) -> Vec<String> {
    let text = text.replace("\\\n", " ");
    let commands = text.match_indices("quorate").filter_map(|(at, _)| {
        let (before, rest) = text.split_at(at);
        let is_program = rest.starts_with("quorate ") || rest.starts_with("quorate-node ");
        let before = before.trim_end_matches(' ');
        let is_start = before.is_empty() || before.ends_with(['`', '(', '\n', ':', ';', '|', '&']);
        let is_command = is_program && is_start && !NOT_COMMANDS.iter().any(|other| rest.starts_with(other));
        is_command.then(|| rest.split(['`', ')', '\n']).next().unwrap().to_owned())
    });
    commands.collect()
}

/// Fills the placeholders of a command, and splits it as a shell does, up to the first operator or comment.
fn words(command: &str) -> Vec<String> {
    // A console page continues its literal with a value.
    let mut command = command.to_owned();
    if command.ends_with("--join ") {
        command.push_str("HOST:PORT");
    }
    for (placeholder, value) in PLACEHOLDERS {
        command = command.replace(placeholder, value);
    }
    let mut words = Vec::new();
    let mut word = String::new();
    let mut quote = None;
    let mut signs = command.chars();
    while let Some(sign) = signs.next() {
        match (sign, quote) {
            ('{', _) => word.extend(signs.find(|sign| *sign == '}').map(|_| '1')),
            (_, Some(open)) if sign == open => quote = None,
            ('\'' | '"', None) => quote = Some(sign),
            ('|' | '<' | '>' | '&' | ';' | '#', None) => break,
            (' ', None) => words.push(std::mem::take(&mut word)),
            _ => word.push(sign),
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    let is_placeholder = |word: &String| word.chars().all(|sign| sign.is_ascii_uppercase() || sign == '_');
    words.into_iter().map(|word| if is_placeholder(&word) { "1".to_owned() } else { word }).collect()
}

/// Parses a command. It may lack required arguments only if `…` stands for them, or if a help text merely names it.
fn check(command: &str, is_help: bool) -> Result<(), String> {
    let mut words = words(command);
    let is_elided = words.pop_if(|last| last == "…").is_some();
    let parser = if words[0] == "quorate" { Cli::command() } else { node::Args::command() };
    let is_name = words[1..].iter().try_fold(&parser, |command, word| command.find_subcommand(word)).is_some();
    let Err(error) = parser.try_get_matches_from(&words) else { return Ok(()) };
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Ok(()),
        _ if is_help && is_name => Ok(()),
        ErrorKind::MissingRequiredArgument if is_elided => Ok(()),
        _ => Err(error.to_string().lines().take(2).collect()),
    }
}

#[test]
fn every_recommended_command_is_accepted_by_its_parser() {
    let mut paths = Vec::new();
    sources(Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap(), &mut paths);
    let mut count = 0;
    let mut wrong = Vec::new();
    for path in paths {
        let source = fs::read_to_string(&path).unwrap();
        for (text, is_help) in literals(source.split("\nmod tests {").next().unwrap()) {
            for command in commands(&text) {
                count += 1;
                wrong.extend(
                    check(&command, is_help).err().map(|why| format!("{}: `{command}`: {why}", path.display())),
                );
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(count > 200, "only {count} commands were found");
}

#[test]
fn wrong_commands_are_found_in_every_kind_of_literal() {
    let source = r##"
        // `quorate comment`
        let quote = '"';
        fail!("see `quorate topic \
               describe`, or run `quorate node remove {node} --dead`");
        pre { "quorate-node --jion " (address) }
        r#"use `gunzip | quorate produce "a b" --lines`"#
    "##;
    let all = literals(source).into_iter().flat_map(|(text, _)| commands(&text));
    let wrong: Vec<String> = all.filter(|command| check(command, false).is_err()).collect();
    assert_eq!(wrong, ["quorate topic describe", "quorate-node --jion ", r#"quorate produce "a b" --lines"#]);
}
