//! A program that uses each public item of each release with its exact types. If this does not
//! compile, neither does the program of some user: restore the item, in `src/released`.

#![allow(warnings, unused, clippy::all, clippy::pedantic, clippy::nursery, reason = "generated code that never runs")]

mod of_0_3_0 {
    include!("fixtures/releases/0.3.0/api.rs");
}

mod of_0_4_0 {
    include!("fixtures/releases/0.4.0/api.rs");
}

mod of_0_5_0 {
    include!("fixtures/releases/0.5.0/api.rs");
}

mod of_0_6_0 {
    include!("fixtures/releases/0.6.0/api.rs");
}
