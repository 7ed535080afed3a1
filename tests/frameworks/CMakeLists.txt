# The drivers' adapters with real frameworks. Each NAME_test.py is the test frameworks_NAME, and runs in the virtual
# environment of install.py. Only the installation has a network.
set(installed ${CMAKE_SOURCE_DIR}/build/frameworks)
foreach(language python node go java)
  add_test(NAME frameworks_install_${language}
           COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/install.py ${language})
  set_tests_properties(frameworks_install_${language} PROPERTIES LABELS driver TIMEOUT 900 COST 900
                       FIXTURES_SETUP frameworks_${language})
endforeach()

function(framework_test name script)  # further arguments are variables for its environment
  rq_test(NAME frameworks_${name} COMMAND ${isolated} ${installed}/python/bin/python ${CMAKE_CURRENT_SOURCE_DIR}/${script})
  set_tests_properties(frameworks_${name} PROPERTIES LABELS driver TIMEOUT 900 FIXTURES_REQUIRED frameworks_python
                       ENVIRONMENT "RQLITED=$<TARGET_FILE:rqlited>;PYTHONDONTWRITEBYTECODE=1")
  set_property(TEST frameworks_${name} APPEND PROPERTY ENVIRONMENT ${ARGN})
endfunction()

file(GLOB scripts CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *_test.py)
foreach(script ${scripts})
  string(REGEX REPLACE "_test\\.py$" "" name ${script})
  framework_test(${name} ${script})
endforeach()
framework_test(django_edition_1 django_test.py RQ_EDITION=1)
framework_test(sqlalchemy_edition_1 sqlalchemy_test.py RQ_EDITION=1)
set_property(TEST frameworks_node APPEND PROPERTY FIXTURES_REQUIRED frameworks_node)
set_property(TEST frameworks_gorm APPEND PROPERTY FIXTURES_REQUIRED frameworks_go)
set_property(TEST frameworks_hibernate APPEND PROPERTY FIXTURES_REQUIRED frameworks_java)
