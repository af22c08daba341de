//! Tests of filters and layouts.

use std::time::Duration;

use quorate::Record;

use super::*;
use crate::{RecordView, parse_record};

const VALUE: &str = "\u{feff}{\"user\": {\"name\": \"Zo\\u00eb\"},\r\n\t\"id\": 123456789012345678901234567891, \
     \"price\": -2.50, \"a.b\": [1, {\"c\": true}], \"day\": \"2026-01-31\", \"none\": null, \"sum\": \"=1\"}";

fn record() -> Record {
    Record::new(VALUE, 9).with_key("007").with_header("x.host", "a").with_header("x.host", "web 1")
}

fn written(layout: &RecordLayout, record: &Record) -> [String; 2] {
    let view = RecordView { topic: "t", partition: 1, offset: 2, record };
    let mut json = Vec::new();
    let mut csv = layout.csv_header().into_bytes();
    layout.write_json(&view, &mut json).unwrap();
    layout.write_csv(&view, &mut csv).unwrap();
    [json, csv].map(|text| String::from_utf8(text).unwrap())
}

#[test]
fn conditions_compare_numbers_exactly_and_text_as_text() {
    let matching = r#"value.user.name=Zoë| value.user.name == "Zoë" |value.user.name=“Zoë”|value.user.name!=7|value.id>123456789012345678901234567890|value.price=-25e-1|value.price<-2.4|value.price>-10|value.price<0|value."a.b"[1].c=true|value["a.b"].0>=1.0|value['a.b'][1].c=True|value.sum!="a or key=1"|value.sum!=a,b=1|value.day>2026-01|value.none=null|value.none!=0|key=007|key<10|key>.05|header.x.host=web 1|timestamp<10"#;
    let others = r#"value.id=123456789012345678901234567890|value.missing!=1|value.id.part=1|value.day>0|value.none>2026-01|value.none<1|key=7|value."a.b"[1].c!=TRUE|value.user.name=zoë|key>"1"|header.x.host=a|header.y!=a|value."a.b".2=1"#;
    for (conditions, expected) in [(matching, Match::Yes), (others, Match::No)] {
        for condition in conditions.split('|') {
            assert_eq!(RecordFilter::new(None, &[condition]).unwrap().check(&record()), expected, "{condition}");
        }
    }
}

