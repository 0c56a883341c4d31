/* SPDX-License-Identifier: Apache-2.0 */
/* Derives the current names of columns from the records that rename and drop them. */
#include "table/column_names.h"

#include <stdio.h>

#include "base/dynamic_array.h"
#include "table/catalog.h"

enum { NAMES_SHOWN_BYTES = 40, NAMES_SUFFIX_BYTES = 12 };

void msy_names_clear(struct msy_column_names *names, struct msy_alloc *alloc)
{
    msy_free(alloc, names->items, names->cap * sizeof *names->items);
    msy_name_index_fini(&names->by_name, alloc);
    msy_name_index_fini(&names->by_stored, alloc);
    msy_layout_free(names->stored_declared);
    msy_layout_free(names->shown_declared);
    msy_arena_fini(&names->arena);
    *names = (struct msy_column_names){.count = 0};
    msy_arena_init(&names->arena, alloc);
}

/* ---- Looking up ---- */

static uint32_t names_at(const struct msy_name_index *index, const char *name)
{
    return index->count > 0 ? msy_name_index_find(index, msy_key_name(name)) : MSY_NAME_ABSENT;
}

const meshsync_column_name *msy_names_find(const struct msy_catalog *catalog, const char *name)
{
    const uint32_t at = names_at(&catalog->names.by_name, name);
    return at != MSY_NAME_ABSENT ? &catalog->names.items[at] : NULL;
}

const char *msy_names_current(const struct msy_catalog *catalog, const char *stored)
{
    const uint32_t at = names_at(&catalog->names.by_stored, stored);
    return at != MSY_NAME_ABSENT ? catalog->names.items[at].current : stored;
}

const char *msy_names_stored(const struct msy_catalog *catalog, const char *name)
{
    const meshsync_column_name *found = catalog->translates ? msy_names_find(catalog, name) : NULL;
    return found != NULL ? found->stored : name;
}

bool msy_names_ever(const struct msy_catalog *catalog, enum msy_alteration_kind kind,
                    const char *stored)
{
    bool found = false;
    for (uint32_t i = 0; i < catalog->alterations.count && !found; i++) {
        const struct msy_alteration *record = &catalog->alterations.items[i];
        found = record->kind == kind && msy_bytes_equal(record->subject, msy_key_name(stored));
    }
    return found;
}

const char *msy_names_label(const struct msy_catalog *catalog, const char *stored)
{
    const uint32_t at = names_at(&catalog->names.by_stored, stored);
    return at != MSY_NAME_ABSENT ? catalog->names.items[at].name : stored;
}

static meshsync_status names_refuse(const struct msy_catalog *catalog,
                                    const meshsync_column_name *former, meshsync_error *error)
{
    char name[NAMES_SHOWN_BYTES], current[NAMES_SHOWN_BYTES];
    const bool renamed = former->current != NULL;
    msy_text_escape(former->name, name, sizeof name);
    msy_text_escape(renamed ? former->current : "", current, sizeof current);
    return msy_fail(error, MESHSYNC_E_INVALID,
                    "table \"%s\": column \"%s\" was %s%s%s, or reuse the name with add_column",
                    catalog->name, name, renamed ? "renamed to \"" : "dropped", current,
                    renamed ? "\": use that name" : ": leave it out");
}

static bool names_is_former(const meshsync_column_name *item)
{
    return item != NULL && (item->current == NULL || strcmp(item->current, item->name) != 0);
}

static bool names_drops(const struct msy_alteration *record)
{
    return record->kind == (record->active ? MSY_ALTER_DROP : MSY_ALTER_ADD);
}

bool msy_names_is_dropped(const struct msy_catalog *catalog, const char *stored)
{
    bool dropped = false;
    for (uint32_t i = 0; i < catalog->alterations.count && !dropped; i++) {
        const struct msy_alteration *record = &catalog->alterations.items[i];
        dropped = names_drops(record) && msy_bytes_equal(record->subject, msy_key_name(stored));
    }
    return dropped;
}

