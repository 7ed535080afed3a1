// The ways in which users of psql, mysql and sqlite3 name a database, and which this shell does not read. It recognizes
// them in order to stop, because it would otherwise use the default database. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace rq::shell {

// The names that a word may stand for: shop, Shop, shop.db, dbname=shop, HOST/shop, URL?database=shop.
std::vector<std::string> databases_mentioned(std::string_view word);

// Whether the statement is meant to select a database: USE shop, \c shop, .open shop, or a .use in the middle of a
// line.
bool selects_database(std::string_view statement);

}  // namespace rq::shell
