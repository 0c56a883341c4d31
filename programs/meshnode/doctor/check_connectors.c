/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the connectors of a running node. */
#include <inttypes.h>

#include "connect/service.h"
#include "connect/warnings.h"
#include "doctor/checks.h"
#include "http/server.h"

enum { CHECK_LAG_MS_MAX = 5 * 60 * 1000 }; /* As in the alert ConnectorStalled. */

static void check_connector_warnings(struct report *report, meshsync_node *node,
                                     const struct finding_origin *origin, const char *label,
                                     bool replicated)
{
    json_t *list = warnings_list(node, label);
    if (list == NULL || json_array_size(list) > 0) {
        report_add(report, origin, FINDING_CONNECTOR_WARNING, NULL, "%s needs attention", label);
        report_evidence(report, "warnings: %zu", json_array_size(list));
    }
    for (size_t i = 0; !replicated && i < json_array_size(list); i++) {
        const char *remedy = json_text_at(json_array_get(list, i), "remedy");
        report_evidence(report, "%s%s%s", json_text_at(json_array_get(list, i), "text"),
                        remedy[0] != '\0' ? "; " : "", remedy);
    }
    json_decref(list);
}

void check_connectors(struct report *report, meshsync_node *node, struct finding_origin origin,
                      const struct cli_context *reader)
{
    const bool replicated = reader == NULL;
    const bool sees_all = !replicated && http_may_use_all_spaces(reader);
    const char *only = origin.space;
    for (struct connector_status at = {.pid = 0}; connectors_next(&at);) {
        const bool failed = at.state == CONNECTOR_FAILED || at.state == CONNECTOR_REJECTING;
        if (only != NULL && !connector_belongs_to(&at, only, sees_all)) {
            continue;
        }
        origin.space = only != NULL ? only : at.space;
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
        if (at.many_spaces && !connector_pattern_matches(node, at.space)) {
            report_note(report, "%s: no space matches '%s' yet", at.label, at.space);
        }
        check_connector_warnings(report, node, &origin, at.label, replicated);
        if (at.dead_letters > 0) {
            report_add(report, &origin, FINDING_DEAD_LETTERS, NULL, "%s has rejected messages",
                       at.label);
            report_evidence(report, "dead letters: %" PRIu64, at.dead_letters);
        }
    }
}
