#include "tls/tls.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include <arpa/inet.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>
#include <chrono>
#include <cstring>
#include <mutex>

#include "base/assert.h"
#include "base/go_text.h"
#include "base/log.h"
#include "tls/files.h"
#include "tls/openssl.h"

namespace rq::tls {
namespace {

constexpr const char* kCiphers12 = "ECDHE+AESGCM:ECDHE+CHACHA20";
constexpr const char* kCiphers13 = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";
constexpr std::size_t kRecordBytes = 16 * 1024;
// Where systems keep their CAs; OpenSSL's own places are Debian's.
constexpr const char* kSystemFiles[] = {"/etc/ssl/certs/ca-certificates.crt",
                                        "/etc/pki/tls/certs/ca-bundle.crt",
                                        "/etc/ssl/ca-bundle.pem",
                                        "/etc/pki/tls/cacert.pem",
                                        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
                                        "/etc/ssl/cert.pem"};

// ---- session

class SslSession final : public Session {
 public:
  SslSession(std::shared_ptr<const Config> config, SslPtr ssl, std::string host, std::string common_name, bool client);

  void begin() override;
  bool receive(std::string_view bytes, std::string& plain) override;
  bool send(std::string_view plain) override;
  void finish() override;
  bool established() const override { return established_; }
  std::string& out() override { return out_; }
  const std::string& error() const override { return error_; }
  Cause cause() const override { return cause_; }

  // Called by OpenSSL for each certificate of the peer's chain.
  static int on_verify(int right, X509_STORE_CTX* context);

 private:
  static const BIO_METHOD* bio_method();
  static int bio_read(BIO* bio, char* to, int size);
  static int bio_write(BIO* bio, const char* from, int size);
  bool handshake();
  bool failed();

  const std::shared_ptr<const Config> config_;  // its callbacks are called during the handshake
  SslPtr ssl_;
  const std::string host_, common_name_;
  const bool client_;
  std::string_view in_;  // during receive() only: bytes that OpenSSL has not taken yet
  std::string out_, error_, refused_;
  Cause cause_;
  bool established_ = false;
};

// OpenSSL reads from in_ and writes to out_, without buffers between.
const BIO_METHOD* SslSession::bio_method() {
  static const BIO_METHOD* const method = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "session");
    RQ_ASSERT(made != nullptr);
    BIO_meth_set_read(made, &SslSession::bio_read);
    BIO_meth_set_write(made, &SslSession::bio_write);
    BIO_meth_set_ctrl(made, [](BIO*, int command, long, void*) -> long { return command == BIO_CTRL_FLUSH ? 1 : 0; });
    BIO_meth_set_create(made, [](BIO* bio) {
      BIO_set_init(bio, 1);
      return 1;
    });
    return made;
  }();
  return method;
}

