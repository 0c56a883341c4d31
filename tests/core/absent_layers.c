/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the place of the layers above lib/runtime, in the program that links the first four layers
 * alone. These are the only names of higher layers that those four may use. Each hook answers as
 * the real one does on a node without files, tables, relays or storages. */
#include "node/files_conversion.h"
#include "node/files_hooks.h"
#include "node/only_copy.h"
#include "node/relay_hooks.h"
#include "node/services.h"
#include "node/sharer_hooks.h"
#include "node/storage_hooks.h"
#include "node/table_hooks.h"
#include "state/merge_rules.h"

static enum msy_health healthy(meshsync_node *node)
{
    (void)node;
    return MSY_HEALTH_GOOD;
}

static bool has_links(void)
{
    return false;
}

static void committed(meshsync_node *node)
{
    (void)node;
}

static void changed(meshsync_node *node, const struct msy_replica_effects *effects)
{
    (void)node, (void)effects;
}

static void commit_end(struct msy_work *work)
{
    (void)work;
}

static meshsync_status content_link(meshsync_node *node, const struct msy_content_link *event)
{
    (void)node, (void)event;
    return MESHSYNC_OK;
}

static meshsync_status add_usage(meshsync_space *space, struct msy_files_usage *usage)
{
    (void)space, (void)usage;
    return MESHSYNC_OK;
}

static meshsync_status settle(const struct msy_files_conversion *conversion, meshsync_error *error)
{
    (void)conversion, (void)error;
    return MESHSYNC_OK;
}

static meshsync_status describe(meshsync_space *space, meshsync_space_relay *relay)
{
    (void)space, (void)relay;
    return MESHSYNC_E_NOT_FOUND;
}

static meshsync_status invite(meshsync_space *space, struct msy_ticket *ticket,
                              meshsync_error *error)
{
    (void)space, (void)ticket, (void)error;
    return MESHSYNC_OK;
}

static meshsync_status url(meshsync_space *space, char text[MSY_TICKET_ADDRESS_BYTES_MAX],
                           meshsync_error *error)
{
    (void)space, (void)error;
    text[0] = '\0';
    return MESHSYNC_OK;
}

static void errand(meshsync_space *space, enum msy_storage_errand why)
{
    (void)space, (void)why;
}

static meshsync_status delivered(meshsync_node *node, uint32_t space, const struct msy_wait *wait)
{
    (void)node, (void)space, (void)wait;
    return MESHSYNC_OK;
}

static void connected(meshsync_node *node)
{
    (void)node;
}

static meshsync_status merge_rows(struct msy_view *view, meshsync_value *value, uint64_t *expiry_ms,
                                  uint32_t *count)
{
    (void)view, (void)value, (void)expiry_ms, (void)count;
    return MESHSYNC_E_TYPE;
}

static meshsync_status has_excluded(struct msy_view *view, meshsync_bytes payload, bool *has)
{
    (void)view, (void)payload;
    *has = false;
    return MESHSYNC_OK;
}

static meshsync_status outlasts(struct msy_store_txn *txn, meshsync_bytes key,
                                const struct msy_leaf *leaf, uint32_t index, uint64_t now_ms,
                                bool *lasts)
{
    (void)txn, (void)key, (void)leaf, (void)index, (void)now_ms;
    *lasts = false;
    return MESHSYNC_OK;
}

static meshsync_status extreme(struct msy_view *view, meshsync_entry *entry, meshsync_error *error)
{
    (void)view, (void)entry, (void)error;
    return MESHSYNC_OK;
}

static bool is_row(const meshsync_value *value)
{
    (void)value;
    return false;
}

const struct msy_service msy_files_service, msy_courier_service, msy_storage_service,
    msy_relay_service, msy_sharer_service;

/* A hook that is left out belongs to a call that mesh_node does not make. */
const struct msy_files_hooks msy_files_hooks = {.health = healthy,
                                                .has_links = has_links,
                                                .committed = committed,
                                                .link = content_link,
                                                .add_usage = add_usage,
                                                .delivered = delivered,
                                                .commit_end = commit_end};
const struct msy_sharer_hooks msy_sharer_hooks = {.connected = connected};
const struct msy_conversion_hooks msy_conversion_hooks = {.settle = settle};
const struct msy_courier_hooks msy_courier_hooks = {
    .changed = changed, .describe = describe, .invite = invite};
const struct msy_storage_hooks msy_storage_hooks = {
    .changed = changed, .url = url, .errand = errand};
const struct msy_relay_hooks msy_relay_hooks = {.health = healthy};
const struct msy_table_hooks msy_table_hooks = {.extreme = extreme};
const struct msy_row_hooks msy_row_hooks = {
    .merge = merge_rows, .has_excluded = has_excluded, .outlasts = outlasts, .is_row = is_row};
const struct msy_only_copy_hooks msy_only_copy_hooks;
