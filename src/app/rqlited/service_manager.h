// Tells systemd, if it runs this process with Type=notify, that the start has succeeded (sd_notify(3)).
#pragma once

namespace rq::app {

void report_started();  // may be called twice

}  // namespace rq::app
