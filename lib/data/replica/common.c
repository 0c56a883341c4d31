/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers shared by the files of the replica state machine: effects, lookup of spaces and
 * collections, and caches. */
#include "replica/common.h"

#include "base/dynamic_array.h"
#include "state/state.h"

/* ---- Effects ---- */

void msy_replica_effects_init(struct msy_replica_effects *effects, struct msy_alloc *alloc)
{
    memset(effects, 0, sizeof *effects);
    effects->alloc = alloc;
}

void msy_replica_effects_fini(struct msy_replica_effects *effects)
{
    msy_free(effects->alloc, effects->items, effects->cap * sizeof *effects->items);
    effects->items = NULL;
    effects->count = 0;
    effects->cap = 0;
}

struct msy_replica_effect *msy_replica_effect(struct msy_replica *replica,
                                              enum msy_replica_effect_type type)
{
    struct msy_replica_effects *effects = type == MSY_REPLICA_QUEUED || type == MSY_REPLICA_VERIFIED
                                              ? &replica->early
                                              : replica->effects;
    if (!msy_array_grow(effects->alloc, &effects->items, &effects->cap, effects->count + 1,
                        sizeof *effects->items)) {
        return NULL;
    }
    struct msy_replica_effect *effect = &effects->items[effects->count];
    effects->count += 1;
    memset(effect, 0, sizeof *effect);
    effect->type = type;
    return effect;
}

meshsync_status msy_replica_answer(struct msy_replica *replica, enum msy_replica_effect_type type,
                                   uint64_t id, uint32_t space, const struct msy_tip *tip,
                                   const meshsync_error *error)
{
    struct msy_replica_effect *effect = msy_replica_effect(replica, type);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->id = id;
    effect->space = space;
    if (tip != NULL) {
        effect->tip = *tip;
    }
    if (error != NULL) {
        effect->status = error->status;
        effect->error = *error;
    }
    return MESHSYNC_OK;
}

/* ---- Spaces and collections ---- */

static int space_order(const void *space, const void *number)
{
    uint32_t its = ((const struct msy_space_state *)space)->number;
    uint32_t sought = *(const uint32_t *)number;
    return its < sought ? -1 : its > sought;
}

void msy_active_add(struct msy_active_spaces *active, uint32_t index)
{
    for (uint32_t i = 0; active->only && i < active->count; i++) {
        if (active->indexes[i] == index) {
            return;
        }
    }
    active->only = active->only && active->count < sizeof active->indexes / sizeof *active->indexes;
    if (active->only) {
        active->indexes[active->count++] = index;
    }
}

uint32_t msy_active_from(const struct msy_replica *replica, uint32_t index)
{
    const struct msy_active_spaces *active = &replica->active;
    uint32_t next = replica->spaces_count;
    if (!active->only || replica->repaired || replica->spaces_changed) {
        return index;
    }
    for (uint32_t i = 0; i < active->count; i++) {
        next = active->indexes[i] >= index && active->indexes[i] < next ? active->indexes[i] : next;
    }
    return next;
}

struct msy_space_state *msy_replica_space(struct msy_replica *replica, uint32_t number)
{
    uint32_t at = 0;
    if (msy_array_find(replica->spaces, replica->spaces_count, sizeof *replica->spaces, &number,
                       space_order, &at)) {
        msy_active_add(&replica->active, at);
        return &replica->spaces[at];
    }
    return replica->hidden != NULL && replica->hidden->number == number ? replica->hidden : NULL;
}

struct msy_space_state *msy_replica_current(struct msy_replica *replica, uint32_t number)
{
    struct msy_space_state *space = msy_replica_space(replica, number);
    if (space != NULL && !space->erased && !space->hidden) {
        return space;
    }
    const uint32_t first = space != NULL ? space->first : number;
    for (uint32_t i = 0; i < replica->spaces_count; i++) {
        if (replica->spaces[i].first == first && !replica->spaces[i].erased) {
            msy_active_add(&replica->active, i);
            return &replica->spaces[i];
        }
    }
    return NULL;
}

