//! The web page of `serin ui` and of the daemon. It changes nothing.
//!
//! | Part | Job |
//! |---|---|
//! | `read` | reads the watches of the cluster and the status branch, once for all open pages |
//! | `page` | pure: turns the views of [`report`](serin_report) into HTML and SVG |
//! | `routes` | the URLs, as HTML and as JSON |
//! | `guard` | the methods and hosts that are accepted, and the headers of each response |
//! | `assets` | the style sheet, and the scripts that load the open page again and filter its cases |

mod guard;
pub mod page;
pub mod read;
mod routes;

pub use routes::{page_routes, secret_page_routes};
