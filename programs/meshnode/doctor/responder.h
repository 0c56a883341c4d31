/* SPDX-License-Identifier: Apache-2.0 */
/* The service of 'meshnode run' that answers surveys. */
#ifndef MESHNODE_DOCTOR_RESPONDER_H
#define MESHNODE_DOCTOR_RESPONDER_H

#include "daemon/daemon.h"

extern const struct daemon_service survey_service;

#endif
