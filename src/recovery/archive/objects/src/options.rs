//! From options to a store. Keys, all texts:
//! - `type`: `s3`, `gcs` or `azure`; `bucket` (Azure: the container)
//! - `endpoint`: another address than the provider's own, with `http://` or `https://`
//! - s3: `region`, `access_key_id`, `secret_access_key`, `force_path_style` (`true`). Without keys: the environment, a
//!   role by web identity, the profile of the AWS tools, the machine's role. Without `endpoint`: `AWS_ENDPOINT_URL_S3`,
//!   `AWS_ENDPOINT_URL`, the profile's `endpoint_url`.
//! - gcs: `credentials_path`, a JSON file. Without: the application default credentials.
//! - azure: `account`, `access_key`. Without a key: the environment, the machine's identity.
//! - `stall_timeout_ms`: a call fails with a timeout after so long without progress. Without: no such limit.
use crate::fail::Fail;
use crate::google;
use crate::profile;
use crate::progress::{Connector, Progress};
use crate::request_timeout;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum, S3ConditionalPut};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::list::PaginatedListStore;
use object_store::{BackoffConfig, Certificate, ClientOptions, ObjectStore, RetryConfig};
use std::collections::HashMap;
use std::env;
use std::sync::Arc;
use std::time::Duration;

const SUPPORTED_CREDENTIALS: &str = "use access_key_id and secret_access_key, a profile with static keys, \
    AWS_WEB_IDENTITY_TOKEN_FILE with AWS_ROLE_ARN, or the role of the container or machine";

pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
pub const USER_AGENT: &str = "rqlited";

pub trait Store: ObjectStore + PaginatedListStore {}
impl<T: ObjectStore + PaginatedListStore> Store for T {}

pub struct Options(HashMap<String, String>);

impl Options {
    pub fn new(pairs: Vec<(String, String)>) -> Self {
        Options(pairs.into_iter().filter(|(_, value)| !value.is_empty()).collect())
    }
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }
    pub fn stall_timeout(&self) -> Option<Duration> {
        self.get("stall_timeout_ms")?.parse().ok().map(Duration::from_millis)
    }
    /// For a bucket that has asked for them. Not every store that resembles S3 accepts checksums.
    pub fn with_checksums(&self) -> Self {
        let mut options = self.0.clone();
        options.insert("checksums".into(), "true".into());
        Options(options)
    }
    fn needed(&self, key: &str) -> Result<&str, Fail> {
        self.get(key).ok_or_else(|| Fail::BadOptions(format!("{key} is missing")))
    }
}

pub fn open(options: &Options, progress: Option<Arc<Progress>>) -> Result<Arc<dyn Store>, Fail> {
    let connector = Connector { progress, authorities: Vec::new() };
    match options.needed("type")? {
        "s3" => s3(options, connector),
        "gcs" => gcs(options, connector),
        "azure" => azure(options, connector),
        other => Err(Fail::BadOptions(format!("unknown type {other}"))),
    }
}

/// Not a limit for the whole of a request: a part on a slow line takes its time. What is dead the kernel notices.
fn client(endpoint: Option<&str>) -> ClientOptions {
    let plain = endpoint.is_some_and(|endpoint| endpoint.starts_with("http://"));
    ClientOptions::new()
        .with_allow_http(plain)
        .with_timeout_disabled()
        .with_read_timeout(Duration::from_secs(300))
        .with_connect_timeout(CONNECT_TIMEOUT)
        .with_user_agent(reqwest::header::HeaderValue::from_static(USER_AGENT))
}

/// What AWS_CA_BUNDLE names counts beside the system's certificates, as the AWS tools have it.
fn with_own_authorities(mut client: ClientOptions, connector: &mut Connector) -> Result<ClientOptions, Fail> {
    let Some(path) = env::var("AWS_CA_BUNDLE").ok().filter(|path| !path.is_empty()) else { return Ok(client) };
    let bad = |why: String| Fail::BadOptions(format!("AWS_CA_BUNDLE {path}: {why}"));
    let text = std::fs::read(&path).map_err(|error| bad(error.to_string()))?;
    for certificate in Certificate::from_pem_bundle(&text).map_err(|error| bad(error.to_string()))? {
        client = client.with_root_certificate(certificate);
    }
    connector.authorities = reqwest::Certificate::from_pem_bundle(&text).map_err(|error| bad(error.to_string()))?;
    Ok(client)
}

/// For a few seconds: people wait for the reason. Parts of an upload have more patience (patience.rs).
fn retry() -> RetryConfig {
    let backoff = BackoffConfig { max_backoff: Duration::from_secs(2), ..Default::default() };
    RetryConfig { max_retries: 5, retry_timeout: Duration::from_secs(15), backoff }
}

