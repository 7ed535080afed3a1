# Before the package is packed: moves the server's symbols to a file of their own.
execute_process(COMMAND ${CMAKE_CURRENT_LIST_DIR}/../split_symbols.sh ${CPACK_RQ_OBJCOPY}
                ${CPACK_TEMPORARY_INSTALL_DIRECTORY}/usr COMMAND_ERROR_IS_FATAL ANY)
