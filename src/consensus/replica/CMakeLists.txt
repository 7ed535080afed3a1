component(replica DEPS base io command raft wal TEST_DEPS test_support
  SLOW Trio.* Stuck.*)
