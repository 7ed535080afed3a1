component(io DEPS base TEST_DEPS test_support)
