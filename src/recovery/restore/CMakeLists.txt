component(restore COLD THREAD_SAFETY DEPS base io text command config ledger replica executor store archive history
  http cluster auth backup database catalog health session sql LIBS dep_re2)
