component(journal DEPS base io TEST_DEPS test_support)
