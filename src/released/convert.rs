//! Converts between a released type and its successor.

/// Clones the fields that a released type and its successor share. The others follow a `;`.
macro_rules! convert {
    ($from:ident into $($to:ident)::+ { $($shared:ident),* $(; $($own:tt)*)? }) => {
        $($to)::+ { $($shared: Clone::clone(&$from.$shared),)* $($($own)*)? }
    };
}
