//! Tests of filters and layouts.

use quorate::Record;

use super::*;
use crate::{RecordView, parse_record};

const VALUE: &str = "\u{feff}{\"user\": {\"name\": \"Zo\\u00eb\"},\r\n\t\"id\": 123456789012345678901234567891, \"price\": -2.50, \"a.b\": [1, {\"c\": true}], \"day\": \"2026-01-31\", \"none\": null, \"sum\": \"=1\"}";

fn record() -> Record {
    Record::new(VALUE, 9).with_key("007").with_header("x.host", "a").with_header("x.host", "web 1")
}

fn written(layout: &RecordLayout, record: &Record) -> [String; 2] {
    let (view, mut json, mut csv) =
        (RecordView { topic: "t", partition: 1, offset: 2, record }, Vec::new(), layout.csv_header().into_bytes());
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
    assert_eq!([check(br#"{"a":9}"#), check(br#"{"\u0061":1}"#), check(b"7")], [Match::No; 3]);
    assert_eq!([check(b"a"), check(br#"{"a":1"#), check(br#"{"a":1} x"#), check(b"\xffa")], [Match::NotJson; 4]);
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
