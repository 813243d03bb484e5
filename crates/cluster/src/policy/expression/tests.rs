use std::collections::BTreeMap;

use super::*;

/// The value of an expression as text, or why it has none.
fn evaluate(source: &str, variables: &[(&str, &str)]) -> Result<String, Failure> {
    let sources: Vec<&str> = variables.iter().map(|(_, source)| *source).chain([source]).collect();
    let mut parsed: Vec<Expression> = Expression::parse_all(&sources).into_iter().map(Result::unwrap).collect();
    let expression = parsed.pop().unwrap();
    let names = variables.iter().map(|(name, _)| (*name).to_owned());
    let variables: Vec<Variable> = names.zip(parsed).map(|(name, expression)| Variable { name, expression }).collect();
    let big = Value::string("a".repeat(1_000_000));
    let numbers = Value::List((0..10_000).map(Value::Int).collect());
    let globals = BTreeMap::from([("big", big), ("numbers", numbers), ("authorizer", Value::Unknown("rights"))]);
    Evaluator::new(globals, &variables, &mut Budget::of_object())
        .evaluate(&expression)
        .map(|value| format!("{value:?}"))
}

#[track_caller]
fn assert_unknown(source: &str, why: &str) {
    assert_eq!(evaluate(source, &[]), Err(Failure::Unknown(why.to_owned())), "{source}");
}

#[test]
fn what_serin_does_not_know_has_no_value() {
    assert_unknown("authorizer.group('').resource('pods').check('get').allowed()", "only the API server knows rights");
    assert_unknown("url('https://x').getHost() == 'x'", "Serin does not support url(string)");
    assert_unknown("'a'.matches('a{9999}')", "Serin does not support the pattern \"a{9999}\"");
    assert_unknown("'a'.frobnicate(1 / 0)", "Serin does not support the function frobnicate()");
    assert_unknown("'a'.trim('a')", "Serin does not support trim(string, string)");
    assert_unknown("[1].sortBy(x, -x)", "Serin does not support sortBy() with these arguments");
    assert_unknown("type(1) == net.IP", "Serin does not support net.IP");
    assert_unknown("quantity('9e99')", "Serin does not support quantities of this size");
    assert_unknown("duration('2562047h')", "Serin does not support durations of this length");
    assert_unknown("{1: 2} == {1: 2}", "Serin does not support maps with keys other than strings");
    assert_unknown("authorizer == 1 || 1 / 0 == 1", "only the API server knows rights");
    for decided in ["authorizer == 1 || true", "!(authorizer == 1 && false)", "[authorizer, 1].size() == 2 || true"] {
        assert_eq!(evaluate(decided, &[]).unwrap(), "Bool(true)", "{decided}");
    }
}

#[test]
fn a_typo_or_a_wrong_type_is_an_error() {
    for (source, why) in [
        ("quantity(99)", "no such overload: quantity(int)"),
        ("nobody == 1", "undeclared reference to 'nobody'"),
        ("variables.nobody == 1", "undefined field 'variables.nobody'"),
    ] {
        assert_eq!(evaluate(source, &[]), Err(Failure::Error(why.to_owned())), "{source}");
    }
}

#[test]
fn a_variable_can_only_use_earlier_ones() {
    let variables = [("a", "1"), ("b", "variables.a + 1"), ("c", "[3].map(a, variables.b + a)")];
    assert_eq!(evaluate("[9].all(b, variables.c == [5] && b == 9)", &variables).unwrap(), "Bool(true)");
    for circular in [[("a", "variables.a"), ("b", "1")], [("a", "variables.b"), ("b", "variables.a")]] {
        assert!(matches!(evaluate("variables.b == variables.a", &circular), Err(Failure::Error(_))), "{circular:?}");
    }
}

#[test]
fn an_expression_is_stopped_before_it_takes_long() {
    let doubled = ["big", "variables.v0 + variables.v0", "variables.v1 + variables.v1", "variables.v2 + variables.v2"];
    let names = ["v0", "v1", "v2", "v3"];
    let strings: Vec<(&str, &str)> = names.into_iter().zip(doubled).collect();
    for source in [
        "numbers.all(a, numbers.all(b, a + b >= 0))",
        "numbers.map(a, numbers).size() == numbers.map(a, numbers.map(b, b)).size()",
        "big.replace('', big) == ''",
        "big.replace('a', 'aaaaaaaaaaaaaaaaaaaaaaaa') == ''",
        "numbers.all(a, big.contains('b') || true)",
        "numbers.all(a, big == big)",
        "numbers.all(a, 'x'.matches('(a{1,30}){1,30}' + string(a)) || true)",
        "big.matches('(a{1,30}){1,30}b')",
        "big.findAll('a').size() == 0",
        // The API server stops this one, too.
        "big.matches('0123456789|0123456789|0123456789|0123456789')",
        "numbers.map(a, string(a)).join(big) == ''",
        "variables.v3.size() + variables.v3.replace('a', 'bb').size() == 0",
    ] {
        assert_eq!(evaluate(source, &strings), Err(Failure::TooExpensive), "{source}");
    }
}

#[test]
fn an_item_of_a_long_list_is_cheap() {
    assert_eq!(evaluate("numbers.all(a, numbers[a] == a)", &[]).unwrap(), "Bool(true)");
}

#[test]
fn deep_expressions_have_no_value() {
    let parse = |source: &str| Expression::parse_all(&[source]).remove(0).map(|it| it.depth());
    for valid in [vec!["1"; 100].join("+"), format!("{}1{}", "(".repeat(100), ")".repeat(100))] {
        assert_unknown(&valid, "Serin does not support expressions of this length or depth");
    }
    for hostile in [
        "[".repeat(10_000),
        format!("{}1{}", "[".repeat(90), "]".repeat(90)),
        vec!["a"; 8_000].join("+"),
        format!("a{}", ".a".repeat(8_000)),
        format!("a{}", "[0]".repeat(5_000)),
        format!("{}1{}", "A{a:".repeat(70), "}".repeat(70)),
        format!("{}a", "!-".repeat(8_000)),
        format!("{}a", "a?b:".repeat(4_000)),
        "a".repeat(20_000),
        "\u{0}\u{1}'\"\\".repeat(100),
        "'".to_owned(),
        String::new(),
    ] {
        assert!(matches!(parse(&hostile), Err(_) | Ok(1)), "{}", &hostile[..hostile.len().min(40)]);
    }
    assert!(parse(&vec!["a"; 1_000].join("||")).is_ok());
    // Variables can make a value deeper than any expression.
    let names: Vec<String> = (0..100).map(|i| format!("v{i}")).collect();
    let sources: Vec<String> =
        (0..100).map(|i| if i == 0 { "[]".to_owned() } else { format!("[[[[variables.v{}]]]]", i - 1) }).collect();
    let variables: Vec<(&str, &str)> =
        names.iter().map(String::as_str).zip(sources.iter().map(String::as_str)).collect();
    assert_eq!(
        evaluate("variables.v99 == []", &variables),
        Err(Failure::Unknown("it is nested too deeply".to_owned()))
    );
    let all: Vec<String> = names.iter().map(|name| format!("variables.{name} == variables.{name}")).collect();
    assert_eq!(evaluate(&all[..60].join("&&"), &variables).unwrap(), "Bool(true)");
}

#[test]
fn fields_are_those_that_an_expression_selects() {
    let expression =
        Expression::parse_all(&["variables.a.b && [object.x.?y.orValue(1)].all(z, object.c == z)"]).remove(0);
    assert_eq!(expression.unwrap().fields(), ["variables.a.b", "object.x.y", "object.c"]);
}
