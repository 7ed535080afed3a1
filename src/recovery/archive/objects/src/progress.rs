//! Tells a slow transfer from a stalled one. The HTTP client of object_store does not reveal how much of a request it
//! has sent, so large requests go through a client of our own that does.
use crate::options::{CONNECT_TIMEOUT, USER_AGENT};
use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use http_body_util::BodyExt;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use object_store::{ClientConfigKey, ClientOptions};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::Instant;

const STEP_BYTES: usize = 64 << 10;

/// When the transfers of one handle last advanced. Any thread.
#[derive(Debug)]
pub struct Progress {
    pub limit: Duration,
    origin: Instant,
    last_ms: AtomicU64,
}

impl Progress {
    pub fn new(limit: Duration) -> Self {
        Progress { limit, origin: Instant::now(), last_ms: AtomicU64::new(0) }
    }

    pub fn note(&self) {
        self.last_ms.store(self.origin.elapsed().as_millis() as u64, Ordering::Relaxed);
    }

    /// Completes once `limit` has passed since the last `note`.
    pub async fn stalled(&self) {
        let deadline = || self.origin + Duration::from_millis(self.last_ms.load(Ordering::Relaxed)) + self.limit;
        while Instant::now() < deadline() {
            tokio::time::sleep_until(deadline()).await;
        }
    }
}

/// Without `progress` this is the default connector of object_store.
#[derive(Debug)]
pub struct Connector {
    pub progress: Option<Arc<Progress>>,
    /// Trusted in addition to those of the system; `ClientOptions` does not reveal its own.
    pub authorities: Vec<reqwest::Certificate>,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        // Without any CA certificate of the system, reqwest builds no client, although plain HTTP needs none.
        let small = ReqwestConnector::default().connect(options).or_else(|error| {
            if options.get_config_value(&ClientConfigKey::AllowHttp).as_deref() != Some("true") {
                return Err(error);
            }
            ReqwestConnector::default().connect(&options.clone().with_no_system_certificates(true))
        })?;
        let Some(progress) = self.progress.clone() else { return Ok(small) };
        Ok(HttpClient::new(Client { small, large: OnceCell::new(), progress, authorities: self.authorities.clone() }))
    }
}

/// If the system has no CA certificates, the client trusts only those that `configure` adds.
pub fn build_client(
    configure: impl Fn(reqwest::ClientBuilder) -> reqwest::ClientBuilder,
) -> reqwest::Result<reqwest::Client> {
    let builder = || configure(reqwest::Client::builder());
    builder().build().or_else(|_| builder().tls_certs_only([]).build())
}

#[derive(Debug)]
struct Client {
    small: HttpClient,
    large: OnceCell<reqwest::Client>, // built on first use, because that reads the system's certificates
    progress: Arc<Progress>,
    authorities: Vec<reqwest::Certificate>,
}

impl Client {
    async fn build(&self) -> reqwest::Result<reqwest::Client> {
        build_client(|builder| {
            builder
                .http1_only()
                .redirect(reqwest::redirect::Policy::none())
                .connect_timeout(CONNECT_TIMEOUT)
                .user_agent(USER_AGENT)
                .tls_certs_merge(self.authorities.clone())
        })
    }

    async fn send_large(&self, request: HttpRequest) -> reqwest::Result<HttpResponse> {
        let (head, body) = request.into_parts();
        let progress = self.progress.clone();
        let steps = body.into_data_stream().map_ok(|chunk| stream::iter(steps(chunk)).map(Ok::<_, HttpError>));
        let body = reqwest::Body::wrap_stream(steps.try_flatten().inspect(move |_| progress.note()));
        let client = self.large.get_or_try_init(|| self.build()).await?;
        let received =
            client.request(head.method, head.uri.to_string()).headers(head.headers).body(body).send().await?;
        let (status, headers) = (received.status(), received.headers().clone());
        let mut response = HttpResponse::new(received.bytes().await?.into());
        *response.status_mut() = status;
        *response.headers_mut() = headers;
        Ok(response)
    }
}

#[async_trait]
impl HttpService for Client {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if request.body().content_length() <= STEP_BYTES {
            return self.small.execute(request).await;
        }
        // This kind is retried, which is safe for all large requests: they repeat a write of the same bytes.
        self.send_large(request).await.map_err(|error| HttpError::new(HttpErrorKind::Request, error.without_url()))
    }
}

fn steps(mut chunk: Bytes) -> impl Iterator<Item = Bytes> {
    std::iter::from_fn(move || (!chunk.is_empty()).then(|| chunk.split_to(chunk.len().min(STEP_BYTES))))
}
