/* Writeback of a file ahead of its sync. */

int rq_start_writeback(sqlite3_file* file, sqlite3_int64 bytes, int waits) {
  if (file->pMethods->xWrite != unixWrite) return SQLITE_OK;
  const unsigned flags = SYNC_FILE_RANGE_WRITE | (waits ? SYNC_FILE_RANGE_WAIT_BEFORE : 0);
  if (sync_file_range(((unixFile*)file)->h, 0, bytes, flags) == 0 || !waits) return SQLITE_OK;
  const int is_unavailable = errno == ENOSYS || errno == EPERM || errno == EINVAL || errno == EOPNOTSUPP;
  return is_unavailable ? SQLITE_OK : SQLITE_IOERR_FSYNC;
}
