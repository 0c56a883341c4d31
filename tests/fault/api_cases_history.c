/* SPDX-License-Identifier: Apache-2.0 */
/* Cases for api_fixture.h that cover history, policies, TTLs, diffs, tags, undo and compaction. */
#include "fault/api_fixture.h"

#include <stdio.h>

#include <meshsync/basis.h>
#include <meshsync/cache.h>

static meshsync_status history_of_space(struct api_world *world, const char *version)
{
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_version_position at = {.size = sizeof at};
    meshsync_status status =
        meshsync_history_open(world->spaces[0], NULL, NULL, &history, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_history_next(history, &change, &world->error);
    }
    meshsync_history_close(history);
    history = NULL;
    status = status == MESHSYNC_OK
                 ? meshsync_history_open_kept(world->spaces[0], &history, &world->error)
                 : status;
    status = status == MESHSYNC_OK
                 ? meshsync_history_locate(history, version, NULL, 0, &at, &world->error)
                 : status;
    meshsync_history_close(history);
    return status == MESHSYNC_OK
               ? meshsync_version_locate(world->spaces[0], version, NULL, 0, &at, &world->error)
               : status;
}

meshsync_status api_case_history(struct api_world *world)
{
    static const meshsync_note note = {"ticket", "T-1"};
    static const meshsync_lineage lineage = {
        .size = sizeof lineage, .why = "a test", .notes = &note, .notes_count = 1};
    const meshsync_bytes key = meshsync_bytes_of("looked back at");
    const meshsync_path path = {&key, 1};
    const meshsync_value value = meshsync_value_int(1);
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_txn *txn = NULL;
    meshsync_token token;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_status status = meshsync_txn_begin(world->spaces[0], &txn, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_put(txn, "r", &path, &value, NULL, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_explain(txn, &lineage, &world->error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    status = meshsync_txn_commit(txn, NULL, &token, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_delete(world->spaces[0], "r", key, NULL, &world->error);
    }
    if (status == MESHSYNC_OK) {
        meshsync_token_format(&token, version);
        status = meshsync_snapshot_open_at(world->spaces[0], version, &snapshot, &world->error);
    }
    if (status == MESHSYNC_OK) { /* What was deleted since comes back. */
        status = meshsync_get(snapshot, "r", &path, &entry, &world->error);
    }
    meshsync_snapshot_close(snapshot);
    if (status == MESHSYNC_OK) {
        status = meshsync_history_open(world->spaces[0], "r", &path, &history, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_history_next(history, &change, &world->error);
    }
    meshsync_history_close(history);
    return status == MESHSYNC_OK ? history_of_space(world, version) : status;
}

/* A guard that refuses nothing of what the other cases delete. */
meshsync_status api_case_policy(struct api_world *world)
{
    meshsync_policy policy = {.size = sizeof policy};
    meshsync_status status =
        meshsync_collection_get_policy(world->spaces[0], "r", &policy, &world->error);
    policy.guard_keys = 1000000 + (policy.guard_keys + 1) % 2; /* Another one each time. */
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_set_policy(world->spaces[0], "r", &policy, &world->error);
    }
    if (status == MESHSYNC_OK) { /* What removes looks at it. */
        status = meshsync_delete(world->spaces[0], "r", meshsync_bytes_of("guarded"), NULL,
                                 &world->error);
    }
    return status;
}

static meshsync_status discard_map(void *user, meshsync_txn *txn, meshsync_error *error)
{
    const meshsync_bytes parts[] = {meshsync_bytes_of("discarded"), meshsync_bytes_of("field")};
    const meshsync_value value = meshsync_value_int(1);
    (void)user;
    if (txn == NULL) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        meshsync_txn_put(txn, "m", &(meshsync_path){parts, 2}, &value, NULL, error);
    return status == MESHSYNC_OK ? meshsync_txn_discard(txn, "m", &(meshsync_path){parts, 1}, error)
                                 : status;
}

static meshsync_status read_then_write(void *user, meshsync_txn *txn, meshsync_error *error)
{
    const meshsync_bytes key = meshsync_bytes_of("checked");
    const meshsync_path path = {&key, 1};
    const meshsync_value value = meshsync_value_int(1);
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    void **slot = NULL;
    meshsync_status status = meshsync_txn_attach(txn, discard_map, &slot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *slot = user;
    status = meshsync_txn_pause_reads(txn, error);
    status = status == MESHSYNC_OK ? meshsync_txn_snapshot(txn, &snapshot, error) : status;
    status = status == MESHSYNC_OK ? meshsync_get(snapshot, "r", &path, &entry, error) : status;
    meshsync_txn_resume_reads(txn);
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? meshsync_txn_put(txn, "r", &path, &value, NULL, error)
               : status;
}

meshsync_status api_case_transact(struct api_world *world)
{
    return meshsync_transact(world->spaces[0], NULL, read_then_write, world, NULL, &world->error);
}

/* Values that end long after the test, so that no node writes by itself meanwhile. */
meshsync_status api_case_expiry(struct api_world *world)
{
    const meshsync_bytes keys[] = {meshsync_bytes_of("lasting"), meshsync_bytes_of("until")};
    const meshsync_value value = meshsync_value_int(1);
    meshsync_snapshot *snapshot = NULL;
    meshsync_txn *txn = NULL;
    meshsync_entry entry;
    uint64_t due_ms = 0;
    uint64_t ended = 0;
    meshsync_status status = meshsync_txn_begin(world->spaces[0], &txn, &world->error);
    for (size_t i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        status = i == 0 ? meshsync_txn_set_ttl(txn, 86400000, &world->error)
                        : meshsync_txn_set_due(txn, UINT64_MAX, &world->error);
        if (status == MESHSYNC_OK) {
            status = meshsync_txn_put(txn, "r", &(meshsync_path){&keys[i], 1}, &value, NULL,
                                      &world->error);
        }
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_snapshot(txn, &snapshot, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, "r", &(meshsync_path){&keys[0], 1}, &entry, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_entry_due(snapshot, &due_ms, &world->error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    snapshot = NULL;
    status = meshsync_txn_commit(txn, NULL, NULL, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_open(world->spaces[0], &snapshot, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_ended(snapshot, "r", &ended, &world->error);
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

meshsync_status api_case_diff(struct api_world *world)
{
    const meshsync_bytes key = meshsync_bytes_of("compared");
    const meshsync_value value = meshsync_value_int(1);
    meshsync_difference difference = {.size = sizeof difference};
    meshsync_diff *diff = NULL;
    meshsync_token token;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_status status =
        meshsync_put(world->spaces[0], "r", key, &value, &token, &world->error);
    if (status == MESHSYNC_OK) {
        meshsync_token_format(&token, version);
        status = meshsync_delete(world->spaces[0], "r", key, NULL, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_diff_open(world->spaces[0], version, NULL, NULL, &diff, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_diff_next(diff, &difference, &world->error);
    }
    meshsync_diff_close(diff);
    return status;
}

/* Each failure leaves names behind, so they are new every time. */
meshsync_status api_case_tags(struct api_world *world)
{
    meshsync_space *space = world->spaces[0];
    meshsync_tag tag = {.size = sizeof tag};
    meshsync_tag_report report = {.size = sizeof report};
    meshsync_snapshot *snapshot = NULL;
    char name[32];
    char alias[32];
    (void)snprintf(name, sizeof name, "v%llu", (unsigned long long)world->number);
    (void)snprintf(alias, sizeof alias, "prod%llu", (unsigned long long)world->number);
    world->number += 1;
    meshsync_status status = meshsync_tag_create(space, name, NULL, "a test", NULL, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_tag_alias(space, alias, name, NULL, &world->error);
        meshsync_tag_warn(space, name);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_put(space, "r", meshsync_bytes_of("after the tag"),
                              &(meshsync_value){.type = MESHSYNC_VALUE_NIL}, NULL, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_open_at(space, alias, &snapshot, &world->error);
    }
    meshsync_snapshot_close(snapshot);
    if (status == MESHSYNC_OK) {
        status = meshsync_tag_next(space, "", &tag, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_tag_check(space, alias, &report, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_tag_delete(space, alias, NULL, &world->error);
    }
    if (status == MESHSYNC_OK) {
        static meshsync_tag_result result = {.size = sizeof result};
        status = meshsync_tag_create_checked(space, alias, name, NULL, &result, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_tag_delete(space, alias, NULL, &world->error);
    }
    if (status == MESHSYNC_OK) {
        static meshsync_tag_result result = {.size = sizeof result};
        status = meshsync_tag_create_anyway(space, alias, name, NULL, &result, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_tag_delete(space, alias, NULL, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_tag_alias_anyway(space, alias, name, NULL, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_tag_delete(space, alias, NULL, &world->error);
    }
    return status == MESHSYNC_OK ? meshsync_tag_delete(space, name, NULL, &world->error) : status;
}

/* A value and a counter are overwritten and taken back. When it fails it is done again. */
meshsync_status api_case_undo(struct api_world *world)
{
    meshsync_space *space = world->spaces[0];
    const meshsync_bytes key = meshsync_bytes_of("undone");
    const meshsync_path path = {&key, 1};
    const meshsync_value value = meshsync_value_int(1);
    meshsync_undo_report report = {.size = sizeof report};
    meshsync_txn *txn = NULL;
    meshsync_token token;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_status status = meshsync_put(space, "r", key, &value, NULL, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_begin(space, &txn, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_delete(txn, "r", &path, NULL, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_add(txn, "c", &path, 5, &world->error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    status = meshsync_txn_commit(txn, NULL, &token, &world->error);
    if (status == MESHSYNC_OK) {
        const meshsync_undo_selection selection = {.size = sizeof selection, .commit = version};
        meshsync_token_format(&token, version);
        status = meshsync_undo(space, &selection, &report, &world->error);
    }
    return status;
}

static int32_t refuse_survivor(void *user, const char *collection, meshsync_bytes key)
{
    (void)user;
    (void)collection;
    (void)key;
    return 1;
}

static int32_t accept_path(void *user, const char *collection, const meshsync_path *path)
{
    (void)user;
    (void)collection;
    (void)path;
    return 0;
}

static meshsync_status accept_key(void *user, meshsync_bytes key, uint64_t due_ms)
{
    (void)user;
    (void)key;
    (void)due_ms;
    return MESHSYNC_OK;
}

static meshsync_status past_cache(meshsync_snapshot *snapshot, meshsync_error *error)
{
    meshsync_cache_state state = {.size = sizeof state};
    meshsync_status status = meshsync_cache_get_state(snapshot, "r", &state, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_cache_expiries(snapshot, "r", NULL, accept_key, NULL, error);
    }
    return status == MESHSYNC_OK
               ? meshsync_cache_uncommitted(snapshot, "r", 0, accept_key, NULL, error)
               : status;
}

static meshsync_status past_erase(struct api_world *world, meshsync_space *space)
{
    const meshsync_bytes key = meshsync_bytes_of("k");
    const meshsync_path path = {&key, 1};
    const meshsync_erasure erasure = {.size = sizeof erasure,
                                      .collection = "r",
                                      .paths = &path,
                                      .paths_count = 1,
                                      .why = "asked"};
    meshsync_snapshot *snapshot = NULL;
    meshsync_token version;
    meshsync_erasable first = {.size = sizeof first};
    meshsync_status status =
        meshsync_erasure_paths(space, &erasure, accept_path, NULL, &world->error);
    status = status == MESHSYNC_OK ? meshsync_erase(space, &erasure, NULL, &world->error) : status;
    status = status == MESHSYNC_OK ? meshsync_erasable_next(space, &first, &world->error) : status;
    status = status == MESHSYNC_OK
                 ? meshsync_erasure_survivors(space, refuse_survivor, NULL, &world->error)
                 : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_open(space, &snapshot, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_erased(snapshot, &version, &world->error);
    }
    status = status == MESHSYNC_OK ? past_cache(snapshot, &world->error) : status;
    meshsync_snapshot_close(snapshot);
    return status;
}

/* What is written over is told first, and then forgotten, in a space that no other case uses. */
meshsync_status api_case_compact(struct api_world *world)
{
    const meshsync_compact_options options = {.size = sizeof options, .dry_run = 1};
    meshsync_compact_report report = {.size = sizeof report};
    const meshsync_value value = meshsync_value_int(1);
    meshsync_space *space = NULL;
    meshsync_status status =
        meshsync_space_find(world->nodes[0], "compacted", &space, &world->error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = meshsync_space_create(world->nodes[0], "compacted", &space, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_ensure(space, "r", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL,
                                            0, &world->error);
    }
    for (int i = 0; i < 3 && status == MESHSYNC_OK; i++) {
        status = meshsync_put(space, "r", meshsync_bytes_of("k"), &value, NULL, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_space_compact(space, &options, &report, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = past_erase(world, space);
    }
    return status == MESHSYNC_OK ? meshsync_space_compact(space, NULL, &report, &world->error)
                                 : status;
}
