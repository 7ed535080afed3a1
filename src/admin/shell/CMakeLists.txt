# libedit is the line editor (BSD; Debian builds it on libbsd, libmd and terminfo).
rq_static_library(dep_edit histedit.h libedit.a)
foreach(archive tinfo bsd md)
  find_library(RQ_${archive}_ARCHIVE lib${archive}.a REQUIRED)
  target_link_libraries(dep_edit INTERFACE ${RQ_${archive}_ARCHIVE})
endforeach()
component(shell DEPS base text config tls web sql session connect LIBS sqlite3 dep_openssl dep_edit
  SLOW Importing.AllOrNothing*)
