/* SPDX-License-Identifier: Apache-2.0 */
/* Infers the lists and structs of a column from its JSON values. See shape.h. */
#include "reader/shape.h"

#include <stdlib.h>
#include <string.h>

#include "reader/column.h"

enum {
    SHAPE_MEMBERS_MAX = 256, /* Objects with more names than this use them as data. */
    SHAPE_NODES_MAX = 16384  /* Bounds the memory of a column. */
};

enum shape_form {
    SHAPE_BOOL = 1,
    SHAPE_NUMBER = 2,
    SHAPE_STRING = 4,
    SHAPE_ARRAY = 8,
    SHAPE_OBJECT = 16,
    SHAPE_KINDS = 31,
    SHAPE_FLOAT = 32,
    SHAPE_NOT_I8 = 64,
    SHAPE_NOT_U8 = 128,
    SHAPE_NOT_F8 = 256,
    SHAPE_NONFINITE = 512,
    SHAPE_WORD = 1024,   /* A string such as "NaN", which is a float if it is among numbers. */
    SHAPE_PRINTED = 2048 /* A float with more digits than an export would write. */
};

static unsigned shape_number(struct msy_json_span json)
{
    char number[CELL_NUMBER_BYTES_MAX];
    meshsync_cell cell;
    if (json.len >= sizeof number) {
        return SHAPE_FLOAT | SHAPE_NOT_F8;
    }
    memcpy(number, json.at, json.len);
    number[json.len] = '\0';
    if (strpbrk(number, "NI") != NULL) {
        return SHAPE_FLOAT | SHAPE_NONFINITE;
    }
    const bool integer = strpbrk(number, ".eE") == NULL;
    const enum msy_fit fit = number_fit(number);
    unsigned forms = fit == MSY_FIT_NONE      ? SHAPE_NOT_F8
                     : fit == MSY_FIT_PRINTED ? SHAPE_PRINTED
                                              : 0;
    forms |= !integer ? SHAPE_FLOAT : number[0] == '-' ? SHAPE_NOT_U8 : 0;
    if (integer && json.len > NUMBER_EXACT_DIGITS) {
        forms |= scalar_parse(number, MESHSYNC_KIND_I8, &cell) ? 0 : SHAPE_NOT_I8;
        forms |= scalar_parse(number, MESHSYNC_KIND_U8, &cell) ? 0 : SHAPE_NOT_U8;
    }
    return forms;
}

/* Finds or adds a member. Objects usually repeat their order, so the search starts at `next`.
 * Returns NULL if the node cannot be a struct. */
static struct shape_node *shape_member(struct shape *shape, struct shape_node *node,
                                       struct msy_json_span quoted, size_t next)
{
    char *name = malloc(quoted.len);
    size_t len = 0;
    if (name == NULL || !msy_json_decode(quoted, name, &len) || strlen(name) != len) {
        free(name);
        shape->lossy = true;
        return NULL;
    }
    for (size_t i = 0; i < node->count; i++) {
        struct shape_node *member = &node->members[(next + i) % node->count];
        if (strcmp(member->name, name) == 0) {
            free(name);
            return member;
        }
    }
    struct shape_node *more = ++shape->nodes <= SHAPE_NODES_MAX
                                  ? realloc(node->members, (node->count + 1) * sizeof *more)
                                  : NULL;
    if (more == NULL) {
        free(name);
        shape->lossy = true;
        return NULL;
    }
    node->members = more;
    more[node->count] = (struct shape_node){.name = name};
    return &more[node->count++];
}