fn s3(options: &Options, mut connector: Connector) -> Result<Arc<dyn Store>, Fail> {
    let bucket = options.needed("bucket")?;
    let own_keys = options.get("access_key_id").is_some() || options.get("secret_access_key").is_some();
    // With keys of its own nothing else of the environment counts: a session's token there belongs to other keys.
    let mut builder = if own_keys { AmazonS3Builder::new() } else { s3_from_environment() };
    if own_keys {
        builder = builder
            .with_access_key_id(options.needed("access_key_id")?)
            .with_secret_access_key(options.needed("secret_access_key")?);
    } else {
        builder = with_found_keys(builder)?;
    }
    let region = options.get("region").map(str::to_string).or_else(profile::region);
    let mut endpoint = options.get("endpoint").map(str::to_string).or_else(|| configured_endpoint(own_keys));
    if let Some(region) = region {
        endpoint = endpoint.or_else(|| china_endpoint("s3", &region));
        if let (None, Some(sts)) = (builder.get_config_value(&Key::StsEndpoint), china_endpoint("sts", &region)) {
            builder = builder.with_config(Key::StsEndpoint, sts);
        }
        builder = builder.with_region(region);
    }
    let by_path = options.get("force_path_style") == Some("true");
    let style = style(endpoint.as_deref(), bucket, by_path)?;
    if let Some(endpoint) = style.endpoint {
        builder = builder.with_endpoint(endpoint);
    }
    if options.get("checksums").is_some() {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    let store = builder
        .with_bucket_name(bucket)
        .with_virtual_hosted_style_request(style.by_host)
        .with_config(Key::DisableBulkDelete, "true") // not all that speak like S3 have it
        .with_conditional_put(S3ConditionalPut::ETagMatch) // whatever AWS_CONDITIONAL_PUT says
        .with_client_options(with_own_authorities(client(endpoint.as_deref()), &mut connector)?)
        .with_http_connector(request_timeout::Connector(connector))
        .with_retry(retry())
        .build()?;
    Ok(Arc::new(store))
}

/// Like `AmazonS3Builder::from_env()`, but without the endpoint, which would override the configured one and lack the
/// bucket, and without empty variables.
fn s3_from_environment() -> AmazonS3Builder {
    let mut builder = AmazonS3Builder::new();
    for (name, value) in env::vars_os() {
        let (Some(name), Some(value)) = (name.to_str(), value.to_str()) else { continue };
        match name.to_ascii_lowercase().parse() {
            Ok(Key::Endpoint | Key::S3Endpoint) | Err(_) => {}
            Ok(key) if name.starts_with("AWS_") && !value.is_empty() => builder = builder.with_config(key, value),
            Ok(_) => {}
        }
    }
    builder
}

fn configured_endpoint(own_keys: bool) -> Option<String> {
    let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
    if variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return None;
    }
    variable("AWS_ENDPOINT_URL_S3")
        .or_else(|| variable("AWS_ENDPOINT_URL"))
        // These two belong with the keys that are found in the same places.
        .or_else(|| variable("AWS_ENDPOINT").or_else(|| profile::setting("endpoint_url")).filter(|_| !own_keys))
}

/// object_store knows only amazonaws.com.
fn china_endpoint(service: &str, region: &str) -> Option<String> {
    region.starts_with("cn-").then(|| format!("https://{service}.{region}.amazonaws.com.cn"))
}

/// What the environment doesn't say the profile may; then the machine is asked for its role, unless that is forbidden.
fn with_found_keys(builder: AmazonS3Builder) -> Result<AmazonS3Builder, Fail> {
    let has = |key: Key| builder.get_config_value(&key).is_some();
    if has(Key::AccessKeyId) || (has(Key::WebIdentityTokenFile) && has(Key::RoleArn)) {
        return Ok(builder);
    }
    if let Some(keys) = profile::keys() {
        let builder = builder.with_access_key_id(keys.id).with_secret_access_key(keys.secret);
        return Ok(match keys.token {
            Some(token) => builder.with_token(token),
            None => builder,
        });
    }
    // object_store would skip these sources silently and use the machine's role, which is another identity.
    if let Some(problem) = profile::unusable() {
        return Err(Fail::BadOptions(format!("{problem}; {SUPPORTED_CREDENTIALS}")));
    }
    if has(Key::ContainerCredentialsFullUri)
        && !has(Key::ContainerCredentialsRelativeUri)
        && !has(Key::ContainerAuthorizationTokenFile)
    {
        return Err(Fail::BadOptions(format!(
            "AWS_CONTAINER_CREDENTIALS_FULL_URI is supported only with AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE; set \
             that variable, or {SUPPORTED_CREDENTIALS}"
        )));
    }
    let container = has(Key::ContainerCredentialsRelativeUri) || has(Key::ContainerCredentialsFullUri);
    if !container && env::var("AWS_EC2_METADATA_DISABLED").is_ok_and(|value| value.eq_ignore_ascii_case("true")) {
        return Err(Fail::BadOptions(
            "no credentials for S3: neither access_key_id and secret_access_key, nor AWS_ACCESS_KEY_ID and \
             AWS_SECRET_ACCESS_KEY in the environment, nor a profile, and AWS_EC2_METADATA_DISABLED is set"
                .to_string(),
        ));
    }
    Ok(builder)
}

