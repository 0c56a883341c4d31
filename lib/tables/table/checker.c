/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the port through which reads and writes reach the application's validator. */
#include "table/checker.h"

#include "base/callback_wrappers.h"
#include "base/path_encoding.h"
#include "node/device_keys.h"
#include "state/point_read.h"
#include "table/key_encoding.h"
#include "table/row_encoding.h"
#include "table/row_read.h"
#include "table/value_cells.h"

/* Maximum number of compiled rules that a node keeps while no snapshot or transaction uses them.
 * The least recently used go first, which also frees outdated versions. */
enum { CHECKERS_IDLE_MAX = 256 };
/* Writers whose listed id a checker remembers, because finding it verifies signatures. */
enum { CHECKER_WRITERS_MAX = 16 };

struct checker_writer {
    uint8_t device[MESHSYNC_NODE_ID_BYTES], listed[MESHSYNC_NODE_ID_BYTES];
};

/* A decoded value. */
struct checker_slot {
    struct msy_row_reader reader;
    struct msy_arena nearest; /* Holds renamed cells, and the JSON of a value without exact ones. */
    double nan_as;
    meshsync_candidate candidate;
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    meshsync_cell cell;
    meshsync_cell key[MESHSYNC_KEY_COLUMNS_MAX];
    uint8_t key_bytes[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX];
    uint8_t parts_bytes[MESHSYNC_PATH_BYTES_MAX];
};

struct checker {
    struct msy_checker base; /* Must be the first member. */
    const meshsync_validator *validator;
    void *compiled;
    uint32_t space;
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    struct msy_catalog catalog;
    uint64_t followed; /* The build of the catalog whose names the validator has. */
    struct checker_slot slots[2];
    struct checker_writer writers[CHECKER_WRITERS_MAX]; /* A ring, valid for one view. */
    size_t writers_count;
    size_t rules_len;
    uint8_t rules[];
};

struct checker_port {
    struct msy_rules_port base; /* Must be the first member. */
    meshsync_node *node;
    struct msy_alloc *alloc;
    meshsync_validator validator;
    pthread_mutex_t lock;                    /* Guards the members below. */
    struct checker *idle[CHECKERS_IDLE_MAX]; /* The most recently used comes last. */
    uint32_t idle_count;
};

/* ---- The pool ---- */

static void checker_free(struct checker *checker)
{
    struct msy_alloc *alloc = checker->catalog.alloc;
    if (checker->compiled != NULL) {
        msy_call_close(checker->validator->close, checker->compiled);
    }
    for (int i = 0; i < 2; i++) {
        msy_row_reader_fini(&checker->slots[i].reader);
        msy_arena_fini(&checker->slots[i].nearest);
    }
    msy_catalog_fini(&checker->catalog);
    msy_free(alloc, checker, sizeof *checker + checker->rules_len);
}

/* Reads take these statuses for answers, so a validator's failure must not have them. */
static meshsync_status checker_status(meshsync_status status)
{
    return status > 0 || status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_END
               ? MESHSYNC_E_INVALID
               : status;
}

