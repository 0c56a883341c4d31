/* SPDX-License-Identifier: Apache-2.0 */
/* Compares keys, types and declared columns with those of a catalog. */
#include <stdio.h>

#include "table/catalog.h"
#include "table/retype.h"

bool msy_catalog_same_key(const struct msy_layout *a, const struct msy_layout *b)
{
    const uint32_t count = a == NULL ? 0 : a->key_count;
    bool same = count == (b == NULL ? 0 : b->key_count);
    for (uint32_t i = 0; i < count && same; i++) {
        same = strcmp(a->key[i].name, b->key[i].name) == 0 &&
               msy_type_equal(&a->key[i].type, &b->key[i].type);
    }
    return same;
}

bool msy_catalog_moves_key(const struct msy_layout *a, const struct msy_layout *b)
{
    bool moves = false;
    for (uint32_t i = 0; a != NULL && b != NULL && i < a->key_count; i++) {
        for (uint32_t k = 0; k < b->key_count; k++) {
            moves = moves || (i != k && strcmp(a->key[i].name, b->key[k].name) == 0);
        }
    }
    return moves;
}

bool msy_catalog_has_key(const struct msy_catalog *catalog, const struct msy_layout *layout)
{
    bool has = false;
    for (uint32_t i = 0; i < catalog->keys_count && !has; i++) {
        has = msy_catalog_same_key(catalog->keys[i], layout);
    }
    return has;
}

bool msy_catalog_has_type(const struct msy_catalog *catalog, const struct msy_field *slot,
                          const meshsync_type *type)
{
    bool has = false;
    for (uint32_t i = 0; i < slot->types_count && !has; i++) {
        has = msy_type_equal(&catalog->columns[slot->first + i].type, type);
    }
    return has;
}

const struct msy_layout *msy_catalog_key(const struct msy_catalog *catalog)
{
    if (catalog->given != NULL && catalog->given->key_count > 0) {
        return catalog->given;
    }
    return catalog->keys_count > 0 ? catalog->keys[0] : NULL;
}

void msy_catalog_mismatch(struct msy_catalog *catalog, const char *what,
                          const meshsync_column *column, const char *instead)
{
    char name[64];
    char type[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    msy_text_escape(msy_names_label(catalog, column->name), name, sizeof name);
    (void)msy_fail(
        &catalog->mismatch, MESHSYNC_E_TYPE,
        "table \"%s\": %s \"%s\" cannot be %s, because %s; leave it out or drop the table",
        catalog->name, what, name, meshsync_type_format(&column->type, type), instead);
}

static void declared_check_key(struct msy_catalog *catalog)
{
    const struct msy_layout *declared = catalog->declared;
    char text[64 + MESHSYNC_TYPE_TEXT_BYTES_MAX + 64] = "its keys are strings";
    if (declared->key_count == 0 || msy_catalog_has_key(catalog, declared) ||
        (catalog->keys_count == 0 && !catalog->has_plain_keys)) {
        return;
    }
    if (catalog->keys_count > 0) {
        char name[32];
        char type[MESHSYNC_TYPE_TEXT_BYTES_MAX];
        const struct msy_layout *key = catalog->keys[0];
        msy_text_escape(key->key[0].name, name, sizeof name);
        (void)snprintf(text, sizeof text, "its key is %s: %s%s", name,
                       meshsync_type_format(&key->key[0].type, type),
                       key->key_count > 1 ? " and more" : "");
    }
    msy_catalog_mismatch(catalog, "the key", &declared->key[0], text);
}

void msy_catalog_apply_declared(struct msy_catalog *catalog)
{
    for (uint32_t i = 0; i < catalog->declared->columns_count; i++) {
        const meshsync_column *column = &catalog->declared->columns[i];
        struct msy_field *slot =
            &catalog->slots[msy_name_index_find(&catalog->index, msy_key_name(column->name))];
        /* A program that knows a column from before it was widened keeps working. */
        if (!msy_catalog_has_type(catalog, slot, &column->type) &&
            !msy_retype_replaced(catalog, slot, &column->type)) {
            char text[48 + MESHSYNC_TYPE_TEXT_BYTES_MAX];
            char type[MESHSYNC_TYPE_TEXT_BYTES_MAX];
            (void)snprintf(
                text, sizeof text, "its type is %s%s", meshsync_type_format(&slot->type, type),
                msy_retype_widens(&slot->type, &column->type) ? " (set widen to change it)" : "");
            msy_catalog_mismatch(catalog, "column", column, text);
        }
        slot->declared = true;
        slot->type = column->type;
    }
    declared_check_key(catalog);
}

uint32_t msy_catalog_shown_place(const struct msy_catalog *catalog, uint32_t place)
{
    const uint32_t untyped = catalog->untyped_count - (uint32_t)catalog->names.info.untyped_count;
    return place < catalog->slots_count ? catalog->slots[place].place
                                        : place - catalog->names.dropped_count - untyped;
}
