/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the meshnode command that removes a dependent, and passes the result to the caller. */
#ifndef MSY_ML_DEPENDENTS_COMMAND_H
#define MSY_ML_DEPENDENTS_COMMAND_H

#include <meshsync/dependents.h>

#include "ml/common/common.h"

enum { MSY_REASON_BYTES = 320 };

struct msy_command {
    meshsync_dependents_options options;
    meshsync_error *error;
    meshsync_status status; /* The first failure to append. */
    char *text;             /* The caller frees it. */
    size_t len, capacity;
};

meshsync_status msy_command_init(struct msy_command *command,
                                 const meshsync_dependents_options *options, meshsync_error *error);
/* Gets the current columns of a collection. Close *table afterwards, also after a failure. */
meshsync_status msy_dependents_columns(meshsync_space *space, const char *name,
                                       meshsync_table **table, meshsync_table_info *info,
                                       meshsync_error *error);
/* Appends shell syntax as it is. */
void msy_command_raw(struct msy_command *command, const char *text);
/* Appends "meshnode", the folder and the verb. */
void msy_command_verb(struct msy_command *command, const char *verb);
/* Appends a space, the flag, which ends in '=', and the quoted value. */
void msy_command_option(struct msy_command *command, const char *flag, const char *value);
/* Appends the positional arguments, of which the last ones may be NULL. */
void msy_command_arguments(struct msy_command *command, const char *space, const char *collection,
                           const char *last);
/* Appends the whole command that erases a copy in `space`, of which it may have no trace. */
void msy_command_erase(struct msy_command *command, meshsync_space *space,
                       const meshsync_dependent *copy, bool is_unseen);
/* Reports a dependent with the text so far, and empties the text. */
meshsync_status msy_command_report(struct msy_command *command, meshsync_dependent dependent);

#endif
