component(changes DEPS base text tls web sql io journal http LIBS dep_re2 dep_openssl TEST_DEPS test_support)