static meshsync_status checker_new(struct checker_port *port, const struct msy_view *view,
                                   meshsync_bytes rules, struct checker **out)
{
    void *compiled = NULL;
    struct checker *checker = (struct checker *)msy_new(port->alloc, sizeof *checker + rules.len);
    if (checker == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    checker->base.port = &port->base;
    checker->base.row = &checker->slots[0].reader;
    checker->validator = &port->validator;
    checker->space = view->space;
    memcpy(checker->name, view->schema.name, sizeof checker->name);
    checker->rules_len = rules.len;
    if (rules.len > 0) {
        memcpy(checker->rules, rules.data, rules.len);
    }
    msy_catalog_init(&checker->catalog, port->alloc, checker->name);
    checker->catalog.naming =
        port->validator.follow != NULL ? MESHSYNC_NAMING_CURRENT : MESHSYNC_NAMING_STORED;
    for (int i = 0; i < 2; i++) {
        msy_row_reader_init(&checker->slots[i].reader, &checker->catalog);
        checker->slots[i].reader.as_written = true;
        checker->slots[i].nan_as = port->validator.nan_as;
        msy_arena_init(&checker->slots[i].nearest, port->alloc);
    }
    const meshsync_status status = msy_call_rules_open(&port->validator, rules, &compiled);
    if (status != MESHSYNC_OK) {
        checker_free(checker);
        return checker_status(status);
    }
    checker->compiled = compiled;
    *out = checker;
    return MESHSYNC_OK;
}

static struct checker *checker_take_idle(struct checker_port *port, uint32_t at)
{
    struct checker *checker = port->idle[at];
    for (port->idle_count -= 1; at < port->idle_count; at++) {
        port->idle[at] = port->idle[at + 1];
    }
    return checker;
}

static void checker_release(struct msy_checker *base)
{
    struct checker_port *port = (struct checker_port *)(void *)base->port;
    (void)pthread_mutex_lock(&port->lock);
    struct checker *oldest =
        port->idle_count == CHECKERS_IDLE_MAX ? checker_take_idle(port, 0) : NULL;
    port->idle[port->idle_count++] = (struct checker *)(void *)base;
    (void)pthread_mutex_unlock(&port->lock);
    if (oldest != NULL) {
        checker_free(oldest);
    }
}

static meshsync_status checker_acquire(const struct msy_view *view, meshsync_bytes rules,
                                       struct msy_checker **out)
{
    struct checker_port *port = (struct checker_port *)(void *)view->rules;
    struct checker *checker = NULL;
    (void)pthread_mutex_lock(&port->lock);
    for (uint32_t i = port->idle_count; i > 0 && checker == NULL; i--) {
        const struct checker *idle = port->idle[i - 1];
        if (idle->space == view->space && strcmp(idle->name, view->schema.name) == 0 &&
            msy_bytes_equal(msy_bytes(idle->rules, idle->rules_len), rules)) {
            checker = checker_take_idle(port, i - 1);
        }
    }
    (void)pthread_mutex_unlock(&port->lock);
    const meshsync_status status =
        checker != NULL ? MESHSYNC_OK : checker_new(port, view, rules, &checker);
    *out = NULL;
    if (checker != NULL && checker->compiled == NULL) {
        checker_release(&checker->base);
    } else if (checker != NULL) {
        checker->base.reason.message[0] = '\0';
        checker->writers_count = 0;
        *out = &checker->base;
    }
    return status;
}

/* ---- Decoding ---- */

/* Decodes a path into slot->parts, and returns the number of parts. */
static size_t checker_split(struct checker_slot *slot, meshsync_bytes path)
{
    size_t count = 0;
    if (path.len >= 2 && memchr(path.data, 0, path.len - 2) == NULL) { /* One part, no escapes. */
        slot->parts[0] = msy_bytes(path.data, path.len - 2);
        return 1;
    }
    for (uint8_t *at = slot->parts_bytes;
         count < MESHSYNC_PATH_PARTS_MAX && msy_path_next(&path, at, &slot->parts[count]);
         count++) {
        at += slot->parts[count].len;
    }
    return count;
}

static void checker_set_key(struct checker_slot *slot, const struct msy_layout *layout,
                            meshsync_bytes key)
{
    size_t count = 0;
    if (layout != NULL && layout->key_count > 0 && key.len <= sizeof slot->key_bytes &&
        msy_key_split(key, slot->key_bytes, slot->key, &count) && count == layout->key_count) {
        for (size_t i = 0; i < count; i++) {
            slot->key[i].name = layout->key[i].name;
        }
        slot->candidate.key = slot->key;
        slot->candidate.key_count = count;
    }
}

/* Makes slot->cell the value. */
static meshsync_status checker_decode_cell(struct checker_slot *slot, const meshsync_value *value,
                                           meshsync_error *error)
{
    const struct msy_catalog *catalog = slot->reader.catalog;
    struct msy_arena *arena = &slot->reader.arena;
    meshsync_cell *cell = &slot->cell;
    msy_arena_reset(arena);
    const meshsync_status status = msy_cell_from_value(value, arena, cell, error);
    const uint32_t at =
        slot->candidate.fields.parts_count == 1 &&
                (value->type == MESHSYNC_VALUE_FLOAT || catalog->has_fields || catalog->has_python)
            ? msy_name_index_find(&catalog->index, slot->parts[1])
            : MSY_NAME_ABSENT;
    if (status != MESHSYNC_OK || at == MSY_NAME_ABSENT) {
        return status == MESHSYNC_OK ? msy_cell_infer(cell, arena, error) : status;
    }
    /* The field does not record the width of a float, or that an old integer is a time. */
    meshsync_status typed = msy_row_begin(&slot->reader, slot->parts[0], error);
    if (typed == MESHSYNC_OK &&
        (typed = msy_row_from_field(&slot->reader, slot->parts[1], value, error)) == MESHSYNC_OK) {
        *cell = slot->reader.cells[at];
    }
    return typed;
}

/* Fills slot->candidate. Returns E_REFUSED if the value has no form that rules can describe. */
static meshsync_status checker_decode_exact(struct checker_slot *slot, struct msy_table_view at,
                                            meshsync_bytes path, const meshsync_sibling *value,
                                            meshsync_error *reason)
{
    struct msy_row_reader *reader = &slot->reader;
    meshsync_status status = msy_catalog_refresh(reader->catalog, at, reason);
    const size_t parts = checker_split(slot, path);
    if (status != MESHSYNC_OK || parts == 0) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_STORE_CORRUPT;
    }
    slot->candidate = (meshsync_candidate){
        .cells = &slot->cell, .cells_count = 1, .fields = {slot->parts + 1, parts - 1}};
    const struct msy_layout *key = msy_catalog_key(reader->catalog);
    if (parts == 1 && (status = msy_row_begin(reader, slot->parts[0], reason)) == MESHSYNC_OK) {
        status = msy_row_from_value(reader, at, &value->value, value->lsn, reason);
    }
    if (status == MESHSYNC_OK && parts == 1 && reader->is_row) {
        slot->candidate.form = MESHSYNC_CANDIDATE_ROW;
        slot->candidate.cells = reader->cells;
        slot->candidate.cells_count = reader->count;
        key = reader->layout != NULL && reader->layout->key_count > 0 ? reader->layout : key;
    } else if (status == MESHSYNC_OK) {
        status = checker_decode_cell(slot, &value->value, reason);
    }
    slot->candidate.reserved = reader->catalog->slots_count == 0;
    checker_set_key(slot, key, slot->parts[0]);
    return status == MESHSYNC_E_TYPE || status == MESHSYNC_E_LIMIT ? MESHSYNC_E_REFUSED : status;
}

