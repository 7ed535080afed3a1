component(database DEPS base io command raft journal sql replica transaction session store transport auth backup
  routing http cluster catalog LIBS dep_zstd dep_xxhash TEST_DEPS test_support
  SLOW ImageFetchTest.*)
