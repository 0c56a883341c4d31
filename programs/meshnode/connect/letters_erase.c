/* SPDX-License-Identifier: Apache-2.0 */
/* Compares dead letters with the histories of their keys, whenever a space's last erasure or the
 * list of spaces has changed. */
#include "connect/letters_erase.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "connect/service.h"
#include "connect/state.h"
#include "daemon/daemon.h"
#include "doctor/findings.h"
#include "table/erased_letter.h"
#include "values/values.h"

#define ERASING_MARK_KEY "erasures"
enum { ERASING_MARK_BYTES = 16, ERASING_SPACE_CHARS = 2 * MESHSYNC_SPACE_ID_BYTES + 1 };

struct erasing {
    meshsync_node *node;
    json_t *names; /* Of the spaces, by id. */
    json_t *found; /* A set of stored keys. */
    meshsync_error *error;
};

static meshsync_status erasing_add_space(struct erasing *at, meshsync_space *space,
                                         char id[ERASING_SPACE_CHARS])
{
    meshsync_space_info info = {.size = sizeof info};
    const meshsync_status status = meshsync_space_get_info(space, &info, at->error);
    meshsync_hex_format(info.id, sizeof info.id, id);
    return status != MESHSYNC_OK || json_put(at->names, id, json_string(info.name))
               ? status
               : daemon_fail(at->error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

/* Lists the spaces, and hashes their ids and last erasures. */
static meshsync_status erasing_mark(struct erasing *at, char mark[2 * ERASING_MARK_BYTES + 1])
{
    uint8_t hash[ERASING_MARK_BYTES];
    crypto_generichash_state state;
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_OK;
    (void)crypto_generichash_init(&state, NULL, 0, sizeof hash);
    for (uint32_t i = 0;
         status == MESHSYNC_OK && (status = meshsync_space_at(at->node, i, &space)) == MESHSYNC_OK;
         i++) {
        char id[ERASING_SPACE_CHARS];
        meshsync_snapshot *snapshot = NULL;
        meshsync_token last = {.len = 0};
        status = erasing_add_space(at, space, id);
        status =
            status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, at->error) : status;
        status =
            status == MESHSYNC_OK ? meshsync_snapshot_erased(snapshot, &last, at->error) : status;
        meshsync_snapshot_close(snapshot);
        (void)crypto_generichash_update(&state, (const uint8_t *)id, sizeof id);
        (void)crypto_generichash_update(&state, last.bytes, last.len);
    }
    (void)crypto_generichash_final(&state, hash, sizeof hash);
    meshsync_hex_format(hash, sizeof hash, mark);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status erasing_visit(void *user, const char *stored, meshsync_bytes value)
{
    struct erasing *at = user;
    struct msy_letter letter;
    meshsync_space *space = NULL;
    bool erased = false;
    if (!msy_letter_decode(value, &letter)) {
        return daemon_fail(at->error, MESHSYNC_E_INVALID,
                           "'%s' is damaged; remove it with 'meshnode connector discard'", stored);
    }
    const char *name = json_string_value(json_object_get(at->names, letter.space_id));
    meshsync_status status =
        name != NULL ? meshsync_space_find(at->node, name, &space, at->error) : MESHSYNC_OK;
    if (status == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK; /* The list of spaces has changed, which causes another search. */
    }
    status =
        status == MESHSYNC_OK ? msy_letter_is_erased(space, &letter, &erased, at->error) : status;
    return erased && !json_put(at->found, stored, json_true()) ? MESHSYNC_E_NO_MEMORY : status;
}

static meshsync_status erasing_keeps(void *found, const char *stored, meshsync_bytes value)
{
    (void)value;
    return json_object_get(found, stored) != NULL ? MESHSYNC_E_NOT_FOUND : MESHSYNC_OK;
}

static meshsync_status erasing_notice(void *any, const char *stored, meshsync_bytes value)
{
    (void)stored;
    (void)value;
    *(bool *)any = true;
    return MESHSYNC_E_END;
}

static meshsync_status erasing_purge(struct erasing *at, const char *mark)
{
    meshsync_status status = state_scan(at->node, MSY_SOURCE_LETTERS, erasing_visit, at, at->error);
    /* This also destroys the history, which still has the letters that were retried. */
    if (status == MESHSYNC_OK) {
        status = state_purge(at->node, erasing_keeps, at->found, at->error);
    }
    for (struct connector_status one = {.pid = 0};
         status == MESHSYNC_OK && connectors_next(&one);) {
        meshsync_error gone;
        (void)connectors_act(one.label, CONNECTOR_DO_RECOUNT, &gone);
    }
    return status == MESHSYNC_OK ? state_put(at->node, ERASING_MARK_KEY, mark, at->error) : status;
}

meshsync_status letters_follow_erasures(meshsync_node *node, meshsync_error *error)
{
    char mark[2 * ERASING_MARK_BYTES + 1];
    char *handled = NULL;
    /* The mark exists once the node has had a letter of a source. */
    meshsync_status status = state_get(node, ERASING_MARK_KEY, &handled, error);
    bool any = handled != NULL;
    if (status == MESHSYNC_OK && !any) {
        status = state_scan(node, MSY_SOURCE_LETTERS, erasing_notice, &any, error);
    }
    if (status == MESHSYNC_OK && any) {
        struct erasing at = {node, json_object(), json_object(), error};
        status = erasing_mark(&at, mark);
        if (status == MESHSYNC_OK && (handled == NULL || strcmp(handled, mark) != 0)) {
            status = erasing_purge(&at, mark);
        }
        json_decref(at.names);
        json_decref(at.found);
    }
    free(handled);
    return status;
}

int letters_erase(struct cli_context *ctx)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = letters_follow_erasures(ctx->node, &error);
    return status == MESHSYNC_OK
               ? CLI_EXIT_DONE
               : cli_fail(ctx, status, "dead letters may still hold erased values: %s",
                          error.message);
}