meshsync_status msy_names_for_write(const struct msy_catalog *catalog, const char *name,
                                    bool has_value, const char **stored, meshsync_error *error)
{
    const meshsync_column_name *found = catalog->translates ? msy_names_find(catalog, name) : NULL;
    *stored = found != NULL ? found->stored : name;
    if (has_value && found != NULL && msy_names_is_dropped(catalog, *stored)) {
        return names_refuse(catalog, &(meshsync_column_name){.name = name}, error);
    }
    return names_is_former(found) &&
                   (catalog->given == NULL ||
                    msy_layout_find(catalog->given, msy_key_name(name)) == MSY_NAME_ABSENT)
               ? names_refuse(catalog, found, error)
               : MESHSYNC_OK;
}

static bool names_in_key(const struct msy_catalog *catalog, const char *name)
{
    const uint32_t at =
        catalog->keys_count > 0 ? names_at(&catalog->keys[0]->index, name) : MSY_NAME_ABSENT;
    return at != MSY_NAME_ABSENT && at >= catalog->keys[0]->columns_count;
}

const char *msy_names_unused(struct msy_catalog *catalog, const char *name)
{
    char text[MESHSYNC_COLUMN_NAME_BYTES_MAX / 2]; /* A stack frame has at most 4 KiB. */
    const char *stem = strlen(name) < sizeof text - NAMES_SUFFIX_BYTES ? name : "column";
    unsigned number = 2;
    do {
        (void)snprintf(text, sizeof text, "%s_%u", stem, number++);
    } while (names_at(&catalog->index, text) != MSY_NAME_ABSENT ||
             msy_names_find(catalog, text) != NULL || names_in_key(catalog, text));
    return msy_alterations_intern(&catalog->alterations, msy_key_name(text));
}

/* ---- Resolving ---- */

static bool names_add(struct msy_catalog *catalog, meshsync_column_name item)
{
    struct msy_column_names *names = &catalog->names;
    const uint32_t at = names->count;
    if (item.name == NULL ||
        !msy_array_grow(catalog->alloc, &names->items, &names->cap, at + 1, sizeof item)) {
        return false;
    }
    names->items[names->count++] = item;
    return msy_name_index_add(&names->by_name, catalog->alloc, msy_key_name(item.name), at) !=
               MESHSYNC_E_NO_MEMORY &&
           msy_name_index_add(&names->by_stored, catalog->alloc, msy_key_name(item.stored), at) !=
               MESHSYNC_E_NO_MEMORY;
}

static bool names_lists(const struct msy_catalog *catalog, const char *stored)
{
    return names_at(&catalog->names.by_stored, stored) != MSY_NAME_ABSENT;
}

/* Gives a column its current name. Nodes may have given one name to several columns. */
static bool names_assign(struct msy_catalog *catalog, const char *stored, const char *name)
{
    if (msy_names_find(catalog, name) != NULL || names_in_key(catalog, name)) {
        name = msy_names_unused(catalog, name);
    }
    return names_add(catalog, (meshsync_column_name){name, name, stored});
}

/* Returns the slot of a record's column, or NULL. */
static struct msy_field *names_slot(const struct msy_catalog *catalog,
                                    const struct msy_alteration *record)
{
    const uint32_t at = msy_name_index_find(&catalog->index, record->subject);
    return record->kind < MSY_ALTER_CANCEL && at != MSY_NAME_ABSENT ? &catalog->slots[at] : NULL;
}