/* A nested dict with a NaN or a time has no exact cell, but need not break any rule. */
static meshsync_status checker_decode(struct checker_slot *slot, struct msy_table_view at,
                                      meshsync_bytes path, const meshsync_sibling *value,
                                      meshsync_error *reason)
{
    msy_arena_reset(&slot->nearest);
    meshsync_status status = checker_decode_exact(slot, at, path, value, reason);
    if (status != MESHSYNC_E_REFUSED || value->value.type != MESHSYNC_VALUE_MSGPACK) {
        return status;
    }
    meshsync_sibling nearest = {.value.type = MESHSYNC_VALUE_JSON};
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    if (msy_row_open(&value->value, id, &nearest.value.bytes)) {
        return status;
    }
    status = msy_msgpack_nearest_json(value->value.bytes, slot->nan_as, &slot->nearest,
                                      &nearest.value.bytes);
    return status == MESHSYNC_OK            ? checker_decode_exact(slot, at, path, &nearest, reason)
           : status == MESHSYNC_E_NO_MEMORY ? status
                                            : MESHSYNC_E_REFUSED;
}

/* ---- Stored values ---- */

/* Gives a candidate the current names. Returns E_END for the field of a dropped column. */
static meshsync_status checker_show(struct checker *checker, struct checker_slot *slot)
{
    struct msy_catalog *catalog = &checker->catalog;
    meshsync_candidate *candidate = &slot->candidate;
    if (checker->followed != catalog->builds && checker->validator->follow != NULL) {
        checker->followed = catalog->builds;
        msy_call_rules_follow(checker->validator, checker->compiled, catalog->names.items,
                              catalog->names.count);
    }
    if (!catalog->translates) {
        return MESHSYNC_OK;
    }
    if (candidate->form != MESHSYNC_CANDIDATE_VALUE) {
        return msy_names_show_cells(catalog, &slot->nearest, &candidate->cells,
                                    &candidate->cells_count);
    }
    const uint32_t at = candidate->fields.parts_count > 0
                            ? msy_name_index_find(&catalog->index, slot->parts[1])
                            : MSY_NAME_ABSENT;
    if (at != MSY_NAME_ABSENT && catalog->slots[at].shown == NULL) {
        return MESHSYNC_E_END;
    }
    slot->parts[1] =
        at != MSY_NAME_ABSENT ? msy_key_name(catalog->slots[at].shown) : slot->parts[1];
    return MESHSYNC_OK;
}

