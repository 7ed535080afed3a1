component(hrana DEPS base command sql routing session auth http LIBS rq_hrana_pb dep_openssl
  TEST_DEPS executor test_support)
messages(rq_hrana_pb baton.proto)
