#include "command/transaction.h"

#include <gtest/gtest.h>

namespace rq::command {
namespace {

TEST(Ticket, ComesBackAsItWas) {
  SystemRng rng;
  const Ticket ticket = Ticket::make(rng, Index{1234});
  const std::optional<Ticket> back = Ticket::parse(ticket.text());
  ASSERT_TRUE(back);
  EXPECT_EQ(back->secret, ticket.secret);
  EXPECT_EQ(back->since, Index{1234});
  EXPECT_NE(Ticket::make(rng, Index{1234}).secret, ticket.secret);
}

TEST(Ticket, IsAnotherOneForAnotherUser) {
  SystemRng rng;
  const Ticket ticket = Ticket::make(rng, Index{1});
  EXPECT_EQ(ticket.key("ann").size(), 16u);
  EXPECT_EQ(ticket.key("ann"), ticket.key("ann"));
  EXPECT_NE(ticket.key("ann"), ticket.key("bob"));
  EXPECT_NE(ticket.key("ann"), ticket.key(""));
}

TEST(Ticket, OtherTextsAreNone) {
  const std::string secret(32, 'a');
  EXPECT_TRUE(Ticket::parse(secret + "-1"));
  for (const std::string& text :
       {std::string(), secret, secret + "-", secret + "-x", secret + "-1x", secret + "--1",
        "g" + secret.substr(1) + "-1", secret + "a-1", std::string("begin"), secret + "-99999999999999999999"})
    EXPECT_FALSE(Ticket::parse(text)) << text;
}

}  // namespace
}  // namespace rq::command
