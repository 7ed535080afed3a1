# Before the package is packed: the template of /etc/default/rqlited, which the tarball lacks, and modes of folders
# whatever the builder's umask is.
set(staged ${CPACK_TEMPORARY_INSTALL_DIRECTORY}/usr/share/rqlite)
file(MAKE_DIRECTORY ${staged})
file(COPY_FILE ${CMAKE_CURRENT_LIST_DIR}/rqlited.default ${staged}/rqlited.default)
file(CHMOD ${staged}/rqlited.default PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
file(CHMOD_RECURSE ${CPACK_TEMPORARY_INSTALL_DIRECTORY} DIRECTORY_PERMISSIONS
     OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
