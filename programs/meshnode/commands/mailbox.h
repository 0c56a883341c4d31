/* SPDX-License-Identifier: Apache-2.0 */
/* The mailboxes that this node hosts, for the status and the configuration. */
#ifndef MESHNODE_COMMANDS_MAILBOX_H
#define MESHNODE_COMMANDS_MAILBOX_H

#include "daemon/daemon.h"
#include "values/values.h"

#define MAILBOX_DEFAULT_QUOTA_BYTES (UINT64_C(10) << 30)
#define MAILBOX_QUOTA_HINT "a size of at least 64KiB, such as 50GiB"

bool mailbox_parse_quota(const char *text, uint64_t *bytes);
/* Prints the mailboxes, or adds them to `status`. Returns false if out of memory. */
bool mailboxes_report(struct cli_context *ctx, json_t *status);

#endif
