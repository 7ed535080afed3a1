#include "shell/open_client.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "base/database_name.h"
#include "shell/files.h"
#include "tls/files.h"

namespace rq::shell {
namespace {

// Only of a person: a script has nobody who answers.
std::string ask_passphrase(const std::string& path) {
  if (::isatty(STDIN_FILENO) == 0 || ::isatty(STDERR_FILENO) == 0) return {};
  char text[1024] = {};
  if (EVP_read_pw_string(text, sizeof text, ("Passphrase for " + path + ": ").c_str(), 0) != 0) return {};
  const std::string out = text;
  OPENSSL_cleanse(text, sizeof text);
  return out;
}

Result<> check_files(const tls::ClientOptions& options) {
  struct stat info {};
  if (options.key_file.empty() && is_database_name(options.cert_file) && ::stat(options.cert_file.c_str(), &info) != 0)
    return fail(Errc::Io, open_problem(options.cert_file, errno) +
                              " (-d is the client certificate; the shell selects a database with -D)");
  for (const std::string* path : {&options.cert_file, &options.key_file, &options.ca_file})
    if (!path->empty() && ::stat(path->c_str(), &info) != 0) return fail(Errc::Io, open_problem(*path, errno));
  if (options.cert_file.empty() != options.key_file.empty())
    return fail(Errc::BadRequest, "--client-cert and --client-key must be used together");
  return {};
}

}  // namespace

Result<std::unique_ptr<web::Client>> open_client(web::Client::Settings settings) {
  settings.tls.take_common_name = true;
  settings.tls.ask_passphrase = &ask_passphrase;
  RQ_CHECK(check_files(settings.tls));
  const std::string cert = settings.tls.cert_file, ca = settings.tls.ca_file;
  auto client = std::make_unique<web::Client>(std::move(settings));
  if (cert.empty() && ca.empty()) return client;  // the system's authorities take a while to read: when HTTPS is spoken
  const Result<> loaded = client->load_certificates();
  if (loaded) return client;
  if (!ca.empty()) RQ_CHECK(tls::read_authorities(ca));
  return fail(Errc::Io, "client certificate: " + loaded.error().detail);
}

}  // namespace rq::shell
