component(setup COLD DEPS base text io tls config auth LIBS dep_crypt)

set(alerts ${CMAKE_SOURCE_DIR}/examples/monitoring/alerts.yml)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${alerts})
file(READ ${alerts} alert_rules)
file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/generated/alert_rules.inc CONTENT "R\"yaml(@alert_rules@)yaml\"\n" @ONLY)
