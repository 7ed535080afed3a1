# What `cmake --install` puts where, and the packages of `./dev package`. No file has its mode from the checkout.
include(GNUInstallDirs)
set(doc_dir ${CMAKE_INSTALL_DATADIR}/doc/rqlite)

# The file of the server's symbols is named after the build ID, which not every compiler adds by default.
target_link_options(rqlited PRIVATE LINKER:--build-id=sha1)

install(TARGETS rqlited rqlite rqbench RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
# rqlite-pg-import is a Python zip application: one file that runs wherever it is copied.
set(pg_import_dir ${CMAKE_CURRENT_BINARY_DIR}/pg_import)
set(pg_import_source ${CMAKE_SOURCE_DIR}/clients/pgimport)
file(GLOB_RECURSE modules CONFIGURE_DEPENDS RELATIVE ${pg_import_source} ${pg_import_source}/*.py)
file(REMOVE_RECURSE ${pg_import_dir})
foreach(module ${modules})
  configure_file(${pg_import_source}/${module} ${pg_import_dir}/${module} COPYONLY)
endforeach()
file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
execute_process(COMMAND python3 -m zipapp ${pg_import_dir} -p "/usr/bin/env python3"
  -o ${CMAKE_BINARY_DIR}/bin/rqlite-pg-import COMMAND_ERROR_IS_FATAL ANY)
execute_process(COMMAND chmod 755 ${CMAKE_BINARY_DIR}/bin/rqlite-pg-import COMMAND_ERROR_IS_FATAL ANY)
install(PROGRAMS ${CMAKE_BINARY_DIR}/bin/rqlite-pg-import DESTINATION ${CMAKE_INSTALL_BINDIR})
install(PROGRAMS rqlite-install DESTINATION ${CMAKE_INSTALL_BINDIR})
install(FILES ${CMAKE_SOURCE_DIR}/README.md ${CMAKE_SOURCE_DIR}/CHANGELOG.md DESTINATION ${doc_dir})
install(DIRECTORY ${CMAKE_SOURCE_DIR}/docs DESTINATION ${doc_dir})
# Ours, and of all that is linked in.
install(FILES ${CMAKE_BINARY_DIR}/generated/licenses.txt DESTINATION ${doc_dir} RENAME copyright)
install(FILES ${CMAKE_BINARY_DIR}/generated/sbom.cdx.json DESTINATION ${doc_dir})
foreach(example compose nginx proxies three-nodes kubernetes monitoring clients retry postgresql)
  file(GLOB files CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/examples/${example}/*)
  set(scripts ${files})
  list(FILTER scripts INCLUDE REGEX "\\.sh$")
  list(FILTER files EXCLUDE REGEX "\\.sh$")
  install(FILES ${files} DESTINATION ${doc_dir}/examples/${example})
  install(PROGRAMS ${scripts} DESTINATION ${doc_dir}/examples/${example})
endforeach()
# Only `./dev package` builds them, so that the server needs no toolchain of another language.
install(DIRECTORY ${CMAKE_BINARY_DIR}/drivers DESTINATION ${CMAKE_INSTALL_DATADIR}/rqlite OPTIONAL)
install(FILES rqlited.service DESTINATION lib/systemd/system)      # its programs are those under /usr/bin
install(FILES rqlited.service DESTINATION ${doc_dir}/packaging)    # the manual links to it
foreach(program rqlited rqlite rqbench)            # bash and fish look for a file of the command's name
  install(FILES completions/rqlite.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions
    RENAME ${program})
  install(FILES completions/rqlite.fish DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d
    RENAME ${program}.fish)
endforeach()
install(FILES completions/_rqlite DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/vendor-completions)

# The tarball has the same files, but its binaries are linked statically, from the same objects.
string(TOLOWER rqlite-${RQ_PACKAGE_VERSION}-${CMAKE_SYSTEM_NAME}-${CMAKE_SYSTEM_PROCESSOR} tarball)
foreach(program rqlited rqlite rqbench)
  add_executable(${program}_static EXCLUDE_FROM_ALL $<TARGET_OBJECTS:${program}>)
  get_target_property(libraries ${program} LINK_LIBRARIES)
  target_link_libraries(${program}_static PRIVATE ${libraries})
  get_target_property(options ${program} LINK_OPTIONS)
  list(REMOVE_ITEM options -static-libstdc++)  # after it, clang would look for a shared libc
  set_property(TARGET ${program}_static PROPERTY LINK_OPTIONS -static-pie ${options})
  set_target_properties(${program}_static PROPERTIES OUTPUT_NAME ${program} LINKER_LANGUAGE CXX
    RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/static)
  # So that each program has the versions that its SBOM names.
  set_property(TARGET ${program} APPEND PROPERTY LINK_DEPENDS ${CMAKE_BINARY_DIR}/generated/sbom.cdx.json)
  set_property(TARGET ${program}_static APPEND PROPERTY LINK_DEPENDS ${CMAKE_CURRENT_BINARY_DIR}/static/sbom.cdx.json)
endforeach()
rq_write_licenses(third_party_static ${CMAKE_CURRENT_BINARY_DIR}/static libc.a)
file(GENERATE OUTPUT tarball.sh CONTENT "rm -rf ${tarball}
'${CMAKE_COMMAND}' --install .. --prefix ${tarball} > /dev/null
cp static/rqlited static/rqlite static/rqbench ${tarball}/${CMAKE_INSTALL_BINDIR}
'${CMAKE_CURRENT_SOURCE_DIR}/split_symbols.sh' '${CMAKE_OBJCOPY}' ${tarball}
cp static/licenses.txt ${tarball}/${doc_dir}/copyright
cp static/sbom.cdx.json ${tarball}/${doc_dir}
mkdir -p ../package
rm -f ../package/rqlite-*-${CMAKE_SYSTEM_PROCESSOR}.tar.gz
tar --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX --sort=name -czf ../package/${tarball}.tar.gz ${tarball}
rm -rf ${tarball}
")
add_custom_target(tarball COMMAND sh -e tarball.sh COMMENT "Packing ${tarball}.tar.gz" VERBATIM)
add_dependencies(tarball rqlited rqlite rqbench rqlited_static rqlite_static rqbench_static)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME rqlite)
set(CPACK_PACKAGE_VERSION ${RQ_PACKAGE_VERSION})
set(CPACK_PACKAGE_CONTACT "rqlite++ maintainers <maintainers@rqlite.invalid>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "SQLite as a distributed database")
set(CPACK_PACKAGE_DESCRIPTION
"Every node holds the whole database, Raft keeps the nodes identical, an HTTP API with
JSON and a shell serve people and programs. Takes the place of rqlite v10 without a
change to its clients.")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_PACKAGE_DIRECTORY ${CMAKE_BINARY_DIR}/package)
set(CPACK_STRIP_FILES OFF)                       # symbols.cmake does it, and keeps the symbols
set(CPACK_RQ_OBJCOPY ${CMAKE_OBJCOPY})
set(CPACK_PRE_BUILD_SCRIPTS ${CMAKE_CURRENT_SOURCE_DIR}/debian/symbols.cmake
                            ${CMAKE_CURRENT_SOURCE_DIR}/debian/stage.cmake)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PACKAGE_DEPENDS adduser)
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS ca-certificates)      # for backups to object stores
set(CPACK_DEBIAN_PACKAGE_SUGGESTS python3)                # for rqlite-pg-import
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
if(CMAKE_SYSTEM_PROCESSOR STREQUAL aarch64)
  set(CPACK_DEBIAN_PACKAGE_ARCHITECTURE arm64)
endif()
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(debian ${CMAKE_CURRENT_SOURCE_DIR}/debian)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${debian}/postinst ${debian}/prerm ${debian}/postrm)
include(CPack)