#[test]
fn all_parts_must_match_and_a_value_that_is_not_json_is_reported() {
    let filter = RecordFilter::new(Some("(?i)A|^7$"), &["value.a!=2", "value.a<9"]).unwrap();
    let check = |value: &'static [u8]| filter.check(&Record::new(value, 0));
    assert_eq!(check(br#"{"a":2,"a":1}"#), Match::Yes);
    assert_eq!([check(br#"{"a":9}"#), check(br#"{"b":1}"#), check(b"7")], [Match::No; 3]);
    assert_eq!([check(b"a"), check(br#"{"a":1"#), check(br#"{"a":1} x"#), check(b"\xffa")], [Match::NotJson; 4]);
}

#[test]
fn a_path_is_followed_in_exactly_the_texts_that_are_json() {
    let reserved = r#"{"$serde_json::private::RawValue":"x"}"#;
    let nested = format!(r#"{{"a":[{reserved}]}}"#);
    assert_eq!(json::find(Some(nested.as_bytes()), &["a", "0"]).ok(), Some(Some(reserved)));

    // Every text of up to five tokens.
    let tokens = ["{", "}", "[", "]", ",", ":", "\"a\"", "\"a\":", "1", " ", ""];
    for number in 0..tokens.len().pow(5) {
        let text: String = (0..5).map(|place| tokens[number / tokens.len().pow(place) % tokens.len()]).collect();
        let expected = serde_json::from_str::<serde_json::Value>(&text).ok();
        for name in ["a", "1"] {
            let found = json::find(Some(text.as_bytes()), &[name]).ok();
            let found = found.map(|found| found.map(|json| json.parse::<serde_json::Value>().unwrap()));
            assert_eq!(found, expected.as_ref().map(|value| value.pointer(&format!("/{name}")).cloned()), "{text}");
        }
    }
}

#[test]
fn invalid_and_oversized_filters_are_rejected_in_one_line() {
    let condition = |text| RecordFilter::new(None, &[text]).unwrap_err();
    let regex = |text: &str| RecordFilter::new(Some(text), &[""; 0]).unwrap_err();
    for (error, part) in [
        (condition("user.name=a"), "value.user.name"),
        (condition("value.n=>5"), "more than one"),
        (condition("key=1 AND value.b=2"), "more than one"),
        (condition(r#"key="a" or key="b""#), "more than one"),
        (condition("key='a',value.b='c'"), "more than one"),
        (condition("key=a&header.b=c"), "more than one"),
        (condition("key=a value.b>2"), "more than one"),
        (condition("key=“a"), "not closed"),
        (condition("key='"), "not closed"),
        (condition("value.tags[*]=a"), "wildcards"),
        (condition("value.tags[-1]=a"), "negative"),
        (condition("value.n=1,000"), "without separators"),
        (condition("value.n>1,000"), "without separators"),
        (condition("value.size"), "needs ="),
        (condition("value..a=\n"), "name is missing"),
        (condition("timestamp>2026-01-01"), "milliseconds"),
        (RecordFilter::new(None, &["key=a"; 33]).unwrap_err(), "at most 32"),
        (condition("key=~a("), "unclosed group"),
        (RecordFilter::new(None, &[format!("value{}=1", ".a".repeat(33))]).unwrap_err(), "32 levels"),
        (RecordFilter::new(Some("a{600}"), &["key=~a{600}"]).unwrap_err(), "too large"),
        (regex("a("), "unclosed group"),
        (regex("(a{100}){100}"), "too large"),
        (regex(&"a".repeat(2_000)), "exceeds"),
        (RecordLayout::new(Some("key,key"), false).unwrap_err(), "twice"),
    ] {
        assert!(error.contains(part) && !error.contains('\n'), "{error}");
    }
}

#[test]
fn fields_keep_their_types_and_digits() {
    let layout = RecordLayout::new(Some("offset, value.id,value.user.name,value.sum,value.x"), false).unwrap();
    let [json, csv] = written(&layout, &record());
    assert_eq!(
        json.trim(),
        r#"{"offset":2,"value.id":123456789012345678901234567891,"value.user.name":"Zo\u00eb","value.sum":"=1","value.x":null}"#
    );
    assert_eq!(
        csv,
        "offset,value.id,value.user.name,value.sum,value.x\r\n2,\"123456789012345678901234567891\",\"Zoë\",\"'=1\",\r\n"
    );
}

#[test]
fn json_values_are_read_back_as_they_were() {
    let layout = RecordLayout::new(None, true).unwrap();
    assert!(written(&layout, &record())[0].contains(r#""value":{"user": {"name": "Zo\u00eb"},"id""#));
    for value in [&br#"{"a": 1e999}"#[..], b"18446744073709551617", b"null", b"\"a\"", b"a", b"", b"\xff"] {
        let record = Record::new(value, 1).with_header("a", "1");
        let [json, _] = written(&layout, &record);
        assert_eq!(parse_record(&quote_json_value(json.into()), 0).unwrap().record, record);
        let view = RecordView { topic: "t", partition: 1, offset: 2, record: &record };
        assert_eq!(written(&RecordLayout::default(), &record)[0].trim(), serde_json::to_string(&view).unwrap());
    }
}

#[test]
fn text_is_found_however_it_is_escaped() {
    let value = r#"host: {"a":"M\u00fcller \/x R\u0026D \ud83d\ude00 \"q\"","inner":"{\"b\":\"Ren\\u00e9\"}","c":"\ud83d \u12"}"#;
    let check =
        |regex, value: &'static str| RecordFilter::new(Some(regex), &[""; 0]).unwrap().check(&Record::new(value, 0));
    for regex in ["Müller", "(?i)MÜLLER /x", "R&D 😀", "\"q\"", "René", r"M\\u00fc", r"M\u00fcller", r"\\u12"] {
        assert_eq!(check(regex, value), Match::Yes, "{regex}");
    }
    assert_eq!([check("Muller", value), check("^ew", r"C:\new"), check("^ew", r#""C:\\new""#)], [Match::No; 3]);
}

#[test]
fn a_string_that_is_copied_from_a_record_is_an_operand() {
    for string in [r#""M\u00fcller""#, r#""\/a""#, r#""C:\\new""#, r#""say \"a\" or key=1""#, r#""\ud83d\ude00""#] {
        let record = Record::new(format!("{{\"a\":{string}}}"), 0);
        let check = |operator| RecordFilter::new(None, &[format!("value.a{operator}{string}")]).unwrap().check(&record);
        assert_eq!([check("="), check("!=")], [Match::Yes, Match::No], "{string}");
    }
    let literal = RecordFilter::new(None, &[r"value.a=C:\new"]).unwrap();
    assert_eq!(literal.check(&Record::new(r#"{"a":"C:\\new"}"#, 0)), Match::Yes);
}

#[test]
fn a_regular_expression_applies_to_one_field() {
    let check = |condition| RecordFilter::new(None, &[condition]).unwrap().check(&record());
    for condition in ["value.user.name=~^Zoë$", "value.user =~ 'ë'", "key!~^7", "header.x.host=~b 1", "value.id=~891$"]
    {
        assert_eq!(check(condition), Match::Yes, "{condition}");
    }
    for condition in ["value.user.name=~price", "key!~7$", "value.missing!~a"] {
        assert_eq!(check(condition), Match::No, "{condition}");
    }
}

#[test]
fn a_time_limit_ends_only_the_search_of_a_large_record() {
    let check = |regex, value: &str, limit| {
        RecordFilter::new(Some(regex), &[""; 0]).unwrap().check_within(&Record::new(value.to_owned(), 0), limit)
    };
    let address = r"[\w.]{1,64}@[\w.]{1,255}$";
    let text = "word ".repeat(20_000);
    assert_eq!(check(address, "a@b", Duration::ZERO), Match::Yes);
    assert_eq!(check(address, &text, Duration::ZERO), Match::TooSlow);
    assert_eq!(check(address, &text, Duration::MAX), Match::No);
    let hour = Duration::from_secs(3_600);
    assert_eq!([check(address, &text, hour), check(address, &format!("{text}é@b"), hour)], [Match::No, Match::Yes]);
    let long = format!("é {}", text.repeat(5));
    let word = r"\bé[a-z]{1,300}\b";
    assert_eq!(
        [check(word, &format!("{long}aéb"), hour), check(word, &format!("{long}éb"), hour)],
        [Match::No, Match::Yes]
    );
}

#[test]
fn fields_that_no_record_has_are_named() {
    let filter = RecordFilter::new(None, &["key=a", "value.usr.name=a", "value.none=1"]).unwrap();
    let layout = RecordLayout::new(Some("offset,header.y,value.usr.name"), false).unwrap();
    let new = || NamedFields::new(Some(&filter), Some(&layout));
    let mut first_page = new();
    assert_eq!(first_page.missing().count(), 0);
    first_page.observe(&record(), None);
    assert_eq!(Vec::from_iter(first_page.missing()), ["value.usr.name", "header.y"]);
    let mut second_page = new();
    second_page.resume(&first_page.progress());
    second_page.observe(&Record::new("text", 0).with_header("y", ""), None);
    assert_eq!(Vec::from_iter(second_page.missing()), ["value.usr.name"]);
}

#[test]
fn a_text_or_a_name_that_was_copied_from_one_encoder_finds_the_other() {
    for value in [r#"{"na\u00efve":"Ren\u00e9"}"#, r#"{"naïve":"René"}"#] {
        let by_text = RecordFilter::default().with_text(r"ren\u00e9").unwrap();
        let by_name = RecordFilter::new(None, &[r#"value."na\u00efve"=René"#]).unwrap();
        assert_eq!([by_text, by_name].map(|filter| filter.check(&Record::new(value, 0))), [Match::Yes; 2], "{value}");
    }
}
