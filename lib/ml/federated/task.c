/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, lists and opens federated tasks. */
#include "ml/federated/task.h"

#include <stdio.h>
#include <stdlib.h>

#include "ml/common/tags.h"

static const char task_field[] = "definition";

static meshsync_status task_define(meshsync_space *space, const char *json, char **text,
                                   meshsync_error *error)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_access access = {.size = sizeof access};
    struct msy_fed_member *members = NULL;
    size_t count = 0;
    size_t capacity = 0;
    meshsync_status status = meshsync_space_get_info(space, &info, error);
    while (status == MESHSYNC_OK) {
        status = msy_ml_reserve(&members, &capacity, count + 1, sizeof *members, error);
        status = status == MESHSYNC_OK ? meshsync_access_next(space, &access, error) : status;
        if (status == MESHSYNC_OK) {
            struct msy_fed_member *member = &members[count];
            memcpy(member->key, access.device, sizeof member->key);
            status = msy_ml_device(space, access.device, &member->now, error);
            count += status == MESHSYNC_OK && member->now.rights != 0 ? 1 : 0;
        }
    }
    if (status == MESHSYNC_E_END) {
        status =
            msy_fed_definition_make(meshsync_bytes_of(json), info.id, members, count, text, error);
    }
    free(members);
    return status;
}

/* Finds the definition with the hash `id`. It does not matter who wrote it. */
static meshsync_status task_lookup(meshsync_snapshot *snapshot, const char *id,
                                   meshsync_bytes *text, meshsync_error *error)
{
    const meshsync_bytes parts[] = {meshsync_bytes_of(id), meshsync_bytes_of(task_field)};
    meshsync_entry entry;
    meshsync_sibling sibling;
    uint8_t hash[MSY_FED_HASH_BYTES];
    char found[MESHSYNC_TASK_ID_TEXT_BYTES];
    meshsync_status status =
        meshsync_get(snapshot, MSY_FED_TASKS, &(meshsync_path){parts, 2}, &entry, error);
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = meshsync_sibling_at(snapshot, i, &sibling, error);
        if (status == MESHSYNC_OK && sibling.value.type == MESHSYNC_VALUE_STRING) {
            *text = sibling.value.bytes;
            msy_fed_hash(*text, hash);
            meshsync_hex_format(hash, sizeof hash, found);
            if (strcmp(found, id) == 0) {
                return MESHSYNC_OK;
            }
        }
    }
    if (status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND) {
        (void)msy_fail(error, MESHSYNC_E_NOT_FOUND,
                       "the space has no task %s; check the id, or wait until this node has synced",
                       id);
        return MESHSYNC_E_NOT_FOUND;
    }
    return status;
}

meshsync_status meshsync_task_create(meshsync_space *space, const char *json, char *id,
                                     meshsync_error *error)
{
    meshsync_error why = {0};
    uint8_t hash[MSY_FED_HASH_BYTES];
    char *text = NULL;
    meshsync_status status = msy_ml_given(json, "json", &why);
    status = status == MESHSYNC_OK ? msy_ml_given(id, "id", &why) : status;
    status = status == MESHSYNC_OK ? msy_fed_init(&why) : status;
    status = status == MESHSYNC_OK ? task_define(space, json, &text, &why) : status;
    /* Contributors may lack the right to create the ledger. */
    for (int i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        status = meshsync_collection_ensure(space, i == 0 ? MSY_FED_TASKS : MSY_FED_LEDGER,
                                            MESHSYNC_MAP, MESHSYNC_VIEW_LWW, NULL, 0, &why);
    }
    if (status == MESHSYNC_OK) {
        const meshsync_value value = meshsync_value_string(text);
        msy_fed_hash(value.bytes, hash);
        meshsync_hex_format(hash, sizeof hash, id);
        status = meshsync_put_field(space, MSY_FED_TASKS, meshsync_bytes_of(id),
                                    meshsync_bytes_of(task_field), &value, NULL, &why);
    }
    free(text);
    return msy_fed_report(status, &why, error);
}

static meshsync_status task_scan(meshsync_snapshot *snapshot, char *id, meshsync_error *error)
{
    const meshsync_scan_options options = {.size = sizeof options, .from = meshsync_bytes_of(id)};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_scan_open(snapshot, MSY_FED_TASKS, &options, &scan, error);
    while (status == MESHSYNC_OK) {
        char key[MESHSYNC_PATH_BYTES_MAX + 1] = "";
        size_t len = 0;
        meshsync_bytes text;
        meshsync_snapshot_release(snapshot);
        status = meshsync_scan_next(scan, &entry, error);
        status = status == MESHSYNC_OK ? meshsync_entry_part(entry.key, 0, (uint8_t *)key, &len)
                                       : status;
        if (status != MESHSYNC_OK || len != MESHSYNC_TASK_ID_TEXT_BYTES - 1 ||
            strcmp(key, id) <= 0) {
            continue;
        }
        status = task_lookup(snapshot, key, &text, error);
        if (status == MESHSYNC_OK) {
            memcpy(id, key, MESHSYNC_TASK_ID_TEXT_BYTES);
            break;
        }
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
}

meshsync_status meshsync_task_next(meshsync_space *space, char *id, meshsync_error *error)
{
    meshsync_error why = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status = msy_ml_given(id, "id", &why);
    status = status == MESHSYNC_OK ? msy_fed_init(&why) : status;
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, &why) : status;
    status = status == MESHSYNC_OK ? task_scan(snapshot, id, &why) : status;
    meshsync_snapshot_close(snapshot);
    return msy_fed_report(status, &why, error);
}

