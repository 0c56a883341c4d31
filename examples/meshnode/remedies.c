/* SPDX-License-Identifier: Apache-2.0 */
/* Adds advice on meshnode's commands and flags to library error messages. The library cannot name
 * them itself, because other interfaces use the same messages. */
#include "remedies.h"

#include <stdio.h>
#include <string.h>

/* Number of leading bytes of a long path that are sure to fit in a library message. */
enum { REMEDY_PATH_BYTES = 150 };

/* Errors are recognized by their text, and the first matching row applies.
 * tests/e2e/test_remedies.py checks that each fragment still occurs in the library. */
static const struct {
    const char *command;     /* The only command to which the row applies, or NULL for all. */
    const char *fragment;    /* Text that identifies the library's message. */
    const char *replacement; /* Text that replaces the fragment, or NULL to keep it. */
    const char *advice;      /* Text that is appended to the message. */
} remedies[] = {
    {NULL, "commit with the option mass", "pass --mass", ""},
    {NULL, "grant the label too", "pass --label with that label", ""},
    {NULL, "proceed anyway", "pass --anyway", ""},
    {NULL, "discard the old keys", "run 'meshnode key discard'", ""},
    {NULL, "create it as plaintext", "create it with --plaintext", ""},
    {"bundle create", "use a node that is open for writing", "pass --encrypt, or run the node", ""},
    {"rules", "set force", "pass --force", ""},
    {"space upgrade", "upgrade anyway", "pass --anyway", ""},
    {"sync", "use wait to", "use 'meshnode wait SPACE --peers N' to", ""},
    {"sync", "no peer to sync with", NULL, " (--peer HOST:PORT, or 'meshnode peer add')"},
    {"restore", "is not empty", NULL, "; select the folder with -d DIR"},
    {NULL, "upgrade it to version 3", "run 'meshnode space upgrade SPACE --version 3'", ""},
    {NULL, "do a space upgrade", "run 'meshnode space upgrade'", ""},
    {NULL, "verify the space to find out", "run 'meshnode verify' to find out", ""},
    {NULL, "with the compactable option",
     "with 'meshnode space create' (if you pass --version 2, add --compactable)", ""},
    {NULL, "set it aside and join again", "run 'meshnode repair' and join again", ""},
    {NULL, "move the store aside and join again", "run 'meshnode repair' and join again", ""},
    {NULL, "join without a name, or erase the local copy first",
     "omit --as, or first run 'meshnode space leave --erase'", ""},
    {"folder sync", "too few connected peers have the files", NULL,
     "; this covers all files of the space, and 'meshnode peers' shows what each peer wants"},
    {NULL, "raise content_bytes_max", "raise 'meshnode run --content-bytes-max'", ""},
    {NULL, "raise the option content_bytes_max", "raise 'meshnode run --content-bytes-max'", ""},
    {NULL, "open a new one, or raise snapshot_ms_max", "run the command again", ""},
    {NULL, "reopen it with a larger store_bytes_max", "free space with 'meshnode space compact'",
     ""},
};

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
    for (size_t i = 0; i < sizeof remedies / sizeof remedies[0]; i++) {
        const char *at = strstr(message, remedies[i].fragment);
        if (at == NULL ||
            (remedies[i].command != NULL && strcmp(remedies[i].command, command) != 0)) {
            continue;
        }
        const char *words =
            remedies[i].replacement != NULL ? remedies[i].replacement : remedies[i].fragment;
        const int len = asprintf(&text, "%.*s%s%s%s", (int)(at - message), message, words,
                                 at + strlen(remedies[i].fragment), remedies[i].advice);
        return len >= 0 ? text : NULL;
    }
    return NULL;
}
