# The whole cluster in one thread: driver, engine, log, executor and SQLite on disks that forget, virtual time and
# network. `./dev sim SEED` tells one run's story, `./dev sim --mutants` plants bugs and counts the seeds until each is
# found.
file(GLOB sim_sources CONFIGURE_DEPENDS *.cc)
set(sim_tests ${sim_sources})
list(FILTER sim_tests INCLUDE REGEX "_test\\.cc$")
list(FILTER sim_sources EXCLUDE REGEX "(_test|/sim)\\.cc$")
add_library(rq_sim STATIC ${sim_sources})
target_compile_options(rq_sim PRIVATE ${RQ_WARNINGS} ${RQ_COLD_OPTIONS} ${RQ_SEARCH_OPTIONS})
rq_precompiled(rq_sim NODE)
rq_unity(rq_sim)
target_include_directories(rq_sim PUBLIC ${CMAKE_SOURCE_DIR}/tests)
target_link_libraries(rq_sim PUBLIC rq_database rq_changes rq_store rq_replica rq_executor rq_sql rq_transport rq_test_support
  GTest::gtest)
add_executable(sim sim.cc)
target_compile_options(sim PRIVATE ${RQ_WARNINGS})
rq_precompiled(sim NODE)
target_link_libraries(sim PRIVATE rq_sim)
set_target_properties(sim PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
rq_test(NAME sim_sample COMMAND sim --fresh 1 0)
rq_test(NAME sim_seeds_1 COMMAND sim 1 40)
rq_test(NAME sim_seeds_2 COMMAND sim 1001 40)
rq_test(NAME sim_seeds_3 COMMAND sim 1048577 60)          # the second generation (settings.h)
rq_test(NAME sim_seeds_4 COMMAND sim 8388609 40)          # the third
rq_test(NAME sim_seeds_5 COMMAND sim 67108865 40)         # the sixth
rq_test(NAME sim_seeds_6 COMMAND sim 134217729 40)        # the seventh
rq_test(NAME sim_seeds_7 COMMAND sim 268435457 40)         # the eighth
rq_test(NAME sim_upgrades COMMAND sim 536870913 20)
rq_test(NAME sim_long_writes COMMAND sim 1073741825 12)
rq_test(NAME sim_named_databases COMMAND sim 2147483649 12)
rq_test(NAME sim_concurrent COMMAND sim 20812500001 20)
rq_test(NAME sim_thin_links COMMAND sim 1099511627777 12)
rq_test(NAME sim_row_locks COMMAND sim 281474976710657 12)
rq_test(NAME sim_leases COMMAND sim 562949953421313 12)
rq_test(NAME sim_fresh COMMAND sim --fresh 12)
rq_test(NAME sim_regressions COMMAND sim --seeds ${CMAKE_CURRENT_SOURCE_DIR}/seeds.txt)
rq_test(NAME sim_mutants COMMAND sim --known-mutants 200)
set_tests_properties(sim_mutants PROPERTIES COST 300)  # a long test starts first
set_tests_properties(sim_seeds_1 sim_seeds_2 sim_seeds_3 sim_seeds_4 sim_seeds_5 sim_seeds_6 sim_seeds_7 sim_mutants
  PROPERTIES LABELS "sim;search" TIMEOUT 3600)
set_tests_properties(sim_fresh sim_sample sim_upgrades sim_long_writes sim_named_databases sim_concurrent sim_thin_links
  sim_row_locks sim_leases sim_regressions PROPERTIES LABELS sim TIMEOUT 3600)
get_directory_property(simulations TESTS)  # with larger caches in malloc, they take a tenth less time
set_tests_properties(${simulations} PROPERTIES ENVIRONMENT
  GLIBC_TUNABLES=glibc.malloc.tcache_count=4096:glibc.malloc.trim_threshold=268435456:glibc.malloc.mmap_threshold=33554432)
add_executable(test_sim_checkers ${sim_tests})
target_compile_options(test_sim_checkers PRIVATE ${RQ_WARNINGS})
rq_precompiled(test_sim_checkers TEST)
rq_unity(test_sim_checkers)
target_link_libraries(test_sim_checkers PRIVATE rq_sim GTest::gtest_main)
rq_test(NAME unit_sim_checkers COMMAND test_sim_checkers)
set_tests_properties(unit_sim_checkers PROPERTIES LABELS unit TIMEOUT 60)
rq_basic(sim_sample unit_sim_checkers PROGRAMS sim test_sim_checkers)
