/* SPDX-License-Identifier: Apache-2.0 */
/* The service that logs the node's events. */
#ifndef MESHNODE_DAEMON_EVENT_LOG_H
#define MESHNODE_DAEMON_EVENT_LOG_H

#include "daemon/daemon.h"

extern const struct daemon_service event_log_service;

#endif
