/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the connectors of a running node. */
#include <inttypes.h>
#include <string.h>

#include "connect/service.h"
#include "doctor/checks.h"

enum { CHECK_LAG_MS_MAX = 5 * 60 * 1000 }; /* As in the alert ConnectorStalled. */

void check_connectors(struct report *report, struct finding_origin origin, bool replicated)
{
    const char *only = origin.space;
    for (struct connector_status at = {.pid = 0}; connectors_next(&at);) {
        const bool failed = at.state == CONNECTOR_FAILED || at.state == CONNECTOR_REJECTING;
        if (only != NULL && strcmp(only, at.space) != 0) {
            continue;
        }
        origin.space = at.space;
        if (at.error[0] != '\0' || at.lag_ms > CHECK_LAG_MS_MAX) {
            report_add(report, &origin,
                       failed ? FINDING_CONNECTOR_FAILED : FINDING_CONNECTOR_STALLED, NULL, "%s %s",
                       at.label,
                       at.state == CONNECTOR_FAILED ? "has failed, and waits for a restart"
                       : failed                     ? "rejects every message"
                       : at.error[0] != '\0'        ? "cannot make progress"
                                                    : "is behind");
            if (at.error[0] != '\0' && !replicated) {
                report_evidence(report, "%s", at.error);
            }
            report_evidence(report, "state: %s; lag: %" PRIu64 " s; failed attempts: %" PRIu64,
                            connector_state_name(at.state), at.lag_ms / 1000,
                            at.restarts + (at.state == CONNECTOR_FAILED));
        }
        if (at.dead_letters > 0) {
            report_add(report, &origin, FINDING_DEAD_LETTERS, NULL, "%s has rejected messages",
                       at.label);
            report_evidence(report, "dead letters: %" PRIu64, at.dead_letters);
        }
    }
}
