# The options of GCC and clang: warnings, and how much each kind of code is optimized (docs/design/building.md).
include(CheckLinkerFlag)
set(RQ_WARNINGS -Wformat-security -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wnon-virtual-dtor
    -Woverloaded-virtual -Wno-missing-field-initializers)

# clang uses the standard library of the GCC on PATH too. By itself it would choose Debian's.
set(RQ_GCC ${CMAKE_CXX_COMPILER})
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang)
  set(RQ_GCC g++)
endif()
execute_process(COMMAND ${RQ_GCC} -dumpfullversion OUTPUT_VARIABLE RQ_GCC_VERSION OUTPUT_STRIP_TRAILING_WHITESPACE
                COMMAND_ERROR_IS_FATAL ANY)
if(RQ_GCC_VERSION VERSION_LESS 16 AND NOT CMAKE_CROSSCOMPILING)
  message(FATAL_ERROR "GCC 16 or later is required, but ${RQ_GCC} is ${RQ_GCC_VERSION}")
endif()

# RQ_COLD_OPTIONS are for code that no SQL request runs. They compile faster than -O2, and to less code.
# RQ_SEARCH_OPTIONS are for unit tests that compute much. GCC has none: they would not match its precompiled headers.
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang)
  set(RQ_COMPILER clang-${CMAKE_CXX_COMPILER_VERSION})
  execute_process(COMMAND ${RQ_GCC} -print-libgcc-file-name OUTPUT_VARIABLE libgcc COMMAND_ERROR_IS_FATAL ANY)
  cmake_path(GET libgcc PARENT_PATH gcc_directory)
  string(APPEND CMAKE_CXX_FLAGS " --gcc-install-dir=${gcc_directory}")
  # GCC's -Wconversion does not include the first either. The second is reported inside std::stable_sort.
  list(APPEND RQ_WARNINGS -Wno-sign-conversion -Wno-deprecated-declarations)
  # It would reject the precompiled headers because they lack the macro __OPTIMIZE_SIZE__.
  set(RQ_COLD_OPTIONS -Oz "SHELL:-Xclang -fno-validate-pch")
  set(RQ_SEARCH_OPTIONS -Os "SHELL:-Xclang -fno-validate-pch")
  check_linker_flag(CXX -fuse-ld=lld RQ_HAS_LLD)
  if(RQ_HAS_LLD)
    add_link_options($<$<LINK_LANGUAGE:CXX>:-fuse-ld=lld>)
    # Folds identical functions whose addresses are not significant.
    add_link_options($<$<AND:$<CONFIG:Release>,$<LINK_LANGUAGE:CXX>>:LINKER:--icf=safe>)
  endif()
else()
  set(RQ_COMPILER gcc-${CMAKE_CXX_COMPILER_VERSION})
  # Its guesses are wrong for the unused alternative of an optional or a variant, and for a temporary in one arm of ?:.
  list(APPEND RQ_WARNINGS -Wno-maybe-uninitialized -Wdangling-pointer=1)
  set(RQ_COLD_OPTIONS -O1)
  include(CheckCXXCompilerFlag)
  check_cxx_compiler_flag(-munroll-only-small-loops RQ_UNROLLS_SMALL_LOOPS)
  if(RQ_UNROLLS_SMALL_LOOPS)  # -O2 sets these since GCC 13, and a precompiled header must match
    list(APPEND RQ_COLD_OPTIONS $<$<CONFIG:Release>:-munroll-only-small-loops> $<$<CONFIG:Release>:-mvzeroupper>)
  endif()
endif()
# The system's own C++ library is older than the compiler's.
add_link_options(-static-libstdc++ -static-libgcc)
# A libstdc++ that was configured for glibc before 2.30, such as conda-forge's, would wait for a steady deadline on the
# wall clock. Setting that clock back would then delay every timer, including those of Raft.
add_compile_definitions(_GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT=1)
# In KiB. The default, 128 MiB, makes GCC collect garbage often.
add_compile_options("$<$<OR:$<COMPILE_LANG_AND_ID:C,GNU>,$<COMPILE_LANG_AND_ID:CXX,GNU>>:--param=ggc-min-heapsize=524288>")

if(CMAKE_BUILD_TYPE STREQUAL Release)
  # What Debian 12's dpkg-buildflags adds for hardening=+all.
  add_compile_options(-fstack-protector-strong -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2)
  add_link_options(LINKER:-z,relro,-z,now)
  # For the size of the programs.
  add_compile_options($<$<COMPILE_LANGUAGE:CXX>:-ffunction-sections>)
  include(CheckCSourceCompiles)
  check_c_source_compiles("#include <elf.h>\nint main(void) { return DT_RELR; }" RQ_LOADS_RELR)  # glibc 2.36
  check_linker_flag(CXX LINKER:--fatal-warnings,-z,pack-relative-relocs RQ_LINKS_RELR)
  if(RQ_LOADS_RELR AND RQ_LINKS_RELR)
    add_link_options(LINKER:-z,pack-relative-relocs)
  endif()
endif()

# Optimizing a unit test takes longer than running it, except under a sanitizer.
set(RQ_TEST_OPTIONS $<$<CONFIG:Release>:-O0>)

# Replicas must compute the same bytes on every architecture and with both compilers, so all follow GCC on x86-64.
add_compile_options(-ffp-contract=off)  # a fused multiply-add rounds differently
if(NOT CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  add_compile_options(-fsigned-char -Wno-psabi)
endif()

# Only with the compilers that we test: another one's new warnings must not fail a user's build.
cmake_host_system_information(RESULT RQ_SYSTEM QUERY DISTRIB_ID DISTRIB_VERSION_ID)
set(is_known_compiler OFF)
if("${RQ_SYSTEM} ${RQ_COMPILER} ${CMAKE_SYSTEM_PROCESSOR}" MATCHES "^debian;12 (gcc-16|clang-22)\\..* x86_64$")
  set(is_known_compiler ON)
endif()
option(RQ_WERROR "warnings are errors" ${is_known_compiler})
if(RQ_WERROR)
  list(APPEND RQ_WARNINGS -Werror)
endif()
