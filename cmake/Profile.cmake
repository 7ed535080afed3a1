# Profile-guided and link-time optimization, for `./dev package --optimized` (docs/design/building.md#packages). Both phases use
# one build directory, because a profile is stored beside its object file.
set(RQ_PROFILE "" CACHE STRING "generate: build with instrumentation; use: optimize with what that has recorded")

if(RQ_PROFILE STREQUAL generate)
  add_compile_options(-fprofile-generate)
  add_library(rq_profile_exit STATIC ${CMAKE_CURRENT_LIST_DIR}/profile_exit.c)
  link_libraries(rq_profile_exit -fprofile-generate -Wl,--wrap=_exit)
elseif(RQ_PROFILE STREQUAL use)
  # Threads race for the counters, and code that the training does not reach is still optimized for speed.
  add_compile_options(-fprofile-use -fprofile-correction -fprofile-partial-training -Wno-missing-profile -flto=auto)
  # GCC takes SQLite's trailing arrays for their declared size, and a string_view's size for npos.
  add_link_options(-flto=auto -Wno-stringop-overflow -Wno-stringop-overread)
endif()
