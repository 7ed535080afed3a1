component(backup DEPS base io sql text LIBS dep_zlib TEST_DEPS test_support)
