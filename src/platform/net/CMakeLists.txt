# asio_impl.cc: the one unit that compiles Asio and Beast (separate compilation); every other unit only includes
# declarations.
component(net DEPS base LIBS dep_boost dep_cares
  SLOW Names.TakesWhatALate* Names.EndsWhenTheTime*)
