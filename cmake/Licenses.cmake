# rq_write_licenses(TARGET DIRECTORY [ARCHIVE...]): makes licenses.txt, licenses.cc and sbom.cdx.json in DIRECTORY. They
# list all third-party code of our programs (tools/third_party.py), and these further archives of the compiler.
# It finds the libraries by their cache variables, whose names must end in _ARCHIVE.
function(rq_write_licenses target directory)
  get_cmake_property(variables CACHE_VARIABLES)
  list(FILTER variables INCLUDE REGEX "^(dep|RQ)_.*_ARCHIVE$")
  set(files ${abseil_archives})
  foreach(variable ${variables})
    list(APPEND files ${${variable}})
  endforeach()
  foreach(header boost/version.hpp rapidjson/rapidjson.h toml++/toml.h)
    unset(file)
    find_file(file ${header} REQUIRED NO_CACHE)
    list(APPEND files ${file})
  endforeach()
  foreach(archive libstdc++.a libgcc.a ${ARGN})
    execute_process(COMMAND ${RQ_GCC} -print-file-name=${archive} OUTPUT_VARIABLE file
                    OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
    list(APPEND files ${file})
  endforeach()
  # The files of an upgraded package can be older than our last build.
  file(GLOB installed /var/lib/dpkg/status)
  file(MAKE_DIRECTORY ${directory})
  add_custom_command(OUTPUT ${directory}/licenses.cc ${directory}/licenses.txt ${directory}/sbom.cdx.json
    COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tools/third_party.py --version=${RQ_PACKAGE_VERSION}
            --gcc-version=${RQ_GCC_VERSION}
            --rust-target=${RQ_RUST_TARGET} --crates=${RQ_CRATES} --sqlite=${sqlite_dir} --output=${directory} ${files}
    # After the crates, because cargo runs one command at a time.
    DEPENDS ${CMAKE_SOURCE_DIR}/tools/third_party.py ${CMAKE_SOURCE_DIR}/LICENSE ${RQ_RUST_ARCHIVE} ${installed}
            ${CMAKE_SOURCE_DIR}/src/admin/console/web/vendor/LICENSES.txt
    COMMENT "Listing the third-party code" VERBATIM)
  add_custom_target(${target} DEPENDS ${directory}/sbom.cdx.json)
endfunction()