int SslSession::bio_read(BIO* bio, char* to, int size) {
  auto* self = static_cast<SslSession*>(BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  if (self->in_.empty()) {
    BIO_set_retry_read(bio);
    return -1;
  }
  const std::size_t taken = std::min(self->in_.size(), static_cast<std::size_t>(size));
  std::memcpy(to, self->in_.data(), taken);
  self->in_.remove_prefix(taken);
  return static_cast<int>(taken);
}

int SslSession::bio_write(BIO* bio, const char* from, int size) {
  static_cast<SslSession*>(BIO_get_data(bio))->out_.append(from, static_cast<std::size_t>(size));
  return size;
}

SslSession::SslSession(std::shared_ptr<const Config> config, SslPtr ssl, std::string host, std::string common_name,
                       bool client)
    : config_(std::move(config)), ssl_(std::move(ssl)), host_(std::move(host)), common_name_(std::move(common_name)),
      client_(client) {
  BIO* bio = BIO_new(bio_method());
  RQ_ASSERT(bio != nullptr);
  BIO_set_data(bio, this);
  SSL_set_bio(ssl_.get(), bio, bio);
  SSL_set_app_data(ssl_.get(), this);
  if (client_)
    SSL_set_connect_state(ssl_.get());
  else
    SSL_set_accept_state(ssl_.get());
}

int SslSession::on_verify(int right, X509_STORE_CTX* context) {
  const auto* ssl = static_cast<SSL*>(X509_STORE_CTX_get_ex_data(context, SSL_get_ex_data_X509_STORE_CTX_idx()));
  auto* self = static_cast<SslSession*>(SSL_get_app_data(ssl));
  const bool leaf = X509_STORE_CTX_get_error_depth(context) == 0;
  if (right == 1 && leaf && !self->common_name_.empty() &&
      common_name_of(X509_STORE_CTX_get_current_cert(context)) != self->common_name_) {
    X509_STORE_CTX_set_error(context, X509_V_ERR_CERT_REJECTED);  // the alert is "bad certificate"
    right = 0;
  }
  if (right == 1 && is_revoked(context, X509_STORE_CTX_get_current_cert(context))) {
    X509_STORE_CTX_set_error(context, X509_V_ERR_CERT_REVOKED);
    right = 0;
  }
  if (right != 1 && self->refused_.empty()) self->refused_ = refused_text(context, self->host_, self->common_name_);
  return right;
}

bool SslSession::failed() {
  in_ = {};
  cause_ = {ERR_peek_last_error(), SSL_get_verify_result(ssl_.get()), kind_of(ERR_peek_last_error())};
  error_ = take_error(ssl_.get(), refused_);
  return false;
}

bool SslSession::handshake() {
  ERR_clear_error();
  const int result = SSL_do_handshake(ssl_.get());
  if (result == 1) {
    established_ = true;
    return true;
  }
  return SSL_get_error(ssl_.get(), result) == SSL_ERROR_WANT_READ || failed();
}

void SslSession::begin() {
  if (client_) (void)handshake();
}

// ERR_clear_error() takes as long as encrypting a short record, even if there is no error.
void clear_errors() {
  if (ERR_peek_error() != 0) ERR_clear_error();
}

bool SslSession::receive(std::string_view bytes, std::string& plain) {
  if (!error_.empty()) return false;
  in_ = bytes;
  if (!established_ && !handshake()) return false;
  std::array<char, kRecordBytes> record;  // not initialized: that would take longer than decrypting a short one
  while (established_ && (!in_.empty() || SSL_has_pending(ssl_.get()) == 1)) {
    std::size_t got = 0;
    clear_errors();
    const int result = SSL_read_ex(ssl_.get(), record.data(), record.size(), &got);
    plain.append(record.data(), got);
    if (result == 1) continue;
    const int why = SSL_get_error(ssl_.get(), result);
    if (why == SSL_ERROR_WANT_READ) break;
    if (why != SSL_ERROR_ZERO_RETURN) return failed();
    cause_.kind = Cause::Kind::Closed;
    error_ = "EOF";
    return false;
  }
  RQ_ASSERT(in_.empty());  // OpenSSL asks for more only when it has taken all
  return true;
}

bool SslSession::send(std::string_view plain) {
  if (!error_.empty() || !established_) return false;
  while (!plain.empty()) {
    std::size_t taken = 0;
    clear_errors();
    if (SSL_write_ex(ssl_.get(), plain.data(), plain.size(), &taken) != 1) return failed();
    plain.remove_prefix(taken);
  }
  return true;
}

void SslSession::finish() {
  if (!established_ || !error_.empty()) return;
  ERR_clear_error();
  (void)SSL_shutdown(ssl_.get());
  ERR_clear_error();
}

// ---- config

// Tells whether something else is there now. Files of a mounted Kubernetes secret are links, exchanged all at once.
struct FileFacts {
  std::array<std::int64_t, 5> of{};
  bool operator==(const FileFacts&) const = default;
};
using Facts = std::array<FileFacts, 3>;  // certificate, key, authorities

class SslConfig final : public Config, public std::enable_shared_from_this<SslConfig> {
 public:
  SslConfig(ServerOptions server, ClientOptions client, bool is_client)
      : server_(std::move(server)), client_(std::move(client)), is_client_(is_client),
        cert_file_(is_client ? client_.cert_file : server_.cert_file),
        key_file_(is_client ? client_.key_file : server_.key_file),
        ca_file_(is_client ? client_.ca_file : server_.ca_file) {}

  Result<> open();
  std::unique_ptr<Session> session(const std::string& host) override;
  bool reload() override;

 private:
  using SharedCtx = std::shared_ptr<SSL_CTX>;
  void load_system_authorities();
  Result<Facts> facts() const;
  Result<SharedCtx> make() const;
  static std::string out_of_time_in(const SharedCtx& context);
  void prepare_client(SSL* ssl, const std::string& host) const;
  bool keep(const std::string& why);
  static int on_protocol(SSL* ssl, const unsigned char** out, unsigned char* out_size, const unsigned char* in,
                         unsigned in_size, void* self);

  const ServerOptions server_;
  const ClientOptions client_;
  const bool is_client_;
  const std::string cert_file_, key_file_, ca_file_;
  StorePtr system_authorities_;  // read once; without a file of our own
  std::mutex mutex_;             // guards all below
  SharedCtx context_;
  Facts facts_;
  std::chrono::steady_clock::time_point complained_;
};

Result<> SslConfig::open() {
  if (ca_file_.empty() && (is_client_ ? client_.verify_server : server_.verify_client)) load_system_authorities();
  RQ_TRY(facts_, facts());
  RQ_TRY(context_, make());
  if (const std::string wrong = out_of_time_in(context_); !wrong.empty())
    log::warn("cert-reloader",
              "certificate " + cert_file_ + " " + wrong + ": clients and nodes that verify it will reject it");
  return {};
}

std::string SslConfig::out_of_time_in(const SharedCtx& context) {
  const X509* certificate = SSL_CTX_get0_certificate(context.get());
  return certificate == nullptr ? std::string() : out_of_time(certificate);
}

void SslConfig::load_system_authorities() {
  system_authorities_.reset(X509_STORE_new());
  RQ_ASSERT(system_authorities_ != nullptr);
  X509_STORE* store = system_authorities_.get();
  X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);  // as with a file
  (void)X509_STORE_set_default_paths(store);               // also takes SSL_CERT_FILE and SSL_CERT_DIR
  // Those take the place of the system's.
  const bool given = std::getenv(X509_get_default_cert_file_env()) != nullptr ||
                     std::getenv(X509_get_default_cert_dir_env()) != nullptr;
  for (const char* path : kSystemFiles)
    if (!given && ::access(path, R_OK) == 0 && X509_STORE_load_file(store, path) == 1) break;
  ERR_clear_error();
}

