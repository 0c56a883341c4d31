/* SPDX-License-Identifier: Apache-2.0 */
/* Finds in the history of a row what an outdated base lacks: the values that the input may have had
 * since, and those that it has written. */
#include <meshsync/version.h>

#include "table/handle.h"
#include "table/load_mirror.h"

/* Neighbouring rows were mostly written by the same few changes. */
enum { RECALL_SNAPSHOTS = 8 };

struct msy_recall {
    meshsync_table *table;
    uint64_t after_lsn;
    uint64_t received_ms;
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    meshsync_snapshot *snapshots[RECALL_SNAPSHOTS];
    uint64_t lsns[RECALL_SNAPSHOTS];
    uint32_t opened;
};

meshsync_status msy_recall_open(struct msy_load *load, const char *table, const char *since)
{
    meshsync_space *space = (meshsync_space *)load->space->handle;
    meshsync_version_position position = {.size = sizeof position};
    struct msy_recall *recall = load->mirror->recall =
        msy_new_array(load->alloc, 1, sizeof *recall);
    if (recall == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (size_t i = 0; i < MSY_BASE_TIME_DIGITS; i++) {
        recall->received_ms = recall->received_ms * 10 + (uint8_t)(since[i] - '0');
    }
    const char *version = since + MSY_BASE_TIME_DIGITS;
    meshsync_status status = meshsync_node_id(meshsync_space_node(space), recall->device);
    if (status == MESHSYNC_OK) {
        status = meshsync_version_locate(space, version, NULL, 0, &position, &load->error);
    }
    recall->after_lsn = position.last;
    return status == MESHSYNC_OK
               ? meshsync_table_open(space, table, NULL, &recall->table, &load->error)
               : status;
}

void msy_recall_free(struct msy_load *load)
{
    struct msy_recall *recall = load->mirror->recall;
    if (recall != NULL) {
        meshsync_table_close(recall->table);
        for (size_t i = 0; i < RECALL_SNAPSHOTS; i++) {
            meshsync_snapshot_close(recall->snapshots[i]);
        }
        msy_free(load->alloc, recall, sizeof *recall);
    }
}

/* Reads a row as a change has left it. */
static meshsync_status recall_read(struct msy_load *load, const meshsync_history_change *change,
                                   meshsync_bytes key, meshsync_table_row *row)
{
    struct msy_recall *recall = load->mirror->recall;
    size_t at = 0;
    while (at < RECALL_SNAPSHOTS && recall->lsns[at] != change->lsn) {
        at++;
    }
    if (at == RECALL_SNAPSHOTS) {
        char version[2 * MESHSYNC_TOKEN_BYTES_MAX + 1];
        at = recall->opened++ % RECALL_SNAPSHOTS;
        meshsync_snapshot_close(recall->snapshots[at]);
        recall->snapshots[at] = NULL;
        meshsync_token_format(&change->version, version);
        const meshsync_status status = meshsync_snapshot_open_at(
            (meshsync_space *)load->space->handle, version, &recall->snapshots[at], &load->error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        recall->lsns[at] = change->lsn;
    }
    meshsync_snapshot *snapshot = recall->snapshots[at];
    ((meshsync_snapshot *)msy_handle_object(snapshot, MSY_HANDLE_SNAPSHOT))->view.unfiltered = true;
    meshsync_snapshot_release(snapshot);
    return meshsync_table_get(recall->table, snapshot, key, row, &load->error);
}

static meshsync_status recall_change(struct msy_load *load, const meshsync_history_change *change,
                                     meshsync_bytes key)
{
    struct msy_load_mirror *mirror = load->mirror;
    const meshsync_table *table = msy_handle_object(mirror->recall->table, MSY_HANDLE_TABLE);
    const bool is_own = msy_base_is_own(change, mirror->recall->device, load->options.lineage);
    meshsync_table_row row = {.size = sizeof row};
    meshsync_status status = recall_read(load, change, key, &row);
    const bool exists = status == MESHSYNC_OK;
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    for (uint32_t i = 0; i <= load->columns_count && status == MESHSYNC_OK; i++) {
        struct msy_recalled *cell = &mirror->recalled[i];
        uint64_t print = exists;
        if (exists && i < load->columns_count) {
            status = msy_base_fingerprint(msy_mirror_cell(table, &row, cell->stored), &mirror->text,
                                          &print);
        }
        cell->was_held |= exists && (i == load->columns_count || print == mirror->prints[i]);
        /* The history runs backwards, so a match ends the changes that replaced the input. */
        cell->has_matched |=
            print == (i < load->columns_count ? mirror->prints[i] : cell->is_given);
        cell->may_revert |= !cell->has_matched && change->hlc >> 16 <= mirror->recall->received_ms;
        cell->has_differed |= print != cell->now;
        cell->is_own = cell->has_differed ? cell->is_own : is_own;
    }
    return status;
}

meshsync_status msy_recall_row(struct msy_load *load, meshsync_bytes key, const uint8_t *was)
{
    struct msy_load_mirror *mirror = load->mirror;
    const meshsync_table *table = msy_handle_object(mirror->recall->table, MSY_HANDLE_TABLE);
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_status status =
        meshsync_history_open((meshsync_space *)load->space->handle, table->name,
                              &(meshsync_path){&key, 1}, &history, &load->error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_history_next(history, &change, &load->error)) == MESHSYNC_OK &&
           change.lsn > mirror->recall->after_lsn) {
        status = change.excluded == 0 ? recall_change(load, &change, key) : MESHSYNC_OK;
    }
    meshsync_history_close(history);
    for (uint32_t i = 0; i <= load->columns_count; i++) {
        struct msy_recalled *cell = &mirror->recalled[i];
        const uint64_t first = i < load->columns_count
                                   ? msy_base_cell(&mirror->base, was, mirror->in_base[i])
                                   : was != NULL;
        cell->is_own &= cell->has_differed || cell->now != first;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