static void shape_merge(struct shape *shape, struct shape_node *node, struct msy_json_span json,
                        bool numeric, uint32_t depth)
{
    struct msy_json_span quoted, value;
    const char first = json.len > 0 ? json.at[0] : 'n';
    if (first == '[' || first == '{') {
        node->forms |= first == '[' ? SHAPE_ARRAY : SHAPE_OBJECT;
        node->item = first == '[' && node->item == NULL ? calloc(1, sizeof *node) : node->item;
        shape->lossy |= depth == MESHSYNC_DEPTH_MAX || (first == '[' && node->item == NULL);
    } else if (first == '"' && !numeric) {
        node->forms |= word_is_nonfinite(json.at + 1, json.len - 2) ? SHAPE_WORD : SHAPE_STRING;
    } else if (first == 't' || first == 'f') {
        node->forms |= SHAPE_BOOL;
    } else if (first != 'n') {
        node->forms |= SHAPE_NUMBER | shape_number(json);
        shape->nonfinite |= (node->forms & SHAPE_NONFINITE) != 0;
    }
    while (first == '[' && !shape->lossy && msy_json_next(&json, NULL, &value)) {
        shape_merge(shape, node->item, value, numeric, depth + 1);
    }
    for (size_t i = 0; first == '{' && !shape->lossy && node->count <= SHAPE_MEMBERS_MAX &&
                       msy_json_next(&json, &quoted, &value);
         i++) {
        struct shape_node *member = shape_member(shape, node, quoted, i);
        if (member != NULL) {
            shape_merge(shape, member, value, numeric, depth + 1);
        }
    }
}

void shape_add(struct shape *shape, struct msy_json_span json, bool numeric)
{
    shape_merge(shape, &shape->root, json, numeric, 0);
}

const char *shape_format(const struct shape_node *node)
{
    unsigned forms = node->forms;
    if ((forms & SHAPE_WORD) != 0) {
        forms |= (forms & SHAPE_KINDS) == SHAPE_NUMBER ? SHAPE_FLOAT : SHAPE_STRING;
    }
    switch (forms & SHAPE_KINDS) {
    case 0: return "n";
    case SHAPE_BOOL: return "b";
    case SHAPE_STRING: return "u";
    case SHAPE_ARRAY: return "+l";
    case SHAPE_OBJECT: return node->count > 0 && node->count <= SHAPE_MEMBERS_MAX ? "+s" : NULL;
    case SHAPE_NUMBER:
        if ((forms & SHAPE_FLOAT) != 0) {
            /* JSON text keeps the digits of printed floats, but cannot hold NaN. */
            const bool as_text =
                (forms & (SHAPE_PRINTED | SHAPE_NONFINITE | SHAPE_WORD)) == SHAPE_PRINTED;
            return (forms & SHAPE_NOT_F8) == 0 && !as_text ? "g" : NULL;
        }
        return (forms & SHAPE_NOT_I8) == 0 ? "l" : (forms & SHAPE_NOT_U8) == 0 ? "L" : NULL;
    default: return NULL;
    }
}

/* `in_json` is true below a part that stays JSON text, which cannot hold NaN. */
static bool shape_holds(const struct shape_node *node, bool in_json)
{
    const bool json = in_json || shape_format(node) == NULL;
    bool holds = !json || (node->forms & SHAPE_NONFINITE) == 0;
    holds = holds && (in_json || !json || (node->forms & SHAPE_KINDS) != SHAPE_NUMBER);
    for (size_t i = 0; holds && i < node->count; i++) {
        holds = shape_holds(&node->members[i], json);
    }
    return holds && (node->item == NULL || shape_holds(node->item, json));
}

bool shape_is_typed(const struct shape *shape)
{
    return !shape->lossy && shape_format(&shape->root) != NULL && shape_holds(&shape->root, false);
}

bool shape_quote_nonfinite(struct msy_json_span json, struct text *out)
{
    bool good = true;
    bool in_string = false;
    out->len = 0;
    for (size_t at = 0, len = 1; good && at < json.len; at += len) {
        const char *next = json.at + at;
        const bool minus = next[0] == '-' && at + 1 < json.len && next[1] == 'I';
        const bool word = !in_string && (minus || next[0] == 'N' || next[0] == 'I');
        len = word              ? strlen(minus            ? "-Infinity"
                                         : next[0] == 'N' ? "NaN"
                                                          : "Infinity")
              : next[0] == '\\' ? 2
                                : 1;
        len = len < json.len - at ? len : json.len - at;
        in_string = in_string != (next[0] == '"');
        good = (!word || text_push(out, '"')) && text_append(out, next, len) &&
               (!word || text_push(out, '"'));
    }
    return good;
}

static void shape_free(struct shape_node *node)
{
    for (size_t i = 0; i < node->count; i++) {
        shape_free(&node->members[i]);
    }
    if (node->item != NULL) {
        shape_free(node->item);
    }
    free(node->item);
    free(node->members);
    free(node->name);
}

void shape_fini(struct shape *shape)
{
    shape_free(&shape->root);
}