static bool names_add_current(struct msy_catalog *catalog)
{
    const struct msy_alterations *all = &catalog->alterations;
    bool good = true;
    for (uint32_t i = 0; i < all->count; i++) {
        struct msy_field *slot = names_slot(catalog, &all->items[i]);
        if (slot != NULL) {
            slot->altered = true;
            slot->dropped |= names_drops(&all->items[i]);
        }
    }
    for (uint32_t i = 0; i < all->count && good; i++) {
        const struct msy_field *slot = names_slot(catalog, &all->items[i]);
        if (slot != NULL && all->items[i].active && !slot->dropped &&
            !names_lists(catalog, slot->name)) {
            good = names_assign(catalog, slot->name, (const char *)all->items[i].name.data);
        }
    }
    for (uint32_t i = 0; i < catalog->slots_count && good; i++) {
        const struct msy_field *slot = &catalog->slots[i];
        if (!slot->dropped && !names_lists(catalog, slot->name) &&
            (slot->altered || msy_names_find(catalog, slot->name) != NULL)) {
            good = names_assign(catalog, slot->name, slot->name);
        }
    }
    return good;
}

static bool names_add_former(struct msy_catalog *catalog, const struct msy_field *slot,
                             const char *name)
{
    const meshsync_column_name *found = msy_names_find(catalog, name);
    const uint32_t other = names_at(&catalog->index, name);
    if (found != NULL ? found->stored == slot->name
                      : other != MSY_NAME_ABSENT && !catalog->slots[other].altered) {
        return true;
    }
    const char *current = slot->dropped ? NULL : msy_names_current(catalog, slot->name);
    return names_add(catalog, (meshsync_column_name){name, current, slot->name});
}

