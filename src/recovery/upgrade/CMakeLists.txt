component(upgrade COLD DEPS base io discovery raft ledger replica store transport http cluster database import
  LIBS rq_cluster_pb TEST_DEPS test_support
  SEARCHES SLOW UpgradeRules.*)