void msy_replica_init_space(struct msy_replica *replica, const struct msy_space_row_descriptor *row,
                            uint32_t number, struct msy_space_state *space)
{
    memset(space, 0, sizeof *space);
    space->number = number;
    space->first = number;
    space->controls = 1;
    space->row = *row;
    msy_vector_init(&space->heads, replica->alloc);
    msy_vector_init(&space->heads_stored, replica->alloc);
    space->ahead_hlc = UINT64_MAX; /* Not known yet. */
}

meshsync_status msy_replica_add_space(struct msy_replica *replica,
                                      const struct msy_space_row_descriptor *row, uint32_t number,
                                      struct msy_space_state **space)
{
    if (!msy_array_grow(replica->alloc, &replica->spaces, &replica->spaces_cap,
                        replica->spaces_count + 1, sizeof *replica->spaces)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_space_state *made = &replica->spaces[replica->spaces_count];
    replica->spaces_count += 1;
    msy_replica_init_space(replica, row, number, made);
    *space = made;
    replica->numbers_dirty = true;
    return MESHSYNC_OK;
}

void msy_replica_space_changed(struct msy_replica *replica, const struct msy_space_state *space)
{
    bool other = replica->spaces_changed && replica->space_changed != space->first;
    if (space->hidden) {
        return;
    }
    replica->space_changed = other ? 0 : space->first;
    replica->spaces_changed = true;
}

meshsync_status msy_replica_put_row(struct msy_replica *replica,
                                    const struct msy_space_state *space)
{
    uint8_t key[5];
    struct msy_buf row;
    msy_buf_init(&row, replica->alloc, 512);
    meshsync_status status = msy_buf_reserve(&row, 512);
    if (status == MESHSYNC_OK) {
        msy_space_row_write(&space->row, &row);
        status = msy_store_put(replica->txn, MSY_TABLE_SPACES,
                               msy_key_space(key, space->number,
                                             space->hidden      ? MSY_SPACE_ROW_HIDDEN
                                             : space->row.local ? MSY_SPACE_ROW_LOCAL
                                                                : MSY_SPACE_ROW_DESCRIPTOR),
                               msy_buf_bytes(&row), MSY_PUT_ANY);
        msy_wipe(row.data, row.len);
    }
    msy_buf_fini(&row);
    return status;
}

static meshsync_status replica_put_collection(struct msy_replica *replica, uint32_t space,
                                              meshsync_bytes name, uint32_t number)
{
    uint8_t key[5 + MESHSYNC_NAME_BYTES_MAX];
    uint8_t value[4];
    msy_put_be32(value, number);
    meshsync_status status =
        msy_store_put(replica->txn, MSY_TABLE_NAMES, msy_key_collection(key, space, name),
                      msy_bytes(value, sizeof value), MSY_PUT_ANY);
    if (status == MESHSYNC_OK) {
        /* An empty name is stored as one zero byte, because values cannot be empty. */
        static const uint8_t none[1] = {0};
        status = msy_store_put(replica->txn, MSY_TABLE_NAMES,
                               msy_key_collection_number(key, space, number),
                               name.len == 0 ? msy_bytes(none, 1) : name, MSY_PUT_ANY);
    }
    return status;
}

/* Assigns a number to a collection. While a space has a hidden copy, both copies use the same
 * numbers, so that handles stay valid across the swap. */
static meshsync_status replica_new_collection(struct msy_replica *replica,
                                              const struct msy_space_state *space,
                                              meshsync_bytes name, uint32_t *number)
{
    const struct msy_space_state *hidden = replica->hidden;
    const bool twins = hidden != NULL && !space->hidden && hidden->first == space->first;
    meshsync_status status = twins ? msy_control_number(replica->txn, hidden->number, name, number)
                                   : MESHSYNC_E_NOT_FOUND;
    replica->numbers_dirty = true;
    if (status == MESHSYNC_E_NOT_FOUND) {
        *number = replica->collection_next;
        replica->collection_next += 1;
        status =
            twins ? replica_put_collection(replica, hidden->number, name, *number) : MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? replica_put_collection(replica, space->number, name, *number)
                                 : status;
}

/* Gets the local number of a collection. Assigns a new number if `make` is set or the collection
 * has a schema; otherwise returns E_NOT_FOUND. */
static meshsync_status replica_number(struct msy_replica *replica,
                                      const struct msy_space_state *space, meshsync_bytes name,
                                      bool make, uint32_t *number)
{
    struct msy_schema schema;
    meshsync_status status = msy_control_number(replica->txn, space->number, name, number);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    if (!make) { /* The collection may have a schema but no number yet, if it has never been
                    written. */
        status = msy_schema_find(replica->txn, space->number, name, &schema);
    }
    return make || status == MESHSYNC_OK ? replica_new_collection(replica, space, name, number)
                                         : status;
}

static bool replica_slot_is(const struct msy_collection_state *slot,
                            const struct msy_space_state *space, meshsync_bytes name)
{
    return slot->space == space->number &&
           msy_bytes_equal(msy_bytes(slot->name, slot->name_len), name);
}

meshsync_status msy_replica_collection(struct msy_replica *replica, struct msy_space_state *space,
                                       meshsync_bytes name, bool make,
                                       struct msy_collection_state **collection)
{
    struct msy_schema schema;
    uint32_t number = 0;
    struct msy_collection_state *slot = replica->collection_last;
    const bool same = slot != NULL && replica_slot_is(slot, space, name);
    *collection = NULL;
    if (!same) { /* Trying the last slot first avoids hashing the name. */
        uint64_t at = msy_hash_short(replica->set.hash_key, name) + space->number;
        slot = &replica->collections[at & (MSY_COLLECTION_CACHE_SLOTS - 1)];
        replica->collection_last = slot;
    }
    if (!same && !replica_slot_is(slot, space, name)) {
        meshsync_status status = replica_number(replica, space, name, make, &number);
        if (status != MESHSYNC_OK) {
            return status;
        }
        memset(slot, 0, sizeof *slot);
        if (name.len > 0) {
            memcpy(slot->name, name.data, name.len);
        }
        slot->name_len = (uint8_t)name.len;
        slot->space = space->number;
        slot->number = number;
    }
    if (slot->controls != space->controls) {
        meshsync_status status = msy_schema_find(replica->txn, space->number, name, &schema);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
        slot->type = status == MESHSYNC_OK ? schema.type : 0;
        slot->provisional = status == MESHSYNC_OK && msy_schema_is_provisional(&schema);
        slot->mixed = status == MESHSYNC_OK && msy_schema_is_mixed(&schema);
        slot->controls = space->controls;
    }
    *collection = slot;
    return MESHSYNC_OK;
}

/* ---- Caches ---- */

/* Reads the actor and sequence number from a record whose checksum has not been verified. */
static meshsync_status replica_record_id(struct msy_replica *replica,
                                         const struct msy_record *record, uint64_t lsn,
                                         struct msy_tip *name)
{
    struct msy_change_header *header = &replica->scratch_header;
    if (msy_record_is_stub(record)) {
        msy_record_stub_tip(record, name);
        return msy_record_checksum_ok(record, lsn) ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
    }
    meshsync_status status = msy_control_header(record, header);
    name->actor = header->actor;
    name->seq = header->seq;
    return status;
}

meshsync_status msy_replica_ref(struct msy_replica *replica, uint64_t lsn, struct msy_ref *ref)
{
    struct msy_ref_slot *slot = &replica->refs[lsn & (MSY_REF_CACHE_SLOTS - 1)];
    struct msy_record record;
    if (slot->lsn == lsn) {
        *ref = slot->ref;
        return MESHSYNC_OK;
    }
    struct msy_tip name;
    meshsync_status status = msy_history_record_head(replica->txn, lsn, &record);
    if (status == MESHSYNC_OK) { /* Verify the record, because the reference will become part of a
                                    signed change. */
        status =
            msy_store_suspect(replica->txn, lsn, replica_record_id(replica, &record, lsn, &name));
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    slot->lsn = lsn;
    slot->flags = record.flags;
    slot->ref.actor = name.actor;
    slot->ref.seq = name.seq;
    slot->ref.hash_prefix = msy_get_be64(record.hash);
    *ref = slot->ref;
    return MESHSYNC_OK;
}

static struct msy_device_slot *replica_device_slot(struct msy_replica *replica, uint32_t space,
                                                   const struct msy_actor *actor)
{
    uint64_t at = msy_get_be64(actor->id) ^ space;
    return &replica->devices[at & (MSY_DEVICE_CACHE_SLOTS - 1)];
}

void msy_replica_know_device(struct msy_replica *replica, uint32_t space,
                             const struct msy_actor *actor, const uint8_t device[32])
{
    struct msy_device_slot *slot = replica_device_slot(replica, space, actor);
    slot->used = true;
    slot->space = space;
    slot->actor = *actor;
    memcpy(slot->device, device, sizeof slot->device);
}

meshsync_status msy_replica_device(struct msy_replica *replica, uint32_t space,
                                   const struct msy_actor *actor, uint8_t device[32])
{
    struct msy_device_slot *slot = replica_device_slot(replica, space, actor);
    struct msy_epoch epoch;
    if (slot->used && slot->space == space && msy_actor_equal(&slot->actor, actor)) {
        memcpy(device, slot->device, sizeof slot->device);
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_epoch(replica->txn, space, actor, &epoch);
    if (status == MESHSYNC_OK) {
        memcpy(device, epoch.device, sizeof epoch.device);
        msy_replica_know_device(replica, space, actor, device);
    }
    return status;
}

meshsync_status msy_replica_is_member(struct msy_replica *replica,
                                      const struct msy_space_state *space, const uint8_t device[32],
                                      bool *member)
{
    uint64_t at = msy_get_be64(device) ^ space->number;
    struct msy_access_slot *slot = &replica->access[at & (MSY_DEVICE_CACHE_SLOTS - 1)];
    if (slot->controls == space->controls && slot->space == space->number &&
        memcmp(slot->device, device, sizeof slot->device) == 0) {
        *member = slot->member;
        return MESHSYNC_OK;
    }
    slot->controls = 0;
    meshsync_status status =
        msy_access_accepts(replica->txn, space->number, device, replica->verified, member);
    if (status == MESHSYNC_OK) {
        *slot = (struct msy_access_slot){
            .space = space->number, .member = *member, .controls = space->controls};
        memcpy(slot->device, device, sizeof slot->device);
    }
    return status;
}

/* ---- Time ---- */

uint64_t msy_replica_accept_ms(const struct msy_replica *replica)
{
    const uint64_t others_ms = replica->peers_at_least_ms > replica->storage_at_least_ms
                                   ? replica->peers_at_least_ms
                                   : replica->storage_at_least_ms;
    return replica->now_ms > others_ms ? replica->now_ms : others_ms;
}

bool msy_replica_is_ahead(const struct msy_replica *replica)
{
    return replica->peers_at_most_ms != 0 && replica->now_ms > replica->peers_at_most_ms &&
           replica->now_ms - replica->peers_at_most_ms > replica->clock_ahead_ms_max;
}

void msy_replica_log(struct msy_replica *replica, int32_t level, uint32_t space, const char *format,
                     ...)
{
    struct msy_log_ids ids = {.space = NULL};
    for (uint32_t i = 0; i < replica->spaces_count; i++) {
        const struct msy_space_state *copy = &replica->spaces[i];
        if (!copy->erased && (copy->number == space || copy->first == space)) {
            ids.space = copy->row.id;
        }
    }
    va_list args;
    va_start(args, format);
    msy_log_list(replica->log, level, "replica", &ids, format, args);
    va_end(args);
}

void msy_replica_log_change(struct msy_replica *replica, const struct msy_space_state *space,
                            const struct msy_tip *tip, const char *message)
{
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token version;
    if (msy_log_enabled(replica->log, MSY_LOG_DEBUG) &&
        msy_token_make(tip, 1, &version) == MESHSYNC_OK) {
        const struct msy_log_ids ids = {.space = space->row.id, .version = text};
        (void)msy_base64url_encode(text, version.bytes, version.len);
        msy_log_about(replica->log, MSY_LOG_DEBUG, "replica", &ids, "%s", message);
    }
}
