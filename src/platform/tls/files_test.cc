// Files as people have them: what is taken, and what is said of the rest.
#include "tls/files.h"

#include <gtest/gtest.h>
#include <openssl/pkcs12.h>

#include <fstream>
#include <sstream>

#include "tls/test_certificates.h"
#include "tls/tls.h"

namespace rq::tls {
namespace {

std::string read(const std::string& path) {
  std::ostringstream out;
  out << std::ifstream(path, std::ios::binary).rdbuf();
  return out.str();
}

class Files : public ::testing::Test {
 protected:
  void SetUp() override {
    ours.issue("own");
    ours.issue("other");
  }
  std::string write(const std::string& name, const std::string& text) {
    std::ofstream(ours.path(name), std::ios::binary) << text;
    return ours.path(name);
  }
  std::string error(const std::string& cert, const std::string& key) {
    const Result<Pair> pair = read_pair(cert, key);
    return pair ? "taken" : pair.error().detail;
  }
  KeyPtr key() { return std::move(read_pair(cert_path, key_path)->key); }

  TestCertificates ours;
  const std::string cert_path = ours.path("own.pem"), key_path = ours.path("own.key");
};

std::string with_line_ends(const std::string& text, const std::string& end) {
  std::string out;
  for (const char c : text) out += c == '\n' ? end : std::string(1, c);
  return out;
}

std::string wide(const std::string& text, bool little) {
  std::string out = little ? "\xff\xfe" : "\xfe\xff";
  for (const char c : text) out += little ? std::string{c, '\0'} : std::string{'\0', c};
  return out;
}

TEST_F(Files, EditorsAndShellsMayHaveTouchedThem) {
  for (const std::string& path : {cert_path, key_path}) {
    const std::string text = read(path);
    for (const std::string& form :
         {with_line_ends(text, "\r\n"), with_line_ends(text, "\r"), "\xef\xbb\xbf" + text,
          wide(with_line_ends(text, "\r\n"), true), wide(text, false), "Bag Attributes\n  friendlyName: x\n" + text}) {
      const std::string changed = write("changed", form);
      EXPECT_EQ(error(path == cert_path ? changed : cert_path, path == key_path ? changed : key_path), "taken");
    }
  }
  const std::string both = write("both.pem", read(key_path) + read(cert_path));
  EXPECT_EQ(error(both, both), "taken");
  const Result<Authorities> authorities = read_authorities(
      write("ca-dos.pem", "\xef\xbb\xbf" + with_line_ends(read(ours.path("ca.pem")), "\r\n")));
  ASSERT_TRUE(authorities) << authorities.error().detail;
  EXPECT_EQ(sk_X509_NAME_num(authorities->names.get()), 1);
}

TEST_F(Files, AChainMayBeInAnyOrder) {
  const std::string reversed = write("chain.pem", read(ours.path("ca.pem")) + read(cert_path));
  const Result<Pair> pair = read_pair(reversed, key_path);
  ASSERT_TRUE(pair) << pair.error().detail;
  ASSERT_EQ(pair->chain.size(), 2u);
  EXPECT_EQ(common_name_of(pair->chain[0].get()), "localhost");
  EXPECT_TRUE(common_name_of(pair->chain[1].get()).starts_with("test CA"));
}

TEST_F(Files, KeysWithAPassphraseAreNotAskedFor) {
  const KeyPtr plain = key();
  char word[] = "secret";
  for (const bool traditional : {false, true}) {
    const std::string path = ours.path("locked.key");
    BIO* out = BIO_new_file(path.c_str(), "w");
    if (traditional)
      ASSERT_EQ(PEM_write_bio_PrivateKey_traditional(out, plain.get(), EVP_aes_128_cbc(),
                                                     reinterpret_cast<unsigned char*>(word), 6, nullptr, nullptr),
                1);
    else
      ASSERT_EQ(PEM_write_bio_PKCS8PrivateKey(out, plain.get(), EVP_aes_128_cbc(), word, 6, nullptr, nullptr), 1);
    BIO_free(out);
    EXPECT_NE(read(path).find("ENCRYPTED"), std::string::npos);
    EXPECT_EQ(error(cert_path, path),
              "tls: the key in " + path +
                  " is encrypted, and its passphrase cannot be prompted for: decrypt it with `openssl pkey -in " +
                  path + " -out NEW.key`");
    EXPECT_TRUE(read_pair(cert_path, path, [](const std::string&) { return "secret"; }));
    const Result<Pair> wrong = read_pair(cert_path, path, [](const std::string&) { return "guess"; });
    ASSERT_FALSE(wrong);
    EXPECT_EQ(wrong.error().detail, "tls: wrong passphrase for the key in " + path);
  }
}

TEST_F(Files, WhatIsNotTakenIsNamed) {
  unsigned char* bytes = nullptr;
  int size = i2d_X509(read_certificates(cert_path)->front().get(), &bytes);
  const std::string der = write("own.der", std::string(reinterpret_cast<char*>(bytes), static_cast<std::size_t>(size)));
  OPENSSL_free(std::exchange(bytes, nullptr));
  EXPECT_NE(error(der, key_path)
                .find("is a certificate in DER format, not PEM: convert it with `openssl x509 -inform der -in " + der),
            std::string::npos);
  EXPECT_NE(read_authorities(der).error().detail.find("openssl x509 -inform der"), std::string::npos);
  size = i2d_PrivateKey(key().get(), &bytes);
  const std::string der_key = write("own-key.der",
                                    std::string(reinterpret_cast<char*>(bytes), static_cast<std::size_t>(size)));
  OPENSSL_free(std::exchange(bytes, nullptr));
  EXPECT_NE(error(cert_path, der_key).find("is a key in DER format"), std::string::npos);
  PKCS12* bundle = PKCS12_create("x", "own", key().get(), read_certificates(cert_path)->front().get(), nullptr, 0, 0, 0,
                                 0, 0);
  size = i2d_PKCS12(bundle, &bytes);
  PKCS12_free(bundle);
  const std::string pfx = write("own.pfx", std::string(reinterpret_cast<char*>(bytes), static_cast<std::size_t>(size)));
  OPENSSL_free(bytes);
  EXPECT_NE(error(pfx, pfx).find("is a PKCS#12 file, not PEM: convert it with `openssl pkcs12"), std::string::npos);

  EXPECT_EQ(error(key_path, cert_path),
            "tls: no certificate in " + key_path +
                ", which contains a key; check whether the certificate and key files are swapped");
  EXPECT_EQ(error(cert_path, cert_path),
            "tls: no private key in " + cert_path +
                ", which contains a certificate; check whether the certificate and key files are swapped");
  EXPECT_EQ(error(cert_path, ours.path("other.key")), kOtherKey);
  EXPECT_EQ(error(write("empty", ""), key_path), "tls: " + ours.path("empty") + " is empty");
  const std::string certificate = read(cert_path), secret = read(key_path);
  EXPECT_NE(error(write("half", certificate.substr(0, certificate.size() / 2)), key_path)
                .find(" is corrupt or truncated"),
            std::string::npos);
  EXPECT_NE(error(write("half", certificate + certificate.substr(0, certificate.size() / 2)), key_path)
                .find(" is corrupt or truncated"),
            std::string::npos);
  EXPECT_NE(error(cert_path, write("half", secret.substr(0, secret.size() / 2)))
                .find(" is corrupt or truncated"),
            std::string::npos);
}

}  // namespace
}  // namespace rq::tls
