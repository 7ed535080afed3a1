component(sql DEPS base command LIBS sqlite3 dep_protobuf dep_re2 dep_openssl
  SLOW AlterColumn.Random*)
