/* SPDX-License-Identifier: Apache-2.0 */
/* Gives the device the name from 'run --name' in each of its spaces. */
#ifndef MESHNODE_DAEMON_DEVICE_NAME_H
#define MESHNODE_DAEMON_DEVICE_NAME_H

#include "daemon/daemon.h"

extern const struct daemon_service device_name_service;

#endif
