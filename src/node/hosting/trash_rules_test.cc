#include "hosting/trash_rules.h"

#include <gtest/gtest.h>

namespace rq::hosting {
namespace {

TEST(TrashRules, ReadsTheNamesThatItWrites) {
  for (const std::string database : {"a", "shop-eu", "shop-00000000000000ff-1"}) {
    const TrashEntry entry{.database = database, .id = 0xab, .unix_seconds = 1700};
    EXPECT_EQ(entry.file_name(), database + "-00000000000000ab-1700");
    EXPECT_EQ(TrashEntry::parse(entry.file_name()), entry);
  }
}

TEST(TrashRules, OtherFilesAreNotEntries) {
  for (const char* name : {"", "notes", "shop-ab-1", "-00000000000000ab-1", "shop_00000000000000ab-1",
                           "shop-0000000000000xab-1", "shop-00000000000000ab-", "shop-00000000000000ab-1.bak"})
    EXPECT_FALSE(TrashEntry::parse(name)) << name;
}

TEST(TrashRules, AnEntryStaysForADayEvenIfTheClockGoesBack) {
  const TrashEntry entry{.unix_seconds = 1000};
  EXPECT_FALSE(entry.has_expired(999));
  EXPECT_FALSE(entry.has_expired(87'399));
  EXPECT_TRUE(entry.has_expired(87'400));
}

TEST(TrashRules, FindsTheCopiesOfADatabaseButNotThoseOfALongerName) {
  EXPECT_TRUE(may_have_data_of("shop", "shop-00000000000000ab-1"));
  EXPECT_TRUE(may_have_data_of("shop", "shop-00000000000000ab-1-keep"));
  EXPECT_FALSE(may_have_data_of("shop", "shop-eu-00000000000000ab-1"));
  EXPECT_FALSE(may_have_data_of("shop", "shop-eu-00000000000000ab-1.bak"));
  EXPECT_TRUE(may_have_data_of("shop-eu", "shop-eu-00000000000000ab-1.bak"));
  EXPECT_TRUE(may_have_data_of("shop", "shop-old"));
  EXPECT_FALSE(may_have_data_of("shop", "shopping"));
}

}  // namespace
}  // namespace rq::hosting
