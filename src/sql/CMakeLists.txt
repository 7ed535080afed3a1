component(sql DEPS base command LIBS sqlite3 dep_protobuf dep_re2)
