component(ledger DEPS base io journal LIBS sqlite3 TEST_DEPS test_support
  SLOW LedgerPower.TheDatabaseIsAlways* WalWriteOrder.DoesNotChange*)
