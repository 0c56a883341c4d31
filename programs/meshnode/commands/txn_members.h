/* SPDX-License-Identifier: Apache-2.0 */
/* Classifies the JSON members of a 'txn' line, to catch those that would be silently ignored. */
#ifndef MESHNODE_COMMANDS_TXN_MEMBERS_H
#define MESHNODE_COMMANDS_TXN_MEMBERS_H

#include <jansson.h>
#include <stdbool.h>

/* Returns true if 'txn' uses this JSON member, or if the member occurs in meshnode output that may
 * be piped to 'txn'. */
bool txn_member_is_known(const json_t *line, const char *op, const char *name);
/* Returns a suggested correction if the unknown member was probably meant to affect the write, or
 * NULL otherwise. */
const char *txn_member_remedy(const char *op, const char *name);

#endif
