//! `--curl`: reads the request of a curl command, and keeps its credentials out of git.
//!
//! The command has credentials, so no error quotes its values.

use std::io::{self, Write as _};
use std::path::Path;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Parser as _;
use clap::error::ContextKind;
use percent_encoding::percent_decode_str;
use regex::Regex;
use serde_json::Value;
use url::{Url, form_urlencoded};

use super::shell_words;
use crate::cli::common::conversations::invalid;
use crate::cli::exit::Failure;
use crate::cli::output::print_note;
use serin_api::analysis::provider_text::parse_url;
use serin_base::characters::plain;
use serin_base::encoding::text_of;
use serin_base::object::{Object, ObjectKey};
use serin_base::text::some_of;
use serin_io::files;
use serin_manifest::decision::edit::render_object;
use serin_measure::detection::{DerivedRequest, ExampleBody, ExampleRequest, names_credential};

const MAX_COMMAND_BYTES: usize = 256 * 1024;

/// A shorter value of a variable is also in harmless texts.
const SHORTEST_SECRET: usize = 6;

/// Markdown's code block or code span around a command. The groups keep the line numbers.
static CODE_FENCE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?s)^(\s*)(?:`+|~~~+)(?: *[\w-]* *\r?(\n))?(.*?)(?:\n\s*(?:```|~~~).*|`*\s*)$")
        .expect("a valid pattern")
});

/// The flags of curl that only concern its output or its connection: the long name, the short name,
/// and whether they take a value.
const IGNORED_FLAGS: [(&str, Option<char>, bool); 19] = [
    ("compressed", None, false),
    ("connect-timeout", None, true),
    ("fail", Some('f'), false),
    ("fail-with-body", None, false),
    ("globoff", Some('g'), false),
    ("http1.1", None, false),
    ("http2", None, false),
    ("include", Some('i'), false),
    ("insecure", Some('k'), false),
    ("location", Some('L'), false),
    ("max-time", Some('m'), true),
    ("no-buffer", Some('N'), false),
    ("output", Some('o'), true),
    ("referer", Some('e'), true),
    ("show-error", Some('S'), false),
    ("silent", Some('s'), false),
    ("user-agent", Some('A'), true),
    ("verbose", Some('v'), false),
    ("write-out", Some('w'), true),
];

#[derive(clap::Parser)]
#[command(disable_help_flag = true, args_override_self = true, args(ignored_flags()))]
struct CurlFlags {
    address: Option<String>,
    #[arg(long)]
    url: Option<String>,
    #[arg(short = 'X', long)]
    request: Option<String>,
    #[arg(short = 'H', long)]
    header: Vec<String>,
    #[arg(short, long, aliases = ["data-raw", "data-binary", "data-ascii", "json"], allow_hyphen_values = true)]
    data: Vec<String>,
    #[arg(long)]
    data_urlencode: Vec<String>,
    #[arg(short = 'F', long, alias = "form-string")]
    form: Vec<String>,
    #[arg(short = 'G', long)]
    get: bool,
    #[arg(short, long)]
    user: Option<String>,
    #[arg(short = 'b', long)]
    cookie: Vec<String>,
    #[arg(long)]
    oauth2_bearer: Option<String>,
}

fn ignored_flags() -> impl Iterator<Item = clap::Arg> {
    IGNORED_FLAGS.into_iter().map(|(name, short, has_value)| {
        let action = if has_value { clap::ArgAction::Set } else { clap::ArgAction::SetTrue };
        clap::Arg::new(name).long(name).short(short).action(action)
    })
}

pub(super) struct CurlExample {
    pub(super) url: Url,
    pub(super) derived: DerivedRequest,
}

impl CurlExample {
    /// `argument` is a command, a file or `-`. `has_other_server`: the requests go to another
    /// server than the one that the command names.
    pub(super) fn read(argument: &str, has_other_server: bool) -> Result<Self, Failure> {
        let parsed =
            command_in(argument).and_then(|text| Self::parse(&text, has_other_server, |name| std::env::var(name).ok()));
        let example = parsed.map_err(|why| invalid("--curl", &why))?;
        if !example.derived.omitted.is_empty() {
            print_note(&format!(
                "warning: left out {}, because only a header can take a credential from a Secret",
                some_of(example.derived.omitted.iter().map(|name| format!("{name:?}")))
            ));
        }
        Ok(example)
    }

    fn parse(command: &str, has_other_server: bool, variable: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        if command.len() > MAX_COMMAND_BYTES {
            return Err(format!("the command is larger than {} KiB", MAX_COMMAND_BYTES / 1024));
        }
        let command = CODE_FENCE.replace(command, "$1$2$3");
        Self::parse_code(&command, has_other_server, &variable).map_err(|why| {
            // Chats and word processors replace quotes, dashes and spaces.
            let works_in_ascii = Self::parse_code(&plain(&command), has_other_server, &variable).is_ok();
            if works_in_ascii { shell_words::look_alike_error(&command, 0).unwrap_or(why) } else { why }
        })
    }

    fn parse_code(
        command: &str,
        has_other_server: bool,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, String> {
        let start = command.trim_start();
        if start.contains("^\"") && start.starts_with("curl ^") || start.starts_with("curl.exe") {
            return Err("copy the command for bash or POSIX, and not for Windows".to_owned());
        }
        let mut secrets = Vec::new();
        let mut words = shell_words::split(command, &mut |name| {
            let value = variable(name)?;
            secrets.extend(names_credential(name).then(|| value.clone()));
            Some(value)
        })?;
        if words.first().is_some_and(|prompt| prompt == "$") {
            words.remove(0);
        }
        if words.first().is_none_or(|program| program != "curl") {
            return Err("must be a command that starts with curl, or an existing file with one".to_owned());
        }
        if words.iter().any(|word| word.starts_with("<<")) {
            return Err("Serin runs no shell, so replace the here-document with -d 'BODY'".to_owned());
        }
        let request = CurlFlags::try_parse_from(words).map_err(|error| flag_error(&error))?.request()?;
        let derived = request.derive(has_other_server)?;
        secrets.extend(derived.credentials.get("token").cloned());
        if secrets.iter().any(|secret| secret.len() >= SHORTEST_SECRET && derived.contains(secret)) {
            return Err(
                "the URL or the body has a credential, which would be written to git; send it in a header".to_owned()
            );
        }
        Ok(Self { url: request.url, derived })
    }

    /// `None`: the command has no credentials.
    pub(super) fn secret(&self, key: &ObjectKey, agent: &str) -> Option<Object> {
        let mut secret = Object::bare(key);
        secret.set(&["data", "agent"], STANDARD.encode(agent));
        for (name, value) in &self.derived.credentials {
            secret.set(&["data", name], STANDARD.encode(value));
        }
        (!self.derived.credentials.is_empty()).then_some(secret)
    }
}

/// Writes a Secret to a file that only the user can read, and says how to create it.
pub(super) fn save_secret(secret: &Object) -> Result<(), Failure> {
    let file = tempfile::Builder::new().prefix("serin-secret-").suffix(".yaml").tempfile();
    let mut file = file.map_err(Failure::internal)?;
    file.write_all(render_object(&secret.clone().into_value()).as_bytes()).map_err(Failure::internal)?;
    let (_, path) = file.keep().map_err(Failure::internal)?;
    let keys = secret.at("/data").and_then(Value::as_object).into_iter().flat_map(|data| data.keys());
    print_note(&format!(
        "note: {} gets these keys from the command: {}. A browser's session expires, so prefer a lasting token",
        secret.key(),
        some_of(keys.filter(|key| *key != "agent"))
    ));
    print_note(&format!("note: before you push, run: kubectl create -f {0} && rm {0}", path.display()));
    Ok(())
}

fn command_in(argument: &str) -> Result<String, String> {
    let bytes = match argument {
        "-" => files::read_from(io::stdin(), MAX_COMMAND_BYTES),
        _ if Path::new(argument).exists() => files::read(Path::new(argument), MAX_COMMAND_BYTES),
        _ => return Ok(argument.to_owned()),
    };
    text_of(bytes).map_err(|why| format!("cannot read {argument}: {why}"))
}

fn flag_error(error: &clap::Error) -> String {
    let argument = error.get(ContextKind::InvalidArg).map(ToString::to_string).unwrap_or_default();
    match argument.split([' ', '=']).next().filter(|flag| flag.starts_with('-')) {
        Some(flag) => format!("the flag {flag} is not supported, or lacks its value"),
        None => "the command must have one URL; check its quotes".to_owned(),
    }
}

impl CurlFlags {
    fn request(&self) -> Result<ExampleRequest, String> {
        let address = self.url.as_ref().or(self.address.as_ref()).ok_or("the command has no URL")?;
        let address = if address.contains("://") { address.clone() } else { format!("http://{address}") };
        let mut url = Url::parse(&address).map_err(|why| format!("invalid URL: {why}"))?;
        parse_url(&url.origin().ascii_serialization())?;
        let mut body = self.body()?;
        if let (true, ExampleBody::Form(fields)) = (self.get, &body) {
            url.query_pairs_mut().extend_pairs(fields);
            body = ExampleBody::None;
        }
        let usual = if matches!(body, ExampleBody::None) { "GET" } else { "POST" };
        let method = self.request.as_deref().unwrap_or(usual).to_uppercase();
        Ok(ExampleRequest { method, headers: self.headers(&url)?, url, body, is_multipart: !self.form.is_empty() })
    }

    fn headers(&self, url: &Url) -> Result<Vec<(String, String)>, String> {
        let decoded = |text| percent_decode_str(text).decode_utf8_lossy();
        let in_url = url.password().map(|password| format!("{}:{}", decoded(url.username()), decoded(password)));
        let basic = self.user.clone().or(in_url).map(|login| format!("Basic {}", STANDARD.encode(login)));
        let bearer = self.oauth2_bearer.as_ref().map(|token| format!("Bearer {token}"));
        let mut headers = Vec::from_iter(basic.or(bearer).map(|value| ("authorization".to_owned(), value)));
        if self.cookie.last().is_some_and(|cookie| !cookie.contains('=')) {
            return Err("-b names a file; write the cookies into the command".to_owned());
        }
        for cookie in self.cookie.iter().filter(|cookie| cookie.contains('=')) {
            headers.push(("cookie".to_owned(), cookie.clone()));
        }
        // `Name;` sends an empty header.
        for header in self.header.iter().filter(|header| header.contains(':') || !header.ends_with(';')) {
            let (name, value) = header.split_once(':').ok_or("a header must have the form `Name: value`")?;
            headers.push((name.trim().to_lowercase(), value.trim().to_owned()));
        }
        Ok(headers)
    }

    fn body(&self) -> Result<ExampleBody, String> {
        let data = self.data.join("&");
        let is_file = |field: &String| field.split_once('=').is_none_or(|(_, value)| value.starts_with(['@', '<']));
        if data.starts_with('@') || self.form.iter().any(is_file) {
            return Err("the command reads a file; write its contents into the command".to_owned());
        }
        if data.trim_start().starts_with(['{', '[']) {
            return serde_json::from_str(&data)
                .map(ExampleBody::Json)
                .map_err(|why| format!("the body is invalid JSON: {why}"));
        }
        if data.starts_with("--") {
            return Err("the body is a raw multipart form; replace it with -F NAME=VALUE for each field".to_owned());
        }
        if !data.is_empty() && !data.contains('=') {
            return Err("the body must be JSON, or a form with -d or -F".to_owned());
        }
        let mut fields = Vec::from_iter(form_urlencoded::parse(data.as_bytes()).into_owned());
        for (name, value) in self.form.iter().filter_map(|field| field.split_once('=')) {
            fields.push((name.to_owned(), form_value(value)));
        }
        let pairs = self.data_urlencode.iter().filter_map(|field| field.split_once('='));
        fields.extend(pairs.map(|(name, value)| (name.to_owned(), value.trim_matches('"').to_owned())));
        Ok(if fields.is_empty() { ExampleBody::None } else { ExampleBody::Form(fields) })
    }
}

/// A value of `-F` without its media type, and without the quotes and escapes that Postman writes.
fn form_value(value: &str) -> String {
    let value = value.rsplit_once(";type=").map_or(value, |(value, _)| value);
    let quoted = value.strip_prefix('"').and_then(|value| value.strip_suffix('"'));
    // curl knows only these two escapes.
    quoted.map_or(value.to_owned(), |text| {
        Vec::from_iter(text.split(r"\\").map(|part| part.replace("\\\"", "\""))).join("\\")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const BROWSER: &str = r#"curl 'https://ann:pw@shop.example/api/chat?lang=en&api_key=s3cr3t-1' \
      -H 'accept: */*' -H 'sec-fetch-mode: cors' -H "Authorization: Bearer $API_TOKEN" -H 'X-Tenant: s3cr3t-2' \
      -b 'sid=s3cr3t-3' --data-raw $'{"message":"It\'s late\u0021","auth":{"id":"s3cr3t-4"},"max_tokens":5}' -sSL"#;

    fn parse(command: &str) -> Result<CurlExample, String> {
        CurlExample::parse(command, true, |_| Some("s3cr3t-5".to_owned()))
    }

    #[test]
    fn no_credential_of_a_browser_reaches_the_test() {
        let derived = parse(BROWSER).unwrap().derived;
        assert!(!derived.contains("s3cr3t") && !derived.contains("late") && !derived.contains("cors"));
        assert!(derived.contains("/api/chat?lang=en") && derived.contains(r#""max_tokens":5,"message":"{{message}}""#));
        let keys = ["header.authorization", "header.cookie", "header.x-tenant", "token"];
        assert_eq!(Vec::from_iter(derived.credentials.keys()), keys);
        assert_eq!(derived.omitted, ["auth", "api_key"]);
    }

    #[test]
    fn a_credential_is_known_by_its_name_or_by_its_form() {
        let fields = [
            r#""apiKeys": {"a": "s3cr3t"}"#,
            r#""credentials": ["s3cr3t"]"#,
            r#""login": {"pass": "s3cr3t", "pwd": "s3cr3t"}"#,
            r#""openai": "sk-s3cr3t0123456789abcd""#,
            r#""session": "eyJs3cr3t0123456789.abc.def""#,
        ];
        let body = format!(r#"{{"message": "sk- keys: what are they?", "compass": "north", {}}}"#, fields.join(","));
        let derived = parse(&format!("curl host -d '{body}'")).unwrap().derived;
        assert!(
            !derived.contains("s3cr3t") && derived.contains(r#""message":"{{message}}""#) && derived.contains("north")
        );
    }

    #[test]
    fn a_credential_under_a_harmless_name_is_left_out() {
        for flags in [
            r#"-d '{"q": "a", "x": "Bearer s3cr3t"}'"#,
            r#"-d '{"q": "a", "x": ["Authorization: bearer s3cr3t", "kept"]}'"#,
            r#"-d '{"q": "a", "x": "Basic s3cr3tA6"}'"#.replace("s3cr3tA6", &STANDARD.encode("ann:s3cr3t")).as_str(),
            "-d q=a --data-urlencode 'url=https://shop.example/?api_key=s3cr3t'",
            r#"-d '{"q": "a", "x": "Server=db;Password=s3cr3t"}'"#,
            r#"-d '{"q": "a", "x": "Token s3cr3t0123456789abcdef"}'"#,
            "-d q=a -d db=postgres://ann:s3cr3t@db/shop",
            "-G -d q=a -d db=a -d db=jdbc:mysql://db/shop?password=s3cr3t",
            r#"-d q=a --data-urlencode 'x={"model": "kept", "api_key": "s3cr3t"}'"#,
            r#"-F q=a -F 'x="{\"model\": \"kept\", \"api_key\": \"s3cr3t\"}";type=application/json'"#,
            "-d q=a -H 'Origin: https://ann:s3cr3t@shop.example'",
        ] {
            let derived = parse(&format!("curl host {flags}")).unwrap().derived;
            assert!(!derived.contains("s3cr3t") && !derived.contains("Basic"), "{flags}");
            assert_eq!(derived.omitted.len() + derived.credentials.len(), 1, "{flags}");
            assert_eq!(derived.contains("kept"), flags.contains("kept"), "{flags}");
        }
        let harmless = r#"{"q": "Bearer bonds?", "models": ["hf_meta-llama/Llama-3-8B"], "plan": "Basic plan", "page": "https://shop.example:8443/@ann"}"#;
        assert!(parse(&format!("curl host -d '{harmless}'")).unwrap().derived.omitted.is_empty());
    }

    #[test]
    fn a_form_value_has_the_escapes_of_curl_and_a_here_document_is_named() {
        assert_eq!(form_value(r#""C:\new \"a\" \\""#), r#"C:\new "a" \"#);
        assert!(parse("curl host -d @- <<EOF\n{}\nEOF").err().unwrap().contains("here-document"));
    }

    #[test]
    fn all_cookies_are_kept() {
        let derived = parse("curl host -d q=a -b a=1 -b b=2 -H 'Cookie: c=3'").unwrap().derived;
        assert_eq!(derived.credentials["header.cookie"], "a=1; b=2; c=3");
    }

    #[test]
    fn an_error_says_what_to_change_and_quotes_no_value() {
        for (command, why) in [
            ("curl host/$API_TOKEN/chat -d q=a", "has a credential"),
            ("curl host --cert s3cr3t -d q=a", "--cert is not supported"),
            ("curl host -H Authorization: s3cr3t", "one URL"),
            ("curl host -d @s3cr3t.json", "reads a file"),
            ("curl host -d '{\"q\": s3cr3t}'", "invalid JSON"),
            ("curl host -d '{\"q\": \"a b\", \"x\": \"{{s3cr3t}}\"}'", "placeholder"),
            ("curl host", "no text for a message"),
            ("curl file:///s3cr3t", "URL"),
            ("curl host -d $'--b\\r\\nname=s3cr3t'", "-F NAME=VALUE"),
            ("```sh\ncurl host \\\n -d ‘q=s3cr3t’\n```", "non-ASCII character \\u{2018} at line 3"),
            ("curl host -d '{“q”: “s3cr3t”}'", "non-ASCII character \\u{201c} at line 1"),
            ("curl host -d 'q=s3cr3t’", "non-ASCII character \\u{2019}"),
            ("curl host –d q=s3cr3t", "non-ASCII character \\u{2013}"),
            ("wget s3cr3t", "starts with curl"),
        ] {
            let error = parse(command).err().unwrap();
            assert!(error.contains(why) && !error.contains("s3cr3t"), "{command}: {error}");
        }
    }

    #[test]
    fn no_cut_or_inserted_character_causes_a_panic() {
        for index in 0..BROWSER.len() {
            for inserted in ["", "'", "\"", "\\", "$", "$'\\", "é", "/", " ", " “", "\u{a0}", " 2>", "`", "\n```"] {
                let _ = parse(&format!("{}{inserted}{}", &BROWSER[..index], &BROWSER[index + 1..]));
                let _ = parse(&format!("{}{inserted}", &BROWSER[..index]));
            }
        }
    }
}