static meshsync_status checker_call(struct checker *checker, meshsync_error *reason)
{
    const meshsync_status status = checker_show(checker, &checker->slots[0]);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    if (reason != NULL) {
        reason->message[0] = '\0';
        reason->message[MSY_ERROR_REASON_AT] =
            MESHSYNC_REASON_NONE; /* A validator need not set it. */
    }
    return checker_status(msy_call_rules_check(checker->validator, checker->compiled,
                                               &checker->slots[0].candidate, reason));
}

static meshsync_status checker_check(struct msy_checker *base, struct msy_view *view,
                                     meshsync_bytes path, const meshsync_sibling *value,
                                     meshsync_error *reason)
{
    struct checker *checker = (struct checker *)(void *)base;
    const meshsync_status status = checker_decode(
        &checker->slots[0], (struct msy_table_view){view, NULL}, path, value, reason);
    return status == MESHSYNC_OK ? checker_call(checker, reason) : status;
}

/* Replaces the id of a writer with the id under which the rules list it. */
static meshsync_status checker_listed_id(struct checker *checker, const struct msy_view *view,
                                         uint8_t device[MESHSYNC_NODE_ID_BYTES])
{
    const struct checker_port *port = (const struct checker_port *)(void *)checker->base.port;
    struct msy_key_chain chain;
    if (msy_call_rules_unlisted(checker->validator, checker->compiled, device) == 0) {
        return MESHSYNC_OK;
    }
    for (size_t i = 0; i < checker->writers_count && i < CHECKER_WRITERS_MAX; i++) {
        if (memcmp(checker->writers[i].device, device, MESHSYNC_NODE_ID_BYTES) == 0) {
            memcpy(device, checker->writers[i].listed, MESHSYNC_NODE_ID_BYTES);
            return MESHSYNC_OK;
        }
    }
    const meshsync_status status =
        msy_device_keys_in(port->node, view->txn, view->space, device, MSY_KEYS_FROM_GIVEN, &chain);
    if (status != MESHSYNC_OK) {
        return checker_status(status);
    }
    struct checker_writer *writer =
        &checker->writers[checker->writers_count++ % CHECKER_WRITERS_MAX];
    memcpy(writer->device, device, sizeof writer->device);
    for (uint32_t i = 1; i < chain.count; i++) {
        if (msy_call_rules_unlisted(checker->validator, checker->compiled, chain.keys[i]) == 0) {
            memcpy(device, chain.keys[i], MESHSYNC_NODE_ID_BYTES);
            break;
        }
    }
    memcpy(writer->listed, device, sizeof writer->listed);
    return MESHSYNC_OK;
}

