/* SPDX-License-Identifier: Apache-2.0 */
/* Presents cells, rows, map fields and JSON in the one data model of JSON Schema. */
#ifndef MSY_ML_RULES_DATUM_H
#define MSY_ML_RULES_DATUM_H

#include <jansson.h>
#include <meshsync/rules.h>
#include <string.h>

#include "base/cell_kinds.h"
#include "ml/common/common.h"
#include "ml/rules/large_json.h"

/* An arbitrary number for meshsync_validator.nan_as. */
#define MSY_DATUM_NAN (-0x1.fff5a3c96e1b7p1023)

/* The bits follow the order of msy_ruleset_type_names (schema.h). */
enum msy_json_type {
    MSY_JSON_NULL = 1,
    MSY_JSON_BOOLEAN = 2,
    MSY_JSON_INTEGER = 4,
    MSY_JSON_NUMBER = 8,
    MSY_JSON_STRING = 16,
    MSY_JSON_ARRAY = 32,
    MSY_JSON_OBJECT = 64,
    MSY_JSON_ANY = 127
};

/* A cell or a JSON value, as JSON Schema sees it. */
struct msy_datum {
    uint32_t type; /* One bit of enum msy_json_type. INTEGER means that `integer` is exact. */
    int32_t kind;  /* The kind of its cell, or 0. */
    int64_t integer;
    double real;                   /* Set for all numbers. NaN has the type NULL. */
    meshsync_bytes text;           /* A string. */
    const json_t *json;            /* An object or an array, unless a pointer below is set. */
    const meshsync_cell *list;     /* A list. */
    const meshsync_cell *members;  /* A struct or a map. `json` names keys other than strings. */
    const meshsync_candidate *row; /* A row, or the map `level` parts down a field's path. */
    size_t level;
};
void msy_datum_of_json(const json_t *json, struct msy_datum *datum);
/* A total order of scalars, in which 1 equals 1.0. */
int msy_datum_compare(const struct msy_datum *a, const struct msy_datum *b);

bool msy_datum_is_multiple(const struct msy_datum *number, const struct msy_datum *unit);
/* Does not look at children, except for those of a vector that was converted to JSON. */
bool msy_datum_is_finite(const struct msy_datum *datum);
/* A shortcut for embeddings. False means that the items decide. */
bool msy_datum_is_finite_vector(const struct msy_datum *datum);
/* True for an object of which only some members are known. */
bool msy_datum_is_partial(const struct msy_datum *datum);
size_t msy_datum_length(const struct msy_datum *array);
/* Returns E_EXISTS for equal items, or E_REFUSED if it cannot tell. Spends *steps. */
meshsync_status msy_datum_check_unique(const struct msy_datum *array, int64_t *steps);
/* Finds a column of a row or of its key. *place is where to look first, and is updated. */
static inline const meshsync_cell *msy_datum_column(const meshsync_candidate *row, const char *name,
                                                    size_t *place)
{
    const size_t count = row->form != MESHSYNC_CANDIDATE_VALUE ? row->cells_count : 0;
    for (size_t i = 0; i < row->key_count; i++) {
        if (strcmp(row->key[i].name, name) == 0) {
            return &row->key[i];
        }
    }
    if (*place < count && strcmp(row->cells[*place].name, name) == 0) {
        return &row->cells[*place];
    }
    for (size_t i = 0; i < count; i++) {
        if (strcmp(row->cells[i].name, name) == 0) {
            *place = i;
            return &row->cells[i];
        }
    }
    return NULL;
}

/* A member or an item that has not been read yet. An absent one has no pointers. */
struct msy_child {
    const meshsync_cell *cell;
    const json_t *json;
    const struct msy_unparsed *unparsed; /* An item of a large array. */
    const meshsync_candidate *map; /* Set for each part of a field's path. The last has a cell. */
    size_t level;
    bool typed; /* It belongs to a typed row or a struct, where null and absent are the same. */
};
/* The memory that the datum of a cell points to. */
struct msy_cell_memory {
    json_t *json;
    char text[64]; /* Holds any time or decimal. */
};
struct msy_child msy_child_find(const struct msy_datum *object, const char *name, size_t *place);
/* False for an absent member, and for an empty cell of a typed table. */
bool msy_child_is_given(const struct msy_child *child);
/* Returns E_REFUSED for a malformed value. The caller always releases memory->json. */
meshsync_status msy_child_read(const struct msy_child *child, struct msy_cell_memory *memory,
                               struct msy_datum *datum);

/* Visits the items of an array, or the given members of an object without its key columns. To
 * begin, set only `parent`. */
struct msy_walk {
    const struct msy_datum *parent;
    size_t next;
    void *iterator;
    meshsync_cell item;
    struct msy_json_span rest; /* Of a large array. */
    struct msy_unparsed unparsed;
    meshsync_bytes name; /* Its data is NULL for an item. */
    struct msy_child child;
};
bool msy_walk_next(struct msy_walk *walk);

/* A time, a time of day or a duration. A date is its midnight in UTC. */
struct msy_moment {
    int64_t us;
    int32_t ns, kind;
};
bool msy_moment_parse(meshsync_bytes text, struct msy_moment *moment);
int msy_moment_compare(const struct msy_moment *a, const struct msy_moment *b);

#endif
