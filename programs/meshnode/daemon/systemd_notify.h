/* SPDX-License-Identifier: Apache-2.0 */
/* Reports this process's state to the service manager (systemd), if NOTIFY_SOCKET is set. */
#ifndef MESHNODE_DAEMON_SYSTEMD_NOTIFY_H
#define MESHNODE_DAEMON_SYSTEMD_NOTIFY_H

#include <stdbool.h>

/* Sends a state such as "READY=1". Returns true if it was sent or NOTIFY_SOCKET is not set. */
bool notify_send(const char *state);

#endif
