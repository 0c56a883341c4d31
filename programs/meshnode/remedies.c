/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the table in lib/tables/reader/remedies.c to errors, and adds advice on a damaged
 * node. */
#include "remedies.h"

#include <stdio.h>
#include <string.h>

#include "reader/remedies.h"

/* Number of leading bytes of a long path that are sure to fit in a library message. */
enum { REMEDY_PATH_BYTES = 150 };

bool is_key_file_error(const struct cli_context *ctx, const meshsync_error *error)
{
    /* Messages about the key file start with its path. If the directory name is long, the rest of
     * the message is truncated. */
    const bool cut_off = ctx->dir != NULL && strlen(ctx->dir) >= REMEDY_PATH_BYTES &&
                         strncmp(error->message, ctx->dir, REMEDY_PATH_BYTES) == 0;
    return error->status == MESHSYNC_E_STORE_CORRUPT &&
           (cut_off || strstr(error->message, "identity.key") != NULL);
}

static const char *remedy_for_damage(const struct cli_context *ctx, const meshsync_error *error)
{
    if (is_key_file_error(ctx, error)) {
        return "; 'meshnode repair' cannot replace the key: without a copy of that file, run "
               "'meshnode restore' or 'meshnode space join' in a new directory";
    }
    if (error->status == MESHSYNC_E_STORE_CORRUPT &&
        strstr(error->message, "the journal is newer") != NULL) {
        return "; if you have put back an older data.mdb, move the journal away; otherwise run "
               "'meshnode repair' to rebuild the store from peers";
    }
    if (error->status == MESHSYNC_E_STORE_CORRUPT &&
        strstr(error->message, "the journal ") != NULL) {
        return "; run 'meshnode repair' to salvage the commits before the damage";
    }
    /* Check that the message is about the store, because 'restore' and 'bundle apply' use the same
     * status for a damaged input file. */
    return error->status == MESHSYNC_E_STORE_CORRUPT && strncmp(error->message, "store ", 6) == 0
               ? "; run 'meshnode repair' to rebuild the store from peers, or 'meshnode restore' a "
                 "backup into a new directory"
               : NULL;
}

char *message_with_remedy(const struct cli_context *ctx, const meshsync_error *error)
{
    const char *message = error->message;
    const char *command = ctx->command != NULL ? ctx->command->name : "";
    const char *advice = remedy_for_damage(ctx, error);
    char *text = NULL;
    if (advice != NULL) {
        return asprintf(&text, "%s%s", message, advice) >= 0 ? text : NULL;
    }
    char spelled[sizeof error->message + REMEDY_GROWTH_BYTES];
    return strdup(spell_remedies(message, SPELLING_FLAGS, command, spelled, sizeof spelled));
}
