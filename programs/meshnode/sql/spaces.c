/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the spaces of a query at one instant, and switches between them. */
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <meshsync/fleet.h>

#include "http/server.h"
#include "sql/sql.h"

/* A part begins with its name. */
static int spaces_order(const void *left, const void *right)
{
    return strcmp(left, right);
}

static bool spaces_add(struct sql_buffer *list, meshsync_space *space, const char *name)
{
    struct sql_part part = {.space = space};
    (void)snprintf(part.name, sizeof part.name, "%s", name);
    return sql_append(list, &part, sizeof part);
}

static bool spaces_match(struct sql_query *query, struct sql_buffer *list)
{
    const struct cli_context *ctx = query->reading.ctx;
    meshsync_space *space = NULL;
    meshsync_space *last = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = meshsync_space_at(ctx->node, i, &space);
        meshsync_space *before = NULL; /* An erasure shifts the indexes, and could hide a space. */
        if (i > 0 &&
            (meshsync_space_at(ctx->node, i - 1, &before) != MESHSYNC_OK || before != last)) {
            return sql_fail(query, MESHSYNC_E_BUSY, "a space was erased meanwhile; try again");
        }
        const char *name = status == MESHSYNC_OK ? meshsync_space_name(space) : NULL;
        last = space;
        if (name != NULL && fnmatch(query->pattern, name, 0) == 0 &&
            http_may_use_space(ctx, name) && !spaces_add(list, space, name)) {
            return false;
        }
    }
    if (status != MESHSYNC_E_END) {
        return sql_fail(query, status, "cannot list the spaces: %s", meshsync_strerror(status));
    }
    return list->len > 0 ||
           sql_fail(query, MESHSYNC_E_NOT_FOUND,
                    "no space matches '%.200s'; 'meshnode space list' shows the spaces",
                    query->pattern);
}

bool sql_spaces_open(struct sql_query *query)
{
    struct reading *reading = &query->reading;
    struct sql_buffer list = {.data = NULL};
    bool good =
        query->pattern != NULL ? spaces_match(query, &list) : spaces_add(&list, reading->space, "");
    struct sql_part *spaces = query->spaces = (void *)list.data;
    query->spaces_count = (uint32_t)(list.len / sizeof *spaces);
    if (!good || spaces == NULL) {
        return sql_no_memory(query); /* An earlier failure takes precedence. */
    }
    qsort(spaces, query->spaces_count, sizeof *spaces, spaces_order);
    reading->space = spaces->space;
    good = reading->snapshot != NULL || sql_check(query, reading_snapshot(reading));
    spaces->snapshot = reading->snapshot;
    for (uint32_t i = 0; good && i < query->spaces_count; i++) {
        good = (i == 0 || sql_check(query, meshsync_snapshot_open_beside(
                                               spaces->snapshot, spaces[i].space,
                                               &spaces[i].snapshot, &reading->error))) &&
               sql_check(query, meshsync_snapshot_hold(spaces[i].snapshot, &reading->error));
    }
    return good;
}

void sql_spaces_close(struct sql_query *query)
{
    for (uint32_t i = 0; i < query->spaces_count; i++) {
        sql_select_space(query, &query->spaces[i]);
        reading_close(&query->reading);
    }
    reading_close(&query->reading);
    sqlite3_free(query->spaces);
}

void sql_select_space(struct sql_query *query, const struct sql_part *space)
{
    struct reading *reading = &query->reading;
    if (reading->snapshot != space->snapshot) {
        tables_close(&reading->tables);
        if (reading->snapshot != NULL) {
            meshsync_snapshot_release(reading->snapshot);
        }
        query->row.reader = NULL;
        reading->space = reading->tables.space = space->space;
        reading->snapshot = reading->tables.snapshot = space->snapshot;
    }
}

void sql_select_part(struct sql_table *table, uint32_t part)
{
    table->mapped &= table->part == part; /* Each handle counts its own revisions. */
    table->part = part;
    table->handle = table->parts[part].handle;
    sql_select_space(table->query, &table->parts[part]);
}

uint32_t sql_find_part(const struct sql_table *table, const char *space)
{
    const struct sql_part *found =
        bsearch(space, table->parts, table->parts_count, sizeof *found, spaces_order);
    return found != NULL ? (uint32_t)(found - table->parts) : table->parts_count;
}