static meshsync_status task_load(meshsync_task *task, const char *id, meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_space_info info = {.size = sizeof info};
    meshsync_bytes text = {0};
    if (meshsync_hex_parse(id, task->hash, sizeof task->hash, NULL) != MESHSYNC_OK) {
        return msy_fail(
            error, MESHSYNC_E_INVALID,
            "\"%.70s\" is not a task id; give all 64 hexadecimal digits, which pin the definition",
            id);
    }
    meshsync_hex_format(task->hash, sizeof task->hash, task->id);
    meshsync_status status = meshsync_space_get_info(task->space, &info, error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(task->space, &snapshot, error) : status;
    status = status == MESHSYNC_OK ? task_lookup(snapshot, task->id, &text, error) : status;
    status =
        status == MESHSYNC_OK ? msy_fed_definition_parse(text, &task->definition, error) : status;
    if (status == MESHSYNC_OK) {
        task->text = strndup((const char *)text.data, text.len);
        json_t *root = json_loads(task->text, 0, NULL);
        status = root != NULL ? msy_fed_layout_declared(root, &task->declared, error)
                              : msy_ml_no_memory(error);
        json_decref(root);
    }
    meshsync_snapshot_close(snapshot);
    if (status == MESHSYNC_OK && memcmp(info.id, task->definition.space, sizeof info.id) != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the task belongs to another space");
    }
    return status;
}

static meshsync_status task_find_roles(meshsync_task *task, meshsync_error *error)
{
    const struct msy_fed_definition *definition = &task->definition;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    task->node = meshsync_space_node(task->space);
    meshsync_status status = meshsync_node_id(task->node, id);
    if (status == MESHSYNC_OK) {
        status = msy_fed_find(
            task->space, id,
            msy_bytes(definition->contributors, definition->contributors_count * sizeof id),
            &task->contributor, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_fed_find(
            task->space, id,
            msy_bytes(definition->aggregators, definition->aggregators_count * sizeof id),
            &task->aggregator, error);
    }
    return status;
}

meshsync_status meshsync_task_open(meshsync_space *space, const char *id, const char *budget,
                                   meshsync_task **task, meshsync_error *error)
{
    meshsync_error why = {0};
    if (msy_ml_given(task, "task", error) != MESHSYNC_OK) {
        return MESHSYNC_E_INVALID;
    }
    *task = calloc(1, sizeof **task);
    if (*task == NULL) {
        return msy_ml_no_memory(error);
    }
    (*task)->space = space;
    meshsync_status status = msy_ml_given(id, "id", &why);
    status = status == MESHSYNC_OK ? msy_fed_init(&why) : status;
    status = status == MESHSYNC_OK ? task_load(*task, id, &why) : status;
    status = status == MESHSYNC_OK ? task_find_roles(*task, &why) : status;
    if (status == MESHSYNC_OK && budget != NULL) {
        (void)snprintf((*task)->budget, sizeof(*task)->budget, "%s", budget);
        status = (*task)->definition.sigma != 0
                     ? msy_ml_check_name(budget, "budget", &why)
                     : msy_fail(&why, MESHSYNC_E_REFUSED,
                                "the task adds no noise, so no budget can cover it; ask for a task "
                                "with epsilon and delta");
    }
    if (status != MESHSYNC_OK) {
        meshsync_task_close(*task);
        *task = NULL;
    }
    return msy_fed_report(status, &why, error);
}

void meshsync_task_close(meshsync_task *task)
{
    if (task != NULL) {
        msy_fed_discard_rows(task);
        msy_fed_layout_fini(&task->declared);
        msy_fed_layout_fini(&task->given);
        msy_fed_layout_fini(&task->shown);
        free(task->places);
        free(task->text);
        free(task);
    }
}

const char *meshsync_task_warning(const meshsync_task *task)
{
    return task != NULL && task->warning[0] != '\0' ? task->warning : NULL;
}

const char *meshsync_task_result_layout(const meshsync_task *task)
{
    return task != NULL ? task->shown.text : NULL;
}

const char *meshsync_task_definition(const meshsync_task *task)
{
    return task != NULL ? task->text : NULL;
}
