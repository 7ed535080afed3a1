// The expected values are those of libSQL and of the sqlean functions in libsql-server, except where noted.
#include "sql/additions.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "sql/test_connection.h"

namespace rq::sql {
namespace {

void expect_values(const std::vector<std::pair<std::string, std::string>>& cases) {
  test::Database db;
  for (const auto& [expression, value] : cases) EXPECT_EQ(db.rows("SELECT " + expression), value) << expression;
}

TEST(Functions, RegularExpressions) {
  expect_values({
      {"'abc' REGEXP '^a.c$', 'abc' REGEXP 'b', 'abc' REGEXP '^b', 'ABC' REGEXP '(?i)b', 'ABC' REGEXP 'b'",
       "1,1,0,1,0"},
      {"'\u00c4' REGEXP '(?i)^\u00e4$', '\u00e4' REGEXP '^.$', 12 REGEXP 2, '' REGEXP ''", "1,1,1,1"},
      {"NULL REGEXP 'a', regexp_like('abc', 'c$'), regexp_substr(NULL, 'a')", "0,1,NULL"},
      {"'a' REGEXP NULL", "error: missing regexp pattern"},
      {"regexp_substr('in 2021', '[0-9]+'), regexp_substr('a', 'b'), regexp_substr('', 'b*')", "'2021',NULL,''"},
      {"regexp_capture('ab', '(a)(b)', 2), regexp_capture('ab', '(a)(b)'), regexp_capture('a', '(a)', 2)",
       "'b','ab',NULL"},
      {"regexp_capture('a', '(a)', '1')", "error: group number should be integer"},
      {"regexp_replace('1 22', '([0-9])+', '<$1$$${0}>'), regexp_replace('ab', '(?P<x>a)', '$x\\\\$x')",
       "'<1$1> <2$22>','a\\ab'"},
      {"regexp_replace('b\u00e4a', 'a*', '-'), regexp_replace('a', 'a', NULL)", "'-b-\u00e4--','a'"},
      {"column1 REGEXP column2 FROM (VALUES ('a', 'a'), ('a', 'b'), ('b', 'b'))", "1\n0\n1"},
  });
}

TEST(Functions, RegularExpressionsThatAreRefused) {
  const std::string syntax = ": use RE2 syntax, which has no backreferences and no lookaround";
  expect_values({
      {"'a' REGEXP '('", "error: invalid regular expression '('" + syntax},
      {"'a' REGEXP 'a(?=b)'", "error: invalid regular expression 'a(?=b)'" + syntax},
      {"'a' REGEXP '\\pL{1000}'", "error: regular expression '\\pL{1000}' is too large"},
      {"printf('%.*c', 5000000, 'a') REGEXP '[ab]{1000}c'",
       "error: regular expression too complex for a string of this length"},
      {"regexp_replace('a', 'a', '$1')",
       "error: invalid replacement: $ must name a group of the pattern; write $$ for a dollar sign"},
      {"regexp_replace('a', '(a)', '\\1')",
       "error: invalid replacement: write $1 for a group and \\\\ for a backslash"},
      {"regexp('a')", "error: wrong number of arguments to function regexp()"},
  });
}

TEST(Functions, Soundex) {
  expect_values({
      {"soundex('Robert'), soundex('rupert'), soundex('Tymczak'), soundex('Pfister')", "'R163','R163','T522','P236'"},
      {"soundex('a'), soundex(' 1 o''Hara'), soundex('Ashcraft'), soundex('M\u00fcller')",
       "'A000','O600','A226','M246'"},
      {"soundex(''), soundex(NULL), soundex(12)", "'?000','?000','?000'"},
  });
}

TEST(Functions, Uuids) {
  const std::string uuid = "'0192f3a4-5b6c-7d8e-9fa0-b1c2d3e4f506'";
  expect_values({
      {"uuid4() REGEXP '^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$'", "1"},
      {"uuid7() REGEXP '^.{14}7.{4}[89ab].{16}$', length(uuid()), length(gen_random_uuid())", "1,36,36"},
      {"count(DISTINCT uuid4()) FROM (VALUES (1), (2), (3))", "3"},
      {"abs(uuid7_timestamp_ms(uuid7()) / 1000 - unixepoch()) < 600", "1"},
      {"uuid_blob(" + uuid + ")", "X'0192F3A45B6C7D8E9FA0B1C2D3E4F506'"},
      {"uuid_str('{0192F3A45B6C7D8E9FA0-B1C2D3E4F506}')", uuid},
      {"uuid_str(uuid_blob(" + uuid + ")), uuid7_timestamp_ms(" + uuid + ")", uuid + ",1730664487788"},
      {"uuid_str('0192'), uuid_str(" + uuid + " || '0'), uuid_blob(x'00'), uuid_str(1), uuid7_timestamp_ms(uuid4())",
       "NULL,NULL,NULL,NULL,NULL"},
  });
}

TEST(Functions, OnlyDeterministicOnesMayStandInAnIndex) {
  test::Database db;
  EXPECT_EQ(db.rows("PRAGMA trusted_schema=OFF; CREATE TABLE t(a CHECK (a REGEXP '^x'), b DEFAULT (uuid4()));"
                    "CREATE INDEX i ON t(soundex(a)); INSERT INTO t(a) VALUES('x') RETURNING length(b)"),
            "36");
  EXPECT_EQ(db.rows("CREATE INDEX j ON t(a || uuid4())"),
            "error: non-deterministic functions prohibited in index expressions");
}

// The digests are those of RFC 1321 and of NIST's examples for FIPS 180.
TEST(Functions, Hashes) {
  expect_values({
      {"md5('abc'), md5(x'616263') = md5('abc'), md5(NULL)", "'900150983cd24fb0d6963f7d28e17f72',1,NULL"},
      {"md5(''), md5(x'') = md5(''), md5(12) = md5('12')", "'d41d8cd98f00b204e9800998ecf8427e',1,1"},
      {"sha1('abc')", "'a9993e364706816aba3e25717850c26c9cd0d89d'"},
      {"sha224('abc')", "'23097d223405d8228642a477bda255b32aadbce4bda0b3f7e36c9da7'"},
      {"sha256('abc')", "'ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad'"},
      {"substr(sha384('abc'), 1, 16), length(sha384('abc'))", "'cb00753f45a35e8b',96"},
      {"substr(sha512('abc'), 1, 16), length(sha512('abc'))", "'ddaf35a193617aba',128"},
  });
}

TEST(Functions, Statistics) {
  const std::string all = "var_pop(column1), var_samp(column1), stddev_samp(column1), stddev_pop(column1) > 0.8 FROM ";
  expect_values({
      {all + "(VALUES (1), (NULL), ('2'), (3.0))", "0.66666666666666663,1.0,1.0,1"},
      {all + "(VALUES (9223372036854775807), (9223372036854775806), (9223372036854775805))",
       "0.66666666666666663,1.0,1.0,1"},
      {all + "(VALUES (7))", "0.0,NULL,NULL,0"},
      {all + "(VALUES (7)) WHERE 0", "NULL,NULL,NULL,NULL"},
      {"var_samp(column1) OVER (ROWS 1 PRECEDING) FROM (VALUES (1e15), (9e999), (1), (3), (7))",
       "NULL\nNULL\nNULL\n2.0\n8.0"},
      {"stddev_pop(column1) OVER (ROWS 1 PRECEDING) = column2 FROM "
       "(VALUES (1e300, 0), (-1e300, 1e300), (10, 5e299), (-20.5, 15.25), (5e-324, 10.25))",
       "1\n1\n1\n1\n1"},
  });
}

TEST(Additions, CanBeWithdrawn) {
  test::Database db;
  EXPECT_EQ(db.rows("SELECT soundex('a')"), "'A000'");
  db->additions().offer(Additions::Offer::Nothing);
  EXPECT_EQ(db.rows("SELECT soundex('a')"), "error: no such function: soundex");
}

}  // namespace
}  // namespace rq::sql
