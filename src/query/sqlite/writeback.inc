/* Writeback of a file ahead of its sync. */

int rq_descriptor(sqlite3_file* file) { return file->pMethods->xWrite == unixWrite ? ((unixFile*)file)->h : -1; }
