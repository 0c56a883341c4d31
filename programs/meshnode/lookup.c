/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up spaces and collections by name, and converts collection settings to and from their
 * names. */
#include "lookup.h"

#include <stdio.h>
#include <string.h>

#include <meshsync/table.h>

#include "base/internal_collections.h"

static const char *const collection_types[] = {
    [MESHSYNC_REGISTER] = "register",
    [MESHSYNC_COUNTER] = "counter",
    [MESHSYNC_SET] = "set",
    [MESHSYNC_MAP] = "map",
};
static const char *const collection_views[] = {
    [MESHSYNC_VIEW_LWW] = "lww", [MESHSYNC_VIEW_MV] = "mv",         [MESHSYNC_VIEW_MAX] = "max",
    [MESHSYNC_VIEW_MIN] = "min", [MESHSYNC_VIEW_CUSTOM] = "custom",
};

int read_node_id(struct cli_context *ctx, uint8_t id[MESHSYNC_NODE_ID_BYTES])
{
    meshsync_status status = meshsync_node_id(ctx->node, id);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, NULL);
}

int find_space(struct cli_context *ctx, const char *name, meshsync_space **space)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = meshsync_space_find(ctx->node, name, space, &error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return cli_fail(
            ctx, status,
            "there is no space '%s' on this node; 'meshnode space list' shows the spaces", name);
    }
    ctx->space = status == MESHSYNC_OK ? *space : NULL;
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

int find_collection(struct cli_context *ctx, meshsync_space *space, const char *name,
                    meshsync_collection_info *info)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    *info = (meshsync_collection_info){.size = sizeof *info};
    meshsync_status status = meshsync_collection_find(space, name, info, &error);
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_INVALID) {
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                        "there is no collection '%s' in this space; 'meshnode collection list "
                        "SPACE' shows the collections",
                        name);
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

int refuse_internal_collection(struct cli_context *ctx, const char *name)
{
    const struct msy_collection_traits *traits = msy_collection_traits(meshsync_bytes_of(name));
    return traits->importable == MSY_IMPORTABLE_ALWAYS
               ? CLI_EXIT_DONE
               : cli_fail(ctx, MESHSYNC_E_REFUSED, "'%s' is an internal collection; %s", name,
                          traits->remedy);
}

static int32_t name_index(const char *const *names, size_t count, const char *name)
{
    for (size_t i = 1; i < count; i++) {
        if (strcmp(names[i], name) == 0) {
            return (int32_t)i;
        }
    }
    return 0;
}

const char *collection_type_name(int32_t type)
{
    return type >= MESHSYNC_REGISTER && type <= MESHSYNC_MAP ? collection_types[type] : "unknown";
}

const char *collection_clash(const meshsync_collection_info *info, char *text, size_t size)
{
    size_t len = 0;
    text[0] = '\0';
    for (int32_t type = MESHSYNC_REGISTER; type <= MESHSYNC_MAP; type++) {
        if ((info->clash >> type & 1) != 0) {
            len += (size_t)snprintf(text + len, size - len, "%salso created as a %s",
                                    len > 0 ? "; " : "", collection_type_name(type));
        }
    }
    if ((info->clash & MESHSYNC_CLASH_VIEW) != 0) {
        (void)snprintf(text + len, size - len, "%sits view was reverted", len > 0 ? "; " : "");
    }
    return text;
}

const char *collection_view_name(int32_t view)
{
    return view >= MESHSYNC_VIEW_LWW && view <= MESHSYNC_VIEW_CUSTOM ? collection_views[view]
                                                                     : "unknown";
}

int32_t collection_type_by_name(const char *name)
{
    return name_index(collection_types, sizeof collection_types / sizeof collection_types[0], name);
}

int32_t collection_view_by_name(const char *name)
{
    return name_index(collection_views, sizeof collection_views / sizeof collection_views[0], name);
}

static const char *const priorities[] = {"normal", "critical", "bulk"};

const char *priority_name(uint64_t priority)
{
    return priority < sizeof priorities / sizeof priorities[0] ? priorities[priority] : "unknown";
}

int32_t priority_by_name(const char *name)
{
    for (int32_t i = 0; i < (int32_t)(sizeof priorities / sizeof priorities[0]); i++) {
        if (strcmp(priorities[i], name) == 0) {
            return i;
        }
    }
    return -1;
}

bool stores_rows(meshsync_space *space, const meshsync_collection_info *collection)
{
    meshsync_table_info info = {.size = sizeof info};
    meshsync_table *table = NULL;
    meshsync_snapshot *snapshot = NULL;
    const bool found =
        collection->type == MESHSYNC_REGISTER &&
        meshsync_snapshot_open(space, &snapshot, NULL) == MESHSYNC_OK &&
        meshsync_table_open(space, collection->name, NULL, &table, NULL) == MESHSYNC_OK &&
        meshsync_table_get_info(table, snapshot, &info, NULL) == MESHSYNC_OK &&
        info.columns_count > 0;
    meshsync_table_close(table);
    meshsync_snapshot_close(snapshot);
    return found;
}
