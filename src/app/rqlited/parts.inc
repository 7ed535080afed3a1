// The parts of a server besides its core (part.h), one a line: they start in this order and stop the other way round.
// RQ_PART(hello) is what make_hello() gives.
RQ_PART(profile_files)
RQ_PART(sql_page)
RQ_PART(session)
RQ_PART(hrana)
RQ_PART(licenses)
RQ_PART(ops_pages)
RQ_PART(telemetry)
RQ_PART(console)
RQ_PART(auto_restore)
RQ_PART(auto_backup)
RQ_PART(cdc)
RQ_PART(changes)
