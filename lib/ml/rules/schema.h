/* SPDX-License-Identifier: Apache-2.0 */
/* A compiled JSON Schema. One thread at a time may use it, because checks update its caches. */
#ifndef MSY_ML_RULES_SCHEMA_H
#define MSY_ML_RULES_SCHEMA_H

#define PCRE2_CODE_UNIT_WIDTH 8
#include <jansson.h>
#include <meshsync/rules.h>
#include <pcre2.h>

#include "ml/common/common.h"

/* The bits follow the order of msy_ruleset_type_names. */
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
enum { MSY_JSON_TYPES = 7 };
extern const char *const msy_ruleset_type_names[MSY_JSON_TYPES];

/* minimum, exclusiveMinimum, maximum and exclusiveMaximum, in this order. */
enum { MSY_RULESET_BOUNDS = 4 };
extern const char *const msy_ruleset_bound_names[MSY_RULESET_BOUNDS];

/* A cell or a JSON value, as JSON Schema sees it. */
struct msy_datum {
    uint32_t type; /* One bit of enum msy_json_type. INTEGER means that `integer` is exact. */
    int32_t kind;  /* The kind of its cell, or 0. */
    int64_t integer;
    double real;               /* Set for all numbers. */
    meshsync_bytes text;       /* A string. */
    const json_t *json;        /* An object or an array, unless `list` is set. */
    const meshsync_cell *list; /* A list. */
};
void msy_datum_of_json(const json_t *json, struct msy_datum *datum);
/* A total order of scalars, in which 1 equals 1.0. */
int msy_datum_compare(const struct msy_datum *a, const struct msy_datum *b);

/* Codes and categories repeat, so each pattern remembers this many short strings that matched. */
enum { MSY_RULESET_MATCHES = 256 };

struct msy_member_rule {
    const char *name;
    struct msy_value_rule *rule; /* May be NULL. */
    size_t place;                /* Where the last row had this column. */
    bool required;
};

struct msy_value_rule {
    uint32_t types;      /* Mask of enum msy_json_type. */
    uint32_t bounds_set; /* Bit i is set if bounds[i] applies. */
    struct msy_datum bounds[MSY_RULESET_BOUNDS];
    double above,
        below; /* A number of an allowed type strictly between them needs no other check. */
    uint64_t length_min, length_max;
    uint64_t items_min, items_max;
    struct msy_datum *choices; /* Sorted. NULL if there is no enum. */
    size_t choices_count;
    struct msy_datum constant; /* Its type is 0 if there is no const. */
    pcre2_code *pattern;
    const char *pattern_text;
    uint64_t *matches;
    struct msy_member_rule *members;
    size_t members_count, members_cap;
    struct msy_value_rule *items;
    struct msy_value_rule *referenced; /* From $ref. */
    struct msy_value_rule *optional;   /* From anyOf. It applies to all values except null. */
    struct msy_value_rule *next;       /* Links all rules of the set, for freeing them. */
};

struct msy_ruleset {
    json_t *json; /* Owns the names and strings. */
    struct msy_value_rule *root, *all;
    pcre2_match_data *match;
    pcre2_match_context *limits;
    uint8_t (*devices)[MESHSYNC_NODE_ID_BYTES]; /* From x-prefer, the best first. */
    size_t devices_count;
    const char *column; /* From x-prefer, or NULL. */
};

enum msy_ruleset_mode {
    MSY_RULESET_STORED, /* Ignore unusable parts, and fail only for lack of memory. */
    MSY_RULESET_REGISTER,
    MSY_RULESET_MAP
};
/* Sets *set to NULL if the schema is empty or was ignored as a whole. */
meshsync_status msy_ruleset_new(meshsync_bytes text, enum msy_ruleset_mode mode,
                                struct msy_ruleset **set, meshsync_error *error);
/* Accepts NULL. */
void msy_ruleset_free(struct msy_ruleset *set);

#endif