static meshsync_status checker_compare(struct msy_checker *base, struct msy_view *view,
                                       meshsync_bytes path, const meshsync_sibling pair[2],
                                       int32_t *order)
{
    struct checker *checker = (struct checker *)(void *)base;
    struct checker_slot *slots = checker->slots;
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        status =
            checker_decode(&slots[i], (struct msy_table_view){view, NULL}, path, &pair[i], NULL);
        if (status == MESHSYNC_OK && checker_show(checker, &slots[i]) == MESHSYNC_E_NO_MEMORY) {
            status = MESHSYNC_E_NO_MEMORY;
        }
        memcpy(slots[i].device, pair[i].device, sizeof slots[i].device);
        status = status == MESHSYNC_OK ? checker_listed_id(checker, view, slots[i].device) : status;
        slots[i].candidate.device = slots[i].device;
    }
    *order = status == MESHSYNC_OK && checker->validator->compare != NULL
                 ? msy_call_rules_compare(checker->validator, checker->compiled,
                                          &slots[0].candidate, &slots[1].candidate)
                 : 0;
    return status;
}

/* ---- Writes ---- */

static meshsync_status checker_load(meshsync_space *space, struct msy_view *view,
                                    struct msy_store_txn *read, meshsync_bytes collection,
                                    meshsync_error *error)
{
    view->txn = read;
    view->space = msy_space_in(read, space->number);
    view->schema_known = view->checker_known = false;
    meshsync_status status = msy_view_schema(view, collection, error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        view->schema = (struct msy_schema){.type = MESHSYNC_REGISTER};
        memcpy(view->schema.name, collection.data, collection.len);
    } else if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_filter_load(view);
    if (status == MESHSYNC_OK && view->checker != NULL) {
        view->stamp = 0;
        return msy_catalog_refresh(&((struct checker *)(void *)view->checker)->catalog,
                                   (struct msy_table_view){view, NULL}, error);
    }
    return status == MESHSYNC_OK ? status : msy_filter_fail(view, status, error);
}

