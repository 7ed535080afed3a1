#include "discovery/store_client.h"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>

namespace rq::discovery {
namespace {

constexpr std::uint64_t kAnswerBytesMax = 1 << 20;
constexpr std::size_t kReasonBytesMax = 200;

// All certificates of a folder, one behind the other.
Result<std::string> authorities_in(const std::string& folder) {
  std::string out;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator(folder, error)) {
    if (!entry.is_regular_file(error)) continue;
    std::ostringstream text;
    text << std::ifstream(entry.path(), std::ios::binary).rdbuf();
    out += text.str() + "\n";
  }
  if (error) return fail(Errc::Io, "open " + folder + ": " + error.message());
  return out;
}

}  // namespace

Result<std::string> StoreClient::in_memory(const std::string& label, std::string_view text) {
  const int fd = ::memfd_create(label.c_str(), MFD_CLOEXEC);
  if (fd < 0) return fail(Errc::Io, label + ": out of memory");
  files_.push_back(fd);
  while (!text.empty()) {
    const ssize_t written = ::write(fd, text.data(), text.size());
    if (written <= 0) return fail(Errc::Io, label + ": out of memory");
    text.remove_prefix(static_cast<std::size_t>(written));
  }
  return "/proc/self/fd/" + std::to_string(fd);
}

Result<std::unique_ptr<StoreClient>> StoreClient::create(const TlsConfig& tls, bool certificates) {
  std::unique_ptr<StoreClient> out(new StoreClient());
  web::Client::Settings settings;
  if (certificates) {
    tls::ClientOptions& options = settings.tls;
    options.cert_file = tls.cert_file;
    options.key_file = tls.key_file;
    options.ca_file = tls.ca_file;
    options.verify_server = tls.verify;
    options.server_name = tls.server_name;
    if (options.cert_file.empty() && !tls.cert_pem.empty()) {
      options.cert_name = "cert_pem";
      RQ_TRY(options.cert_file, out->in_memory(options.cert_name, tls.cert_pem));
    }
    if (options.key_file.empty() && !tls.key_pem.empty()) {
      options.key_name = "key_pem";
      RQ_TRY(options.key_file, out->in_memory(options.key_name, tls.key_pem));
    }
    if (options.ca_file.empty() && !tls.ca_pem.empty()) {
      options.ca_name = "ca_pem";
      RQ_TRY(options.ca_file, out->in_memory(options.ca_name, tls.ca_pem));
    }
    if (options.ca_file.empty() && !tls.ca_path.empty()) {
      RQ_TRY(const std::string all, authorities_in(tls.ca_path));
      options.ca_name = tls.ca_path;
      RQ_TRY(options.ca_file, out->in_memory(options.ca_name, all));
    }
    if (options.cert_file.empty() != options.key_file.empty())
      return fail(Errc::BadRequest, "tls_config needs both a certificate and its key, or neither");
  }
  settings.canceled = [self = out.get()] {
    return self->patience_ != nullptr && self->patience_->canceled && self->patience_->canceled();
  };
  out->grpc_ = std::make_unique<web::GrpcClient>(settings.tls, settings.canceled);
  out->http_ = std::make_unique<web::Client>(std::move(settings));
  if (certificates) RQ_CHECK(out->http_->load_certificates());
  return out;
}

StoreClient::~StoreClient() {
  for (const int fd : files_) ::close(fd);
}

Result<web::Response> StoreClient::exchange(const web::Endpoint& to, const web::Request& request,
                                            const net::Patience& patience, std::chrono::nanoseconds most) {
  const auto left = patience.deadline - std::chrono::steady_clock::now();
  patience_ = &patience;
  Result<web::Response> response = http_->exchange(
      to, request, {.whole = std::clamp<std::chrono::nanoseconds>(left, {}, most), .body_bytes = kAnswerBytesMax});
  patience_ = nullptr;
  return response;
}

Result<std::string> StoreClient::call(const web::Endpoint& to, const std::string& method, std::string_view message,
                                      const web::Headers& metadata, const net::Patience& patience,
                                      std::chrono::nanoseconds most) {
  const auto left = patience.deadline - std::chrono::steady_clock::now();
  patience_ = &patience;
  Result<std::string> response = grpc_->call(to, method, message, metadata,
                                             std::clamp<std::chrono::nanoseconds>(left, {}, most));
  patience_ = nullptr;
  return response;
}

Error refusal(const web::Endpoint& by, const web::Response& response, std::string_view why) {
  std::string reason(why.substr(0, kReasonBytesMax));
  std::ranges::replace_if(
      reason, [](char c) { return static_cast<unsigned char>(c) < 0x20; }, ' ');
  while (reason.ends_with(' ')) reason.pop_back();
  return {response.status == 401 || response.status == 403 ? Errc::Unauthorized : Errc::Internal,
          by.name() + " responded with " + response.status_text() + (reason.empty() ? "" : ": " + reason)};
}

}  // namespace rq::discovery
