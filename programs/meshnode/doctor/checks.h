/* SPDX-License-Identifier: Apache-2.0 */
/* The checks, which turn a probe's observations into findings in its report. */
#ifndef MESHNODE_DOCTOR_CHECKS_H
#define MESHNODE_DOCTOR_CHECKS_H

#include "doctor/probe.h"

/* Runs all checks of a space. The findings name no other space and none of its devices. */
void check_space(struct probe *probe);

/* Checks the connectors of origin.space, or all if it is NULL. Without a `reader`, the report will
 * be replicated, and omits their errors, which may describe systems that the other members must not
 * know. */
void check_connectors(struct report *report, meshsync_node *node, struct finding_origin origin,
                      const struct cli_context *reader);

/* Returns false if the node hosts no mailboxes. */
bool check_mailboxes(struct report *report, meshsync_node *node, struct finding_origin origin);

/* Checks what the cold tier has of spaces that the node no longer has. */
void check_erased_spaces(struct report *report, meshsync_node *node, struct finding_origin origin);

/* Checks that Git neither tracks the node's key nor is about to. */
void check_git(struct report *report, struct finding_origin origin);

/* Checks that a data set would outlast this machine. No other node may see the findings. */
void check_recovery(struct probe *probe);

/* Parts of check_space(). */
void check_connections(struct probe *probe);
void check_storage(struct probe *probe);
void check_members(struct probe *probe);
void check_conflicts(struct probe *probe);
void check_cold_tier(struct probe *probe);

#endif