Result<Facts> SslConfig::facts() const {
  Facts out;
  std::size_t i = 0;
  for (const std::string* path : {&cert_file_, &key_file_, &ca_file_}) {
    FileFacts& facts = out.at(i++);
    if (path->empty()) continue;
    struct stat found {};
    // In the words that each kind of file has always had.
    if (::stat(path->c_str(), &found) != 0) {
      const std::string reason = errno_text(errno);
      return fail(Errc::Io, (path == &ca_file_ ? "open " : "stat ") + *path + ": " + reason);
    }
    if (!S_ISREG(found.st_mode)) return Facts{};  // a pipe can be read once, so nothing is ever read again
    facts.of = {static_cast<std::int64_t>(found.st_dev), static_cast<std::int64_t>(found.st_ino), found.st_size,
                found.st_mtim.tv_sec, found.st_mtim.tv_nsec};
  }
  return out;
}

int SslConfig::on_protocol(SSL*, const unsigned char** out, unsigned char* out_size, const unsigned char* in,
                           unsigned in_size, void* self) {
  const std::string& ours = static_cast<const SslConfig*>(self)->server_.protocol;
  for (unsigned at = 0; at < in_size; at += 1u + in[at]) {
    const unsigned size = in[at];
    if (at + 1 + size > in_size) break;
    if (std::string_view(reinterpret_cast<const char*>(in + at + 1), size) != ours) continue;
    *out = in + at + 1;
    *out_size = static_cast<unsigned char>(size);
    return SSL_TLSEXT_ERR_OK;
  }
  return SSL_TLSEXT_ERR_NOACK;
}

