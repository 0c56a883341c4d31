/* SPDX-License-Identifier: Apache-2.0 */
/* Heartbeats of a node's threads, from which meshnode detects a stuck one. */
#ifndef MSY_SYSTEM_PULSE_H
#define MSY_SYSTEM_PULSE_H

#include <stdbool.h>

/* Sets the receiver of all heartbeats of this process, before a node is opened. */
void msy_pulse_observe(void (*observer)(const char *role));
bool msy_pulse_is_observed(void);
/* Reports that the calling thread begins a step in a role, which is a static string. NULL reports
 * that it waits for work, which may take forever. */
void msy_pulse(const char *role);

#endif
