/* SPDX-License-Identifier: Apache-2.0 */
/* Classifies the members of a txn line that no op reads. */
#ifndef MESHNODE_COMMANDS_TXN_MEMBERS_H
#define MESHNODE_COMMANDS_TXN_MEMBERS_H

#include <jansson.h>
#include <stdbool.h>

/* Whether txn reads the member, or meshnode itself prints it on lines such as this one. */
bool txn_member_is_known(const json_t *line, const char *op, const char *name);
/* If any other member looks like an instruction to op, what to write instead. Otherwise NULL. */
const char *txn_member_remedy(const char *op, const char *name);

#endif