#[derive(Debug, PartialEq)]
struct Style {
    endpoint: Option<String>,
    by_host: bool, // the bucket is in the host's name, else it begins the path
}

fn style(endpoint: Option<&str>, bucket: &str, by_path: bool) -> Result<Style, Fail> {
    // No certificate matches a bucket with a dot in front of a host, and an address can't have a name in front.
    let by_host = !by_path && !bucket.contains('.');
    let Some(endpoint) = endpoint else { return Ok(Style { endpoint: None, by_host }) };
    let url = reqwest::Url::parse(endpoint).map_err(|e| Fail::BadOptions(format!("endpoint {endpoint}: {e}")))?;
    let Some(host) = url.host_str() else {
        return Err(Fail::BadOptions(format!("endpoint {endpoint}: no host")));
    };
    let is_name = url.domain().is_some() && host != "localhost";
    if !by_host || !is_name {
        return Ok(Style { endpoint: Some(endpoint.trim_end_matches('/').to_string()), by_host: false });
    }
    let with_bucket = endpoint.trim_end_matches('/').replacen("://", &format!("://{bucket}."), 1);
    Ok(Style { endpoint: Some(with_bucket), by_host: true })
}

fn gcs(options: &Options, connector: Connector) -> Result<Arc<dyn Store>, Fail> {
    let mut builder = match options.get("credentials_path") {
        Some(path) => google::with_credentials(GoogleCloudStorageBuilder::new(), path)?,
        None => google::with_default_credentials()?,
    };
    if let Some(endpoint) = options.get("endpoint") {
        builder = builder.with_base_url(endpoint.trim_end_matches('/'));
    }
    let store = builder
        .with_bucket_name(options.needed("bucket")?)
        .with_disable_bulk_delete(true) // that needs the JSON API, while all other requests use the XML API
        .with_client_options(client(options.get("endpoint")))
        .with_http_connector(connector)
        .with_retry(retry())
        .build()?;
    Ok(Arc::new(store))
}

fn azure(options: &Options, connector: Connector) -> Result<Arc<dyn Store>, Fail> {
    let mut builder = MicrosoftAzureBuilder::from_env().with_account(options.needed("account")?);
    if let Some(key) = options.get("access_key") {
        builder = builder.with_access_key(key);
    }
    if let Some(endpoint) = options.get("endpoint") {
        builder = builder.with_endpoint(endpoint.trim_end_matches('/').to_string());
    }
    let store = builder
        .with_container_name(options.needed("bucket")?)
        .with_client_options(client(options.get("endpoint")))
        .with_http_connector(connector)
        .with_retry(retry())
        .build()?;
    Ok(Arc::new(store))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bucket_is_in_the_host_where_that_can_be() {
        let of = |endpoint, bucket, by_path| {
            let style = style(endpoint, bucket, by_path).unwrap();
            (style.endpoint.unwrap_or_default(), style.by_host)
        };
        assert_eq!(of(None, "b", false), (String::new(), true));
        assert_eq!(of(None, "b.c", false), (String::new(), false));
        assert_eq!(of(Some("https://s3.example.org/"), "b", false), ("https://b.s3.example.org".to_string(), true));
        assert_eq!(of(Some("https://s3.example.org"), "b", true), ("https://s3.example.org".to_string(), false));
        assert_eq!(of(Some("http://127.0.0.1:9000"), "b", false), ("http://127.0.0.1:9000".to_string(), false));
        assert!(style(Some("nonsense"), "b", false).is_err());
    }

    #[test]
    fn regions_in_china_have_their_own_domain() {
        let endpoint = style(china_endpoint("s3", "cn-north-1").as_deref(), "b", false).unwrap().endpoint;
        assert_eq!(endpoint.as_deref(), Some("https://b.s3.cn-north-1.amazonaws.com.cn"));
        assert_eq!(china_endpoint("s3", "ca-central-1"), None);
    }
}
