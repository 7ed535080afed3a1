#include "auth/credentials.h"

#include <gtest/gtest.h>

namespace rq::auth {
namespace {

CredentialStore parsed(std::string_view json) {
  auto store = CredentialStore::parse(json);
  EXPECT_TRUE(store) << store.error().text();
  return *std::move(store);
}

TEST(Credentials, GrantWhatTheFileSays) {
  const auto store = parsed(
      R"([{"username":"u","password":"p","perms":["query","x"]},{"username":"root","password":"r","perms":["all"]}])");
  EXPECT_EQ(store.find("u")->passwords.front().text, "p");
  EXPECT_TRUE(store.find("u")->may("query"));
  EXPECT_FALSE(store.find("u")->may("execute"));
  EXPECT_TRUE(store.find("root")->may("execute"));
  EXPECT_EQ(store.find("nobody"), nullptr);
  EXPECT_EQ(store.everybody(), nullptr);
}

TEST(Credentials, AnEntryInheritsNothingFromTheOneBefore) {
  const auto store = parsed(
      R"([{"username":"u","password":"p","perms":["all"]},{"username":"v"},{"perms":["all"]},null])");
  EXPECT_EQ(store.users().size(), 1u);
  EXPECT_FALSE(parsed(R"([{"username":"u","password":"p","perms":["all"]},{"username":"v","password":"q"}])")
                   .find("v")
                   ->may("query"));
}

TEST(Credentials, NameEachMistakeAndKeepWhatIsHarmless) {
  struct Case {
    const char* fields;  // of user u
    bool admitted;
    const char* warning;
  };
  const Case cases[] = {
      {R"("passwd":"p")", false, R"(line 2, user "u": unknown key "passwd")"},
      {R"("password":null)", false, "it has no password"},
      {R"("password_hash":"")", false, R"("password_hash" is empty)"},
      {R"("password":"","password_hash":"")", false, "the entry is skipped"},
      {R"("password":"p","username":"v")", false, "it has two user names"},
      {R"("password":"p"},{"username":"u")", false, "replaces an earlier one"},
      {R"("password":"")", true, "the password is empty"},
      {R"("password":"","comment":"kiosk")", true, R"(unknown key "comment")"},
      {R"("password":"p","password_hash":"")", true, R"("password_hash" is empty)"},
      {R"("password":"","secondary_password":"")", false, "the entry is skipped"},
      {R"("password":"p","secondary_password":"")", true, R"("secondary_password" is empty)"},
      {R"("password":"p","secondary_password":" q")", true, R"("secondary_password" begins or ends)"},
      {R"("password":"p","secondary_passwd":"q")", true, R"(unknown key "secondary_passwd")"},
      {R"("secondary_password":"q")", true, "the secondary password is the only one"},
      {R"("password":"p","secondary_password":"$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW")", true,
       R"(use "secondary_password_hash")"},
      {R"("password":"p\n")", true, R"("password" begins or ends with white space)"},
      {R"("password":"p","perms":["Query"])", true, R"(unknown permission "Query")"},
      {R"("password":"p","perms":[],"Perms":[])", true, R"(key "Perms" occurs more than once)"},
      {R"("password":"$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW")", true, "looks like a hash"},
      {R"("password":"p"},{"username":"*","password":"p")", true, "the password has no effect"},
      {R"("password":"p"},{"user":"v")", true, R"(line 2: the entry is skipped, so the user cannot log in: it)"},
      {R"("password":"p"}] [{)", true, "line 2, column 34: the text after the end"},
      {"\"password\":\"p\xe4\"", true, "the bytes are used as they are"},
  };
  for (const Case& c : cases) {
    const auto store = parsed(std::string("[\r\n{\"username\":\"u\",") + c.fields + "}]");
    EXPECT_EQ(store.find("u") != nullptr, c.admitted) << c.fields;
    std::string warnings;
    for (const std::string& warning : store.warnings()) warnings += warning + "\n";
    EXPECT_NE(warnings.find(c.warning), std::string::npos) << warnings;
  }
  EXPECT_TRUE(parsed(R"([{"username":"u","password":"p","perms":["all"]},{"username":"*"}])").warnings().empty());
}

TEST(Credentials, AcceptWhatWindowsEditorsSave) {
  const std::string file = R"([{"username":"u","password":"p"}])";
  std::string utf16 = "\xff\xfe";
  for (const char c : file) utf16.append({c, '\0'});
  for (const std::string& saved : {"\xef\xbb\xbf" + file, utf16})
    EXPECT_EQ(parsed(saved).find("u")->passwords.front().text, "p");
}

TEST(Credentials, ErrorsHaveALineAndAColumn) {
  EXPECT_EQ(CredentialStore::parse("[\n{}\n{}\n]").error().detail,
            "expected comma after array element (line 3, column 1)");
  EXPECT_EQ(CredentialStore::parse("[{},\n{\"a\":1,\n }]").error().detail,
            "invalid character '}' looking for beginning of object key string (line 3, column 2)");
}

TEST(Credentials, TakeOddShapesAsGoDoes) {
  EXPECT_EQ(parsed("[]").find("u"), nullptr);
  EXPECT_EQ(parsed("{}").find("u"), nullptr);
  EXPECT_EQ(parsed(R"([{"UserName":"u","PASSWORD":"p","Perms":null}] rubbish)").find("u")->passwords[0].text, "p");
  EXPECT_EQ(parsed(R"([{"username":"u","password":"a"},{"username":"u","password":"b","password":"c","more":[{}]}])")
                .find("u")
                ->passwords.front().text,
            "c");
}

TEST(Credentials, SayWhatIsWrongInGosWords) {
  const std::pair<const char*, const char*> cases[] = {
      {"", "EOF"},
      {" \n", "EOF"},
      {"[", "EOF"},
      {"{", "EOF"},
      {"[{}", "EOF"},
      {"5", "EOF"},
      {"[{\"username\":\"u\"", "unexpected EOF"},
      {"[{},", "unexpected EOF"},
      {"x", "invalid character 'x' looking for beginning of value"},
      {"[x]", "invalid character 'x' looking for beginning of value"},
      {"[{},]", "invalid character ']' looking for beginning of value"},
      {"[{} {}]", "expected comma after array element"},
      {"[{1}]", "invalid character '1' looking for beginning of object key string"},
      {"[{\"a\" 1}]", "invalid character '1' after object key"},
      {"[{\"a\":1 2}]", "invalid character '2' after object key:value pair"},
      {"{\"username\":\"u\"}", "not at beginning of value: the file must be an array of users, [{...}]"},
      {"[5]", "json: cannot unmarshal number into Go value of type auth.Credential"},
      {"[\"a\"]", "json: cannot unmarshal string into Go value of type auth.Credential"},
      {"[{\"username\":5}]", "json: cannot unmarshal number into Go struct field Credential.username of type string"},
      {"[{\"password\":true}]", "json: cannot unmarshal bool into Go struct field Credential.password of type string"},
      {"[{\"perms\":\"all\"}]", "json: cannot unmarshal string into Go struct field Credential.perms of type []string"},
      {"[{\"perms\":[1]}]", "json: cannot unmarshal number into Go struct field Credential.perms of type string"},
  };
  for (const auto& [text, wanted] : cases) {
    const auto store = CredentialStore::parse(text);
    ASSERT_FALSE(store) << text;
    EXPECT_EQ(store.error().detail.substr(0, store.error().detail.find(" (line ")), wanted) << text;
  }
}

TEST(Credentials, RefuseHashesThatNobodyUnderstands) {
  for (const char* hash : {"secret", "$1$abc$def", "$2b$", "$9$x"}) {
    const auto store = CredentialStore::parse(std::string(R"([{"username":"u","password_hash":")") + hash + "\"}]");
    ASSERT_FALSE(store) << hash;
    EXPECT_EQ(store.error().detail,
              "password_hash of user \"u\" is neither bcrypt ($2b$...) nor yescrypt ($y$...) (line 1, column 2)");
  }
  EXPECT_FALSE(CredentialStore::parse(R"([{"username":"u","password":"p","secondary_password_hash":"$2b$"}])"));
}

// Both of the password "secret".
constexpr const char* kBcrypt = "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";
constexpr const char* kYescrypt = "$y$j75$abcdefgh$uMUXG79B2cFpoAYyDccUnsaH/aGTyBYMlnQidzyag01";

TEST(Credentials, CompareInConstantTime) {
  EXPECT_TRUE(equal_in_constant_time("abc", "abc"));
  EXPECT_FALSE(equal_in_constant_time("abc", "abd"));
  EXPECT_FALSE(equal_in_constant_time("abc", "abcd"));
  EXPECT_FALSE(equal_in_constant_time("", "a"));
  EXPECT_TRUE(equal_in_constant_time("", ""));
}

TEST(Credentials, MatchHashes) {
  EXPECT_TRUE(matches_hash("secret", kBcrypt));
  EXPECT_TRUE(matches_hash("secret", kYescrypt));
  EXPECT_FALSE(matches_hash("secres", kYescrypt));
  EXPECT_FALSE(matches_hash("Secret", kBcrypt));
  EXPECT_FALSE(matches_hash("", kBcrypt));
  EXPECT_FALSE(matches_hash(std::string("secret\0x", 8), kBcrypt));
  EXPECT_FALSE(matches_hash("secret", "$2b$04$broken"));
}

}  // namespace
}  // namespace rq::auth
