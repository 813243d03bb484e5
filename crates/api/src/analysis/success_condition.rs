//! `successCondition` of a metric: `result[N] <operator> <number>`.

use std::fmt;

use serin_base::ids::MetricValue;

/// A condition for a measurement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SuccessCondition {
    text: String,
    operator: Operator,
    threshold: MetricValue,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    AtLeast,
    AtMost,
    Equal,
    NotEqual,
    Above,
    Below,
}

/// The longer operators come first, because `>` is also the start of `>=`.
const OPERATORS: [(&str, Operator); 6] = [
    (">=", Operator::AtLeast),
    ("<=", Operator::AtMost),
    ("==", Operator::Equal),
    ("!=", Operator::NotEqual),
    (">", Operator::Above),
    ("<", Operator::Below),
];

impl SuccessCondition {
    /// Parses a condition. `N` has no meaning, because each metric has one value.
    ///
    /// # Errors
    /// What is wrong with the text.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        // The CRD allows only white space of ASCII.
        let text = text.trim_ascii();
        let rest = text.strip_prefix("result[").ok_or("must start with result[0]")?;
        let (index, rest) = rest.split_once(']').ok_or("missing ]")?;
        if index.is_empty() || !index.bytes().all(|b| b.is_ascii_digit()) {
            return Err("the index of result must be an integer");
        }
        let rest = rest.trim_ascii_start();
        let found = OPERATORS.into_iter().find_map(|(name, operator)| Some((operator, rest.strip_prefix(name)?)));
        let (operator, number) = found.ok_or("missing operator")?;
        let number = number.trim_ascii_start();
        if number.contains("{{") {
            return Err("the right-hand side must be a number; templates are not supported");
        }
        let digits = number.strip_prefix('-').unwrap_or(number);
        // As in Omnia, the digits after the point can be missing.
        let digits = digits.strip_suffix('.').unwrap_or(digits);
        let is_number = digits.split('.').all(|part| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit()));
        let threshold = number.parse().ok().and_then(MetricValue::new);
        let threshold = threshold.filter(|_| is_number).ok_or("the right-hand side must be a number")?;
        Ok(Self { text: text.to_owned(), operator, threshold })
    }

    /// Whether `value` meets the condition.
    pub fn is_met_by(&self, value: MetricValue) -> bool {
        let (value, threshold) = (value.get(), self.threshold.get());
        match self.operator {
            Operator::AtLeast => value >= threshold,
            Operator::AtMost => value <= threshold,
            Operator::Equal => value == threshold,
            Operator::NotEqual => value != threshold,
            Operator::Above => value > threshold,
            Operator::Below => value < threshold,
        }
    }

    /// A value that meets the condition.
    pub fn example(&self) -> MetricValue {
        let threshold = self.threshold.get();
        let beyond = threshold.abs() + 1.0;
        let value = match self.operator {
            Operator::AtLeast | Operator::AtMost | Operator::Equal => threshold,
            Operator::Above | Operator::NotEqual => threshold + beyond,
            Operator::Below => threshold - beyond,
        };
        MetricValue::new(value).unwrap_or(self.threshold)
    }

    /// The same condition, with another text for people.
    pub fn written_as(&self, text: String) -> Self {
        Self { text, ..*self }
    }

    /// Whether greater values are better. `None` for `==` and `!=`.
    pub fn is_lower_limit(&self) -> Option<bool> {
        match self.operator {
            Operator::AtLeast | Operator::Above => Some(true),
            Operator::AtMost | Operator::Below => Some(false),
            Operator::Equal | Operator::NotEqual => None,
        }
    }

    /// The number that values are compared with.
    pub fn threshold(&self) -> MetricValue {
        self.threshold
    }
}

impl fmt::Display for SuccessCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_operator_compares_the_value_with_the_number() {
        for (text, met, not_met) in [
            ("result[0] >= 0.9", vec![0.95, 0.9], vec![0.85]),
            ("result[0] <= 0.05", vec![0.03, 0.05], vec![0.06]),
            ("result[0] > 100", vec![101.0], vec![100.0]),
            ("result[0] < 5", vec![4.0], vec![5.0]),
            ("result[0] < 1.", vec![0.5], vec![1.0]),
            ("result[0] == 1", vec![1.0], vec![2.0]),
            ("result[0] != 0", vec![1.0], vec![0.0]),
            ("result[0] > -1", vec![0.0], vec![-1.0]),
            (" result[12]>=-3.5 ", vec![-3.5], vec![-3.6]),
        ] {
            let condition = SuccessCondition::parse(text).unwrap();
            let is_met = |value: &f64| condition.is_met_by(MetricValue::new(*value).unwrap());
            assert!(met.iter().all(is_met) && !not_met.iter().any(is_met), "{text}");
        }
    }

    #[test]
    fn any_other_form_is_invalid() {
        for text in [
            "",
            "result <= 1",
            "result[] > 1",
            "result[a] > 1",
            "result[0] => 1",
            "result[0] = 1",
            "result[0] ~= 1",
            "result[0] > ",
            "result[0] > 5%",
            "result[0] > .5",
            "result[0] > 1.2.",
            "result[0] >\u{a0}1",
            "result[0] > 1.2.3",
            "result[0] > 1e3",
            "result[0] > inf",
            "0.5 > result[0]",
            "result[0] > 1 && result[0] < 2",
            "result[0 > 1",
            "result[0] > +1",
            "len(result) > 1",
        ] {
            assert!(SuccessCondition::parse(text).is_err(), "{text}");
        }
    }
}
