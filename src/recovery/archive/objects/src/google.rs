//! Credentials of Google's service accounts: a signed statement who one is, exchanged for a token at the address that
//! the credentials name (`token_uri`).
use crate::fail::Fail;
use crate::progress::build_client;
use async_trait::async_trait;
use base64::prelude::{Engine, BASE64_URL_SAFE_NO_PAD};
use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::CredentialProvider;
use reqwest::header::CONTENT_TYPE;
use ring::rand::SystemRandom;
use ring::signature::{RsaKeyPair, RSA_PKCS1_SHA256};
use rustls::pki_types::{pem::PemObject, PrivatePkcs8KeyDer};
use serde::Deserialize;
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::sync::Mutex;

const SCOPE: &str = "https://www.googleapis.com/auth/devstorage.read_write";
const FORM: &str = "application/x-www-form-urlencoded";
const GRANT_TYPE: &str = "grant_type=urn%3Aietf%3Aparams%3Aoauth%3Agrant-type%3Ajwt-bearer";
const LIFE: Duration = Duration::from_secs(3600);
const RENEWED_BEFORE_ITS_END: Duration = Duration::from_secs(120);
const TRIES: u32 = 3;

#[derive(Deserialize)]
struct File {
    #[serde(default, rename = "type")]
    kind: String,
    #[serde(default)]
    client_email: String,
    #[serde(default)]
    private_key: String,
    #[serde(default)]
    private_key_id: String,
    token_uri: Option<String>,
    #[serde(default)]
    disable_oauth: bool, // of emulators that want no token
}

/// Files of other kinds (a person's login) are left to the library.
pub fn with_credentials(builder: GoogleCloudStorageBuilder, path: &str) -> Result<GoogleCloudStorageBuilder, Fail> {
    let bad = |cause: String| Fail::BadOptions(format!("credentials {path}: {cause}"));
    let text = std::fs::read_to_string(path).map_err(|error| bad(error.to_string()))?;
    let file: File = serde_json::from_str(&text).map_err(|error| bad(error.to_string()))?;
    check_kind(&file).map_err(bad)?;
    if file.disable_oauth {
        return Ok(builder.with_service_account_path(path));
    }
    if file.private_key.is_empty() {
        return Ok(builder.with_application_credentials(path));
    }
    let Some(token_uri) = file.token_uri else {
        return Ok(builder.with_service_account_path(path));
    };
    let der = PrivatePkcs8KeyDer::from_pem_slice(file.private_key.as_bytes())
        .map_err(|error| bad(format!("private_key: {error}")))?;
    let key = RsaKeyPair::from_pkcs8(der.secret_pkcs8_der()).map_err(|error| bad(format!("private_key: {error}")))?;
    let http = build_client(|http| http.connect_timeout(Duration::from_secs(10)).timeout(Duration::from_secs(30)))
        .map_err(|error| bad(error.to_string()))?;
    let account = Account { email: file.client_email, key, key_id: file.private_key_id, token_uri };
    Ok(builder.with_credentials(Arc::new(Exchange { account, http, held: Mutex::default() })))
}

/// The application default credentials.
pub fn with_default_credentials() -> Result<GoogleCloudStorageBuilder, Fail> {
    let builder = GoogleCloudStorageBuilder::from_env();
    let has = |key| builder.get_config_value(&key).is_some();
    if has(GoogleConfigKey::ServiceAccount) || has(GoogleConfigKey::ServiceAccountKey) {
        return Ok(builder);
    }
    let path = builder.get_config_value(&GoogleConfigKey::ApplicationCredentials).unwrap_or_else(|| {
        std::env::var("HOME").unwrap_or_default() + "/.config/gcloud/application_default_credentials.json"
    });
    // The library reports a file that cannot be read.
    if let Some(file) = std::fs::read_to_string(&path).ok().and_then(|text| serde_json::from_str(&text).ok()) {
        check_kind(&file).map_err(|cause| Fail::BadOptions(format!("credentials {path}: {cause}")))?;
    }
    Ok(builder)
}

