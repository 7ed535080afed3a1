component(executor DEPS base io command raft sql ledger journal LIBS sqlite3 dep_protobuf TEST_DEPS test_support
  SLOW PowerLossTest.* Chain.IsEqualOnWarm* CaptureTest.RebuildsAll* Group.ComesToTheSame* Validation.BatchesEqual*
    OnceIndex.IsAMultimap *.LargeValuesAreSearched* CompileTest.* Units.RandomOnes* LargeResults.ResponsesAnd*)
# rqlited_next links its own version of this file in place of the library's.
set_source_files_properties(fingerprint.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
