component(raft DEPS base LIBS dep_rust TEST_DEPS
  SLOW RaftSafety.HoldsOnRandomRuns)