fn check_kind(file: &File) -> Result<(), String> {
    match file.kind.as_str() {
        "" | "service_account" | "authorized_user" => Ok(()),
        kind => Err(format!(
            "credentials of type {kind} are not supported; use the key file of a service account, or no file where the \
             machine or pod has a service account attached"
        )),
    }
}

struct Account {
    email: String,
    key: RsaKeyPair,
    key_id: String,
    token_uri: String,
}

struct Exchange {
    account: Account,
    http: reqwest::Client,
    held: Mutex<Option<(Arc<GcpCredential>, Instant)>>, // until when
}

impl std::fmt::Debug for Exchange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Exchange({})", self.account.email)
    }
}

#[derive(Deserialize)]
struct Answer {
    access_token: Option<String>,
    #[serde(default)]
    expires_in: u64,
    error: Option<String>,
    error_description: Option<String>,
}

#[async_trait]
impl CredentialProvider for Exchange {
    type Credential = GcpCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<GcpCredential>> {
        let mut held = self.held.lock().await;
        if let Some((token, until)) = held.as_ref() {
            if Instant::now() + RENEWED_BEFORE_ITS_END < *until {
                return Ok(token.clone());
            }
        }
        let (token, life) = self.ask().await.map_err(|text| object_store::Error::Generic {
            store: "GCS",
            source: format!("no token from {}: {text}", self.account.token_uri).into(),
        })?;
        let token = Arc::new(GcpCredential { bearer: token });
        *held = Some((token.clone(), Instant::now() + life));
        Ok(token)
    }
}

impl Exchange {
    async fn ask(&self) -> Result<(String, Duration), String> {
        let mut tries = 0;
        loop {
            tries += 1;
            let statement = self.account.statement()?;
            let form = format!("{GRANT_TYPE}&assertion={statement}"); // nothing in a statement needs an escape
            let request = self.http.post(&self.account.token_uri).header(CONTENT_TYPE, FORM).body(form);
            let answer = request.send().await;
            match answer {
                Ok(answer) if answer.status().is_server_error() && tries < TRIES => {}
                Ok(answer) => return token_of(answer).await,
                Err(_) if tries < TRIES => {}
                Err(error) => return Err(innermost(&error)),
            }
            tokio::time::sleep(Duration::from_millis(200) * tries).await;
        }
    }
}

async fn token_of(answer: reqwest::Response) -> Result<(String, Duration), String> {
    let status = answer.status();
    let text = answer.text().await.map_err(|error| innermost(&error))?;
    let Ok(answer) = serde_json::from_str::<Answer>(&text) else {
        return Err(format!("{status}, and no JSON"));
    };
    match (answer.access_token, answer.error) {
        (Some(token), None) if status.is_success() => Ok((token, Duration::from_secs(answer.expires_in))),
        (_, Some(error)) => Err(format!("{error}: {}", answer.error_description.unwrap_or_default())),
        _ => Err(status.to_string()),
    }
}

fn innermost(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), innermost)
}

impl Account {
    /// A JSON Web Token, RFC 7519, signed with RS256.
    fn statement(&self) -> Result<String, String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let head = json!({"alg": "RS256", "typ": "JWT", "kid": self.key_id});
        let claims = json!({"iss": self.email, "scope": SCOPE, "aud": self.token_uri, "iat": now,
                            "exp": now + LIFE.as_secs()});
        let encode = |part: &serde_json::Value| BASE64_URL_SAFE_NO_PAD.encode(part.to_string());
        let signed = format!("{}.{}", encode(&head), encode(&claims));
        let mut signature = vec![0; self.key.public().modulus_len()];
        self.key
            .sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), signed.as_bytes(), &mut signature)
            .map_err(|_| "the private key can't sign".to_string())?;
        Ok(format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature)))
    }
}
