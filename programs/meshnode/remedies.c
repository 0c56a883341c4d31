/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the table in lib/tables/reader/remedies.c to errors, and adds advice on a damaged
 * node. */
#include "remedies.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "reader/remedies.h"

static const char *remedy_for_damage(const meshsync_error *error)
{
    switch (meshsync_error_reason(error)) {
    case MESHSYNC_REASON_KEY_FILE_DAMAGED:
        return "; 'meshnode repair' cannot replace the key: without a copy of that file, run "
               "'meshnode restore' or 'meshnode space join' in a new directory";
    case MESHSYNC_REASON_JOURNAL_NEWER:
        return "; if you have put back an older data.mdb, move the journal away; otherwise run "
               "'meshnode repair' to rebuild the store from peers";
    case MESHSYNC_REASON_JOURNAL_DAMAGED:
        return "; run 'meshnode repair' to salvage the commits before the damage";
    case MESHSYNC_REASON_STORE_DAMAGED:
        return "; run 'meshnode repair' to rebuild the store from peers, or 'meshnode restore' a "
               "backup into a new directory";
    default: return NULL;
    }
}

char *message_with_remedy(const struct cli_context *ctx, const meshsync_error *error)
{
    const char *message = error->message;
    const char *command = ctx->command != NULL ? ctx->command->name : "";
    const char *advice = remedy_for_damage(error);
    char *text = NULL;
    if (advice != NULL) {
        return asprintf(&text, "%s%s", message, advice) >= 0 ? text : NULL;
    }
    char spelled[sizeof error->message + REMEDY_GROWTH_BYTES];
    return strdup(spell_remedies(message, SPELLING_FLAGS, command, spelled, sizeof spelled));
}

char *remedies_restate(char *text)
{
    const size_t size = text != NULL ? 2 * strlen(text) + REMEDY_GROWTH_BYTES : 0;
    char *out = size > 0 ? malloc(size) : NULL;
    if (out == NULL) {
        return text;
    }
    (void)spell_remedies(text, SPELLING_FLAGS, REMEDY_ANYWHERE, out, size);
    free(text);
    return out;
}

const char *remedies_restate_into(const char *text, char out[REMEDIES_TEXT_BYTES])
{
    return spell_remedies(text, SPELLING_FLAGS, REMEDY_ANYWHERE, out, REMEDIES_TEXT_BYTES);
}
