//! What a call can fail with, and how it is said to people.
use object_store::Error;
use std::error::Error as _;

#[derive(Debug, PartialEq)]
pub enum Fail {
    NotFound(String),
    Canceled,
    Timeout,
    Callback,
    Failed(String),
    Denied(String),
    BadOptions(String),
    Exists(String),
    Unsupported(String),
}

/// The error of a request to create an object only if it is absent.
pub fn of_create(error: Error) -> Fail {
    let text = explain(&error);
    match error {
        // 304, 412 and 409. The last is also S3's response while another writer creates the object, and Azure's if the
        // container is disabled or being deleted.
        Error::AlreadyExists { .. } if !text.starts_with("Container") => Fail::Exists(text),
        Error::NotFound { .. } => Fail::Failed(text), // the bucket
        // Some stores send the code with status 400.
        _ if text.starts_with("NotImplemented") || error.to_string().contains("non-2xx status code: 501") => {
            Fail::Unsupported(text)
        }
        _ => error.into(),
    }
}

/// The error of a request to delete an object. Azure reports an immutability policy with status 409.
pub fn of_delete(error: Error) -> Fail {
    match Fail::from(error) {
        Fail::Failed(text) if text.starts_with("BlobImmutable") => Fail::Denied(text),
        other => other,
    }
}

impl From<Error> for Fail {
    fn from(error: Error) -> Self {
        match error {
            Error::NotFound { ref path, ref source } => match said(&source.to_string()) {
                Some(text) if text.starts_with("NoSuchBucket") || text.starts_with("ContainerNotFound") => {
                    Fail::Failed(text)
                }
                text => Fail::NotFound(text.unwrap_or_else(|| format!("there is no {path}"))),
            },
            Error::InvalidPath { source } => Fail::BadOptions(source.to_string()),
            _ if explain(&error).contains("No CA certificates were loaded") => Fail::BadOptions(
                "HTTPS needs CA certificates, and this system has none; install the package ca-certificates, or set \
                 SSL_CERT_FILE"
                    .to_string(),
            ),
            // A rejected listing has no error variant of its own.
            _ if error.to_string().contains("non-2xx status code: 403") => Fail::Denied(explain(&error)),
            _ => Fail::Failed(explain(&error)),
        }
    }
}

/// The store's own words if it said any ("RequestTimeTooSkewed: The difference between ..."), else the causes, the last
/// one being the first thing that went wrong ("error sending request: ...: Connection refused").
fn explain(error: &Error) -> String {
    let mut chain = vec![error.to_string()];
    let mut next = error.source();
    while let Some(cause) = next {
        chain.push(cause.to_string());
        next = cause.source();
    }
    if let Some(said) = chain.iter().rev().find_map(|text| said(text)) {
        return said;
    }
    // Each outer text usually repeats its cause: the shortest that does is enough, and the innermost stands for itself.
    let innermost = chain.pop().unwrap_or_default();
    match chain.iter().rev().find(|text| !text.contains(&innermost)) {
        Some(outer) if !innermost.is_empty() => format!("{outer}: {innermost}"),
        _ => innermost,
    }
}

/// Code and message of an answer in XML, as S3, Google Cloud Storage and Azure give it.
fn said(text: &str) -> Option<String> {
    let code = element(text, "Code")?;
    let message = element(text, "Message").map(|message| format!(": {message}")).unwrap_or_default();
    let details = element(text, "Details").map(|details| format!(" ({details})")).unwrap_or_default();
    Some(plain(&format!("{code}{message}{details}")))
}

fn plain(text: &str) -> String {
    const ENTITIES: [(&str, &str); 7] = [
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&amp;", "&"), // the last one
    ];
    ENTITIES.iter().fold(text.to_string(), |text, (escaped, plain)| text.replace(escaped, plain))
}

fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    Some(rest.split_once(&format!("</{name}>"))?.0.trim())
}

/// Whether the store has rejected an upload for lack of a checksum, as a bucket with Object Lock does.
pub fn needs_checksum(fail: &Fail) -> bool {
    let Fail::Failed(text) = fail else { return false };
    let text = text.to_ascii_lowercase();
    ["content-md5", "contentmd5", "x-amz-checksum"].iter().any(|header| text.contains(header))
}

/// Whether `fail` has no reason in it: an answer to HEAD has no body.
pub fn is_bare(fail: &Fail) -> bool {
    let (Fail::Failed(text) | Fail::Denied(text)) = fail else { return false };
    text.contains("non-2xx status code") && text.trim_end().ends_with(':')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn generic(text: &str) -> Error {
        Error::Generic { store: "S3", source: text.to_string().into() }
    }

    #[test]
    fn passes_on_what_the_store_says() {
        let body = "Server returned non-2xx status code: 403 Forbidden: <?xml version=\"1.0\"?><Error>\
                    <Code>TooSkewed</Code><Message>The server&#39;s time is &lt;another&gt;.</Message></Error>";
        assert_eq!(explain(&generic(body)), "TooSkewed: The server's time is <another>.");
    }

    #[test]
    fn only_a_conflict_about_the_object_means_that_it_exists() {
        let conflict = |code| Error::AlreadyExists { path: "p".into(), source: format!("<Code>{code}</Code>").into() };
        assert!(matches!(of_create(conflict("ConditionalRequestConflict")), Fail::Exists(_)));
        assert!(matches!(of_create(conflict("ContainerBeingDeleted")), Fail::Failed(_)));
        assert!(matches!(of_create(generic("400 Bad Request: <Code>NotImplemented</Code>")), Fail::Unsupported(_)));
        assert!(matches!(of_create(generic("Server returned non-2xx status code: 501 ")), Fail::Unsupported(_)));
    }

    #[test]
    fn recognizes_a_demand_for_checksums() {
        let said = |code, message| of_create(generic(&format!("<Code>{code}</Code><Message>{message}</Message>")));
        assert!(needs_checksum(&said("InvalidRequest", "Content-MD5 OR x-amz-checksum- HTTP header is required")));
        assert!(needs_checksum(&said("MissingContentMD5", "")));
        assert!(!needs_checksum(&said("InvalidRequest", "The bucket is being deleted")));
    }

    #[test]
    fn names_the_first_cause_of_what_has_no_text() {
        assert_eq!(explain(&generic("connection refused")), "connection refused");
    }
}
