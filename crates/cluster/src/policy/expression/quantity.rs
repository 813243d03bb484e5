//! Quantities of Kubernetes, such as `500m` and `1.5Gi`.

use std::cmp::Ordering;

use super::evaluate::{Failure, unsupported};

/// A quantity.
#[derive(Clone, Copy, Debug)]
pub(in crate::policy) struct Quantity {
    /// In the smallest unit.
    billionths: i128,
    /// Kubernetes stores most quantities as an `i64` times this power of ten, and the others as big
    /// decimals. It takes neither a negative power nor a big decimal for an integer, so `1000m` and
    /// `1.5Gi` are no integers.
    power: Option<i32>,
}

const UNIT: i128 = 1_000_000_000;

/// The power of ten of the smallest unit.
const NANO: i32 = -9;

/// Each stands for the next power of 1000.
const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];

/// Each stands for the next power of 1024, with the most digits that Kubernetes stores in an `i64`.
const BINARY: [(&str, usize); 6] = [("Ki", 11), ("Mi", 8), ("Gi", 5), ("Ti", 2), ("Pi", 0), ("Ei", 0)];

/// The most digits before a decimal suffix that Kubernetes stores in an `i64`.
const DECIMAL_DIGITS: usize = 18;

impl Quantity {
    /// Parses a quantity. A valid quantity whose billionths overflow an `i128` is not supported.
    pub(super) fn parse(text: &str) -> Result<Self, Failure> {
        let invalid = || Failure::Error(format!("invalid quantity {text:?}"));
        let (whole, rest) = split_digits(text.strip_prefix(['+', '-']).unwrap_or(text));
        let (fraction, suffix) = rest.strip_prefix('.').map_or(("", rest), split_digits);
        let length = whole.trim_start_matches('0').len().max(1) + fraction.len();
        let binary = BINARY.into_iter().zip(1_u32..).find(|((known, _), _)| *known == suffix);
        let (factor, exponent, is_short) = match binary {
            Some(((_, digits), power)) => (1024_i128.pow(power), 0, fraction.is_empty() && length <= digits),
            None => (1, decimal_exponent(suffix).ok_or_else(invalid)?, length <= DECIMAL_DIGITS),
        };
        let exponent = exponent.saturating_sub(i32::try_from(fraction.len()).unwrap_or(i32::MAX));
        let power = (is_short && exponent >= NANO).then_some(exponent);
        // Kubernetes reads `Mi` as 0, but a big decimal needs a digit.
        if text.is_empty() || power.is_none() && whole.is_empty() && fraction.is_empty() {
            return Err(invalid());
        }
        let digits = format!("0{whole}{fraction}").parse::<i128>().ok().and_then(|digits| digits.checked_mul(factor));
        let Some(size) = digits.and_then(|digits| shift(digits, exponent.saturating_sub(NANO))) else {
            return too_large();
        };
        let size = if binary.is_some() { size.min(Self::of_int(i64::MAX).billionths) } else { size };
        Ok(Self { billionths: if text.starts_with('-') { -size } else { size }, power })
    }

    pub(super) fn of_int(value: i64) -> Self {
        Self { billionths: i128::from(value) * UNIT, power: Some(0) }
    }

    /// The value, if Kubernetes takes it for an integer.
    pub(super) fn as_integer(self) -> Option<i64> {
        self.power.filter(|power| *power >= 0).and_then(|_| self.in_units_of(0))
    }

    /// The value with the rounding errors that it has in Kubernetes.
    pub(super) fn as_double(self) -> f64 {
        let power = self.power.unwrap_or(NANO);
        #[expect(clippy::cast_precision_loss, reason = "the function is called asApproximateFloat")]
        let digits = self.digits(power) as f64;
        digits * 10_f64.powi(power)
    }

    pub(super) fn sign(self) -> i64 {
        i64::try_from(self.billionths.signum()).unwrap_or_default()
    }

    pub(super) fn compare(self, other: Self) -> Ordering {
        self.billionths.cmp(&other.billionths)
    }

    pub(super) fn add(self, other: Self) -> Result<Self, Failure> {
        let Some(billionths) = self.billionths.checked_add(other.billionths) else { return too_large() };
        let power = self.power.zip(other.power).map(|(own, others)| match (self.billionths, other.billionths) {
            (_, 0) => own,
            (0, _) => others,
            _ => own.min(others),
        });
        let sum = Self { billionths, power };
        let fits = |power: &i32| [self, other, sum].iter().all(|it| it.in_units_of(*power).is_some());
        Ok(Self { billionths, power: power.filter(fits) })
    }

    pub(super) fn sub(self, other: Self) -> Result<Self, Failure> {
        self.add(Self { billionths: other.billionths.saturating_neg(), ..other })
    }

    fn in_units_of(self, power: i32) -> Option<i64> {
        i64::try_from(self.digits(power)).ok()
    }

    /// The value, divided by a power of ten.
    fn digits(self, power: i32) -> i128 {
        10_i128.checked_pow(power.abs_diff(NANO)).map_or(0, |unit| self.billionths / unit)
    }
}

fn too_large<T>() -> Result<T, Failure> {
    unsupported("quantities of this size")
}

fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()))
}

/// The power of ten of a suffix such as `k` or `e3`.
fn decimal_exponent(suffix: &str) -> Option<i32> {
    let named = DECIMAL.into_iter().zip((NANO..).step_by(3)).find(|(known, _)| *known == suffix);
    named.map(|(_, exponent)| exponent).or_else(|| suffix.strip_prefix(['e', 'E'])?.parse().ok())
}

/// `digits` times a power of ten, rounded up.
fn shift(digits: i128, exponent: i32) -> Option<i128> {
    match 10_i128.checked_pow(exponent.unsigned_abs()) {
        Some(factor) if exponent >= 0 => digits.checked_mul(factor),
        Some(divisor) => Some(digits / divisor + i128::from(digits % divisor != 0)),
        None if exponent >= 0 && digits != 0 => None,
        None => Some(i128::from(digits != 0)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_have_the_syntax_of_kubernetes() {
        let parse = |text| Quantity::parse(text).map(|quantity| quantity.billionths);
        for (one, other) in
            [("1", "1000m"), ("1.5Gi", "1536Mi"), ("1e3", "1k"), (".5", "500m"), ("-2k", "-2000"), ("5E", "5e18")]
        {
            assert!(parse(one).is_ok() && parse(one) == parse(other), "{one} {other}");
        }
        assert_eq!(parse("0.1n"), Ok(1));
        for invalid in ["", "Ei", "200K", "1,3G", "Three", "1.2.3", "1e", "1 G", "--1"] {
            assert!(matches!(parse(invalid), Err(Failure::Error(_))), "{invalid}");
        }
        assert_eq!(parse("9e99"), too_large());
    }
}