meshsync_status msy_checker_current(meshsync_space *space, struct msy_view **view,
                                    meshsync_bytes collection, struct msy_checker **checker,
                                    meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_rules_port *port = atomic_load(&node->rules);
    struct msy_store_txn *read = NULL;
    *checker = NULL;
    if (*view != NULL && (*view)->checker_known &&
        msy_bytes_equal(collection, msy_key_name((*view)->schema.name))) {
        *checker = (*view)->checker;
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_node_begin_read(node, &read, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (*view == NULL) {
        *view = (struct msy_view *)msy_new(&node->alloc, sizeof **view);
        status = *view == NULL ? MESHSYNC_E_NO_MEMORY
                               : msy_view_init(*view, &node->alloc, read, NULL, 0, NULL);
    }
    if (status == MESHSYNC_OK) {
        (*view)->rules = port;
        status = checker_load(space, *view, read, collection, error);
        *checker = status == MESHSYNC_OK ? (*view)->checker : NULL;
        (*view)->txn = NULL; /* An idle transaction must not hold back the store. */
    } else {
        (void)msy_fail(error, status, "reading the rules: %s", meshsync_strerror(status));
    }
    msy_node_end_read(read);
    return status;
}

static meshsync_status checker_refuse(const char *collection, meshsync_bytes key,
                                      meshsync_status status, const meshsync_error *reason,
                                      meshsync_error *error)
{
    char text[MSY_KEY_DESCRIPTION_BYTES];
    return msy_fail_because(
        error, status,
        status == MESHSYNC_E_REFUSED ? msy_checker_reason(reason) : MESHSYNC_REASON_NONE,
        "key \"%s\" %s the rules of \"%s\": %s", msy_key_describe(key, text),
        status == MESHSYNC_E_REFUSED ? "breaks" : "cannot be checked against", collection,
        status == MESHSYNC_E_REFUSED ? reason->message : meshsync_strerror(status));
}

static meshsync_status checker_check_put(meshsync_txn *txn, const struct msy_intent *put,
                                         meshsync_error *error)
{
    struct msy_checker *base = NULL;
    meshsync_sibling value = {.lsn = 0};
    meshsync_error reason;
    meshsync_status status =
        msy_checker_current(txn->space, &txn->rules_view, put->collection, &base, error);
    if (base == NULL || (status = msy_node_begin_read(txn->work.node, &txn->rules_view->txn,
                                                      error)) != MESHSYNC_OK) {
        return status;
    }
    struct checker *checker = (struct checker *)(void *)base;
    const struct msy_table_view at = {txn->rules_view, txn};
    /* Check the encoded value, because readers will. */
    (void)msy_value_decode_timed(put->payload, &value.value);
    status = checker_decode(&checker->slots[0], at, put->path, &value, &reason);
    status = status == MESHSYNC_OK ? checker_call(checker, &reason) : status;
    msy_node_end_read(at.view->txn);
    at.view->txn = NULL;
    return status == MESHSYNC_OK
               ? status
               : checker_refuse(checker->name, checker->slots[0].parts[0], status, &reason, error);
}

meshsync_status msy_checker_check_row(struct msy_checker *checker,
                                      const struct msy_checked_row *row, meshsync_error *error)
{
    struct checker *own = (struct checker *)(void *)checker;
    struct checker_slot *slot = &own->slots[0];
    meshsync_candidate *candidate = &slot->candidate;
    msy_arena_reset(&slot->nearest);
    const meshsync_cell *cells = row->cells;
    if (row->writer != NULL && row->writer->translates) {
        meshsync_cell *stored = msy_arena_take(&slot->nearest, (row->count + 1) * sizeof *stored);
        if (stored == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        for (uint32_t i = 0; i < row->count; i++) {
            stored[i] = cells[i];
            stored[i].name = msy_names_stored(row->writer, cells[i].name);
        }
        cells = stored;
    }
    *candidate = (meshsync_candidate){.cells = cells,
                                      .cells_count = row->count,
                                      .form = row->partial ? MESHSYNC_CANDIDATE_COLUMNS
                                                           : MESHSYNC_CANDIDATE_ROW};
    checker_set_key(slot, row->key_layout, row->key);
    meshsync_status status = row->by_column ? MESHSYNC_OK : checker_call(own, error);
    for (uint32_t i = 0; row->by_column && i < row->count && status == MESHSYNC_OK; i++) {
        slot->parts[1] = msy_key_name(cells[i].name);
        candidate->form = MESHSYNC_CANDIDATE_VALUE;
        candidate->fields = (meshsync_path){slot->parts + 1, 1};
        candidate->cells = &cells[i];
        candidate->cells_count = 1;
        status = checker_call(own, error);
    }
    return status;
}

meshsync_status msy_checker_check_write(meshsync_txn *txn, const char *table,
                                        const struct msy_checked_row *row, meshsync_error *error)
{
    struct msy_checker *checker = NULL;
    meshsync_error reason;
    meshsync_status status =
        msy_checker_current(txn->space, &txn->rules_view, msy_key_name(table), &checker, error);
    return checker == NULL || (status = msy_checker_check_row(checker, row, &reason)) == MESHSYNC_OK
               ? status
               : checker_refuse(table, row->key, status, &reason, error);
}

/* ---- The port ---- */

static void checker_port_free(struct msy_rules_port *base)
{
    struct checker_port *port = (struct checker_port *)(void *)base;
    for (uint32_t i = 0; i < port->idle_count; i++) {
        checker_free(port->idle[i]);
    }
    (void)pthread_mutex_destroy(&port->lock);
    msy_free(port->alloc, port, sizeof *port);
}

struct msy_rules_port *msy_checker_port_new(meshsync_node *node,
                                            const meshsync_validator *validator)
{
    struct checker_port *port = (struct checker_port *)msy_new(&node->alloc, sizeof *port);
    if (port == NULL || pthread_mutex_init(&port->lock, NULL) != 0) {
        msy_free(&node->alloc, port, sizeof *port);
        return NULL;
    }
    port->base = (struct msy_rules_port){checker_acquire, checker_release,   checker_check,
                                         checker_compare, checker_check_put, checker_port_free};
    port->node = node;
    port->alloc = &node->alloc;
    port->validator = *validator;
    return &port->base;
}