Result<SslConfig::SharedCtx> SslConfig::make() const {
  ERR_clear_error();
  SharedCtx context(SSL_CTX_new(is_client_ ? TLS_client_method() : TLS_server_method()), Freer<&SSL_CTX_free>());
  SSL_CTX* raw = context.get();
  RQ_ASSERT(raw != nullptr);
  SSL_CTX_set_min_proto_version(raw, TLS1_2_VERSION);
  SSL_CTX_set_options(raw, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_CIPHER_SERVER_PREFERENCE |
                               SSL_OP_PRIORITIZE_CHACHA);
  SSL_CTX_set_mode(raw, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  RQ_ASSERT(SSL_CTX_set_cipher_list(raw, kCiphers12) == 1);
  RQ_ASSERT(SSL_CTX_set_ciphersuites(raw, kCiphers13) == 1);
  SSL_CTX_set_session_cache_mode(raw, SSL_SESS_CACHE_OFF);
  if (!cert_file_.empty()) {
    const File cert(cert_file_, client_.cert_name);
    RQ_TRY(const Pair pair, read_pair(cert, {key_file_, client_.key_name}, client_.ask_passphrase));
    RQ_CHECK(use_pair(raw, pair, cert.name));
  }
  Authorities authorities;
  if (!ca_file_.empty()) {  // also where it isn't used: a wrong file is told
    RQ_TRY(authorities, read_authorities({ca_file_, client_.ca_name}));
    SSL_CTX_set1_cert_store(raw, authorities.store.get());
  } else if (system_authorities_) {
    SSL_CTX_set1_cert_store(raw, system_authorities_.get());
  }
  if (is_client_) {
    SSL_CTX_set_verify(raw, client_.verify_server ? SSL_VERIFY_PEER : SSL_VERIFY_NONE,
                       client_.verify_server ? &SslSession::on_verify : nullptr);
    const std::string protocols = static_cast<char>(client_.protocol.size()) + client_.protocol;
    if (!client_.protocol.empty())
      SSL_CTX_set_alpn_protos(raw, reinterpret_cast<const unsigned char*>(protocols.data()),
                              static_cast<unsigned>(protocols.size()));
    return context;
  }
  if (server_.verify_client) {
    // A resumed session would not be verified again.
    SSL_CTX_set_options(raw, SSL_OP_NO_TICKET);
    SSL_CTX_set_num_tickets(raw, 0);
    SSL_CTX_set_verify(raw, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, &SslSession::on_verify);
    if (authorities.names) SSL_CTX_set_client_CA_list(raw, authorities.names.release());
  }
  if (!server_.protocol.empty()) SSL_CTX_set_alpn_select_cb(raw, &SslConfig::on_protocol, const_cast<SslConfig*>(this));
  return context;
}

bool SslConfig::keep(const std::string& why) {
  const auto now = std::chrono::steady_clock::now();
  if (now - complained_ < std::chrono::seconds(1)) return false;
  complained_ = now;
  log::warn("cert-reloader", why + ", returning prior cert");
  return false;
}

bool SslConfig::reload() {
  const std::lock_guard lock(mutex_);
  const Result<Facts> now = facts();
  if (!now) return keep("failed to get latest modification time (" + now.error().text() + ")");
  if (*now == facts_) return true;
  Result<SharedCtx> fresh = make();
  if (!fresh) return keep("failed to reload certificate (" + fresh.error().text() + ")");
  if (const std::string wrong = out_of_time_in(*fresh); !wrong.empty() && out_of_time_in(context_).empty())
    return keep("failed to reload certificate (" + cert_file_ + " " + wrong + ")");
  std::string files = cert_file_.empty() ? "" : "certificate at " + cert_file_ + " and key at " + key_file_;
  if (!ca_file_.empty()) files += (files.empty() ? "" : ", ") + ("CA certificates at " + ca_file_);
  log::info("cert-reloader", "reloading " + files);
  context_ = *std::move(fresh);
  facts_ = *now;
  return true;
}

void SslConfig::prepare_client(SSL* ssl, const std::string& host) const {
  unsigned char bytes[16];
  const bool address = ::inet_pton(AF_INET, host.c_str(), bytes) == 1 ||
                       ::inet_pton(AF_INET6, host.c_str(), bytes) == 1;
  if (!address) SSL_set_tlsext_host_name(ssl, host.c_str());
  if (!client_.verify_server) return;
  X509_VERIFY_PARAM* rules = SSL_get0_param(ssl);
  const unsigned subject = client_.take_common_name ? 0 : X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;
  X509_VERIFY_PARAM_set_hostflags(rules, subject | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
  if (address)
    X509_VERIFY_PARAM_set1_ip_asc(rules, host.c_str());
  else
    X509_VERIFY_PARAM_set1_host(rules, host.c_str(), host.size());
}

std::unique_ptr<Session> SslConfig::session(const std::string& host) {
  (void)reload();
  SharedCtx context;
  {
    const std::lock_guard lock(mutex_);
    context = context_;
  }
  SslPtr ssl(SSL_new(context.get()));
  if (!ssl) return nullptr;
  const std::string name = is_client_ && !client_.server_name.empty() ? client_.server_name : host;
  if (is_client_) prepare_client(ssl.get(), name);
  return std::make_unique<SslSession>(shared_from_this(), std::move(ssl), name, server_.common_name, is_client_);
}

Result<std::shared_ptr<Config>> opened(std::shared_ptr<SslConfig> config) {
  RQ_CHECK(config->open());
  return std::shared_ptr<Config>(std::move(config));
}

}  // namespace

Result<std::shared_ptr<Config>> Config::server(const ServerOptions& options) {
  return opened(std::make_shared<SslConfig>(options, ClientOptions{}, false));
}
Result<std::shared_ptr<Config>> Config::client(const ClientOptions& options) {
  return opened(std::make_shared<SslConfig>(ServerOptions{}, options, true));
}

}  // namespace rq::tls
