/* SPDX-License-Identifier: Apache-2.0 */
/* Passes the heartbeats of threads to their observer. */
#include "system/pulse.h"

#include <stddef.h>

static void (*pulse_observer)(const char *role);

void msy_pulse_observe(void (*observer)(const char *role))
{
    pulse_observer = observer;
}

bool msy_pulse_is_observed(void)
{
    return pulse_observer != NULL;
}

void msy_pulse(const char *role)
{
    if (pulse_observer != NULL) {
        pulse_observer(role);
    }
}