meshsync_status msy_names_resolve(struct msy_catalog *catalog)
{
    const struct msy_alterations *all = &catalog->alterations;
    bool good = names_add_current(catalog);
    for (uint32_t i = 0; i < all->count && good; i++) {
        const struct msy_field *slot = names_slot(catalog, &all->items[i]);
        good =
            slot == NULL || names_add_former(catalog, slot, (const char *)all->items[i].name.data);
    }
    for (uint32_t i = 0; i < catalog->slots_count && good; i++) {
        const struct msy_field *slot = &catalog->slots[i];
        good = !slot->altered || names_add_former(catalog, slot, slot->name);
    }
    catalog->translates = catalog->naming != MESHSYNC_NAMING_STORED && catalog->names.count > 0;
    return good ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

/* ---- Translating ---- */

static bool names_show_columns(const struct msy_catalog *catalog, struct msy_arena *arena,
                               const meshsync_column **columns, size_t *count)
{
    meshsync_column *shown = msy_arena_take(arena, (*count + 1) * sizeof *shown);
    size_t kept = 0;
    for (size_t i = 0; shown != NULL && i < *count; i++) {
        shown[kept] = (*columns)[i];
        shown[kept].name = msy_names_current(catalog, shown[kept].name);
        kept += shown[kept].name != NULL;
    }
    *columns = shown;
    *count = kept;
    return shown != NULL;
}

/* Makes the declared former names the current ones of this catalog. */
static void names_keep_declared(struct msy_catalog *catalog)
{
    const struct msy_column_names *names = &catalog->names;
    for (uint32_t i = 0; i < catalog->given->columns_count; i++) {
        const meshsync_column_name *found =
            msy_names_find(catalog, catalog->given->columns[i].name);
        for (uint32_t k = 0; found != NULL && k < names->count; k++) {
            meshsync_column_name *item = &names->items[k];
            item->current = item->stored == found->stored ? found->name : item->current;
        }
    }
}

meshsync_status msy_names_declare(struct msy_catalog *catalog, meshsync_error *mismatch)
{
    struct msy_column_names *names = &catalog->names;
    const struct msy_layout *given = catalog->given;
    const struct msy_columns key = {given->key, given->key_count};
    meshsync_column *items =
        msy_arena_take(&names->arena, (given->columns_count + 1) * sizeof *items);
    struct msy_columns columns = {items, 0};
    struct msy_name_index seen = {.count = 0};
    meshsync_status status = items != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; i < given->columns_count && status == MESHSYNC_OK; i++) {
        const meshsync_column_name *found = msy_names_find(catalog, given->columns[i].name);
        const char *stored = found != NULL ? found->stored : given->columns[i].name;
        const uint32_t first = names_at(&seen, stored);
        if (first == MSY_NAME_ABSENT) {
            items[columns.count++] = (meshsync_column){stored, given->columns[i].type};
            status = msy_name_index_add(&seen, catalog->alloc, msy_key_name(stored), i);
        } else if (names_is_former(found) ||
                   (found = msy_names_find(catalog, given->columns[first].name)) != NULL) {
            (void)names_refuse(catalog, found, mismatch);
        }
    }
    msy_name_index_fini(&seen, catalog->alloc);
    if (status == MESHSYNC_OK) {
        status = msy_layout_new(catalog->alloc, columns, key, &names->stored_declared, NULL);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    catalog->declared = names->stored_declared;
    if (catalog->naming == MESHSYNC_NAMING_DECLARED) {
        names_keep_declared(catalog);
    }
    return names_show_columns(catalog, &names->arena, &columns.items, &columns.count)
               ? msy_layout_new(catalog->alloc, columns, key, &names->shown_declared, NULL)
               : MESHSYNC_E_NO_MEMORY;
}

meshsync_status msy_names_show_info(const struct msy_catalog *catalog, struct msy_arena *arena,
                                    meshsync_table_info *info)
{
    for (size_t i = info->columns_count - info->untyped_count; i < info->columns_count; i++) {
        info->untyped_count -= msy_names_current(catalog, info->columns[i].name) == NULL;
    }
    if (!names_show_columns(catalog, arena, &info->columns, &info->columns_count) ||
        !names_show_columns(catalog, arena, &info->tentative, &info->tentative_count)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    info->clashes = 0;
    for (size_t i = 1, repeats = 0; i < info->columns_count; i++) {
        repeats = strcmp(info->columns[i - 1].name, info->columns[i].name) == 0 ? repeats + 1 : 0;
        info->clashes += repeats == 1;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_names_finish(struct msy_catalog *catalog)
{
    struct msy_column_names *names = &catalog->names;
    for (uint32_t i = 0, place = 0; i < catalog->slots_count; i++) {
        struct msy_field *slot = &catalog->slots[i];
        slot->shown = catalog->translates ? msy_names_current(catalog, slot->name) : slot->name;
        slot->place = slot->shown != NULL ? place++ : MSY_NAME_ABSENT;
        names->dropped_count += slot->shown == NULL && !msy_catalog_is_untyped(catalog, i);
    }
    names->info = (meshsync_table_info){.columns = catalog->columns,
                                        .columns_count = catalog->columns_count,
                                        .clashes = catalog->clashes,
                                        .untyped_count = catalog->untyped_count,
                                        .tentative = catalog->tentative,
                                        .tentative_count = catalog->tentative_count};
    return catalog->translates ? msy_names_show_info(catalog, &names->arena, &names->info)
                               : MESHSYNC_OK;
}

meshsync_status msy_names_show_cells(struct msy_catalog *catalog, struct msy_arena *arena,
                                     const meshsync_cell **cells, size_t *count)
{
    meshsync_cell *shown = msy_arena_take(arena, (*count + 1) * sizeof *shown);
    size_t kept = 0;
    for (size_t i = 0; shown != NULL && i < *count; i++) {
        const char *name = (*cells)[i].name;
        const bool in_order =
            i < catalog->slots_count &&
            (name == catalog->slots[i].name || strcmp(name, catalog->slots[i].name) == 0);
        const uint32_t at = in_order ? (uint32_t)i : names_at(&catalog->index, name);
        if (at != MSY_NAME_ABSENT) {
            name = catalog->slots[at].shown;
        } else if (msy_names_find(catalog, name) != NULL &&
                   (name = msy_names_unused(catalog, name)) == NULL) {
            return MESHSYNC_E_NO_MEMORY; /* An undeclared member yields its name to a column. */
        }
        shown[kept] = (*cells)[i];
        shown[kept].name = name;
        kept += name != NULL;
    }
    *cells = shown;
    *count = kept;
    return shown != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}
