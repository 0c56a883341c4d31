/* SPDX-License-Identifier: Apache-2.0 */
/* Validates the definition of a task, and completes a user's JSON to the stored form. */
#include <jansson.h>
#include <math.h>
#include <stdlib.h>
#include <strings.h>

#include "ml/federated/layout.h"

enum {
    DEFINITION_WAIT_S = 600,
    DEFINITION_WAIT_S_MAX = 366 * 86400,
    DEFINITION_PREFIX_CHARS = 4, /* The shortest abbreviation of a device id. */
    DEFINITION_USER_KEYS = 11,
    DEFINITION_KEYS = 14
};
static const char *const definition_keys[DEFINITION_KEYS] = {
    "name", "size",    "clip",  "rounds", "contributors", "aggregators", "minimum",
    "wait", "epsilon", "delta", "layout", "format",       "space",       "sigma"};

/* The caller releases *root, also after a failure. */
static meshsync_status definition_load(meshsync_bytes text, size_t keys_count, json_t **root,
                                       meshsync_error *error)
{
    json_error_t why;
    if (text.len > MESHSYNC_TASK_JSON_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_INVALID, "a task's definition is limited to 256 KiB");
    }
    *root = json_loadb((const char *)text.data, text.len, JSON_REJECT_DUPLICATES, &why);
    if (*root == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the task is not valid JSON: line %d: %s",
                        why.line, why.text);
    }
    if (!json_is_object(*root)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the task must be a JSON object");
    }
    if (keys_count == DEFINITION_KEYS &&
        json_integer_value(json_object_get(*root, "format")) != MSY_FED_FORMAT) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the task has an unknown format; it may need a later release");
    }
    for (void *at = json_object_iter(*root); at != NULL; at = json_object_iter_next(*root, at)) {
        size_t i = 0;
        while (i < keys_count && strcmp(json_object_iter_key(at), definition_keys[i]) != 0) {
            i++;
        }
        if (i == keys_count) {
            return msy_fail(
                error, MESHSYNC_E_INVALID,
                "a task has no setting \"%.64s\"; use name, size, layout, clip, rounds, "
                "contributors, aggregators, minimum, wait, epsilon and delta",
                json_object_iter_key(at));
        }
    }
    return MESHSYNC_OK;
}

/* Returns NaN, which fails every range check, unless the setting is a number. */
static double definition_number(const json_t *root, const char *key)
{
    const json_t *value = json_object_get(root, key);
    return json_is_number(value) ? json_number_value(value) : (double)NAN;
}

static meshsync_status definition_count(const json_t *root, const char *key, uint32_t low,
                                        uint32_t high, uint32_t *out, meshsync_error *error)
{
    const double number = definition_number(root, key);
    if (!(number >= low && number <= high) || floor(number) < number) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the task needs \"%s\", a whole number from %u to %u", key, low, high);
    }
    *out = (uint32_t)number;
    return MESHSYNC_OK;
}

static meshsync_status definition_devices(const json_t *root, bool aggregators,
                                          struct msy_fed_definition *out, meshsync_error *error)
{
    const char *key = aggregators ? "aggregators" : "contributors";
    const size_t low = aggregators ? 1 : 2;
    const size_t high =
        aggregators ? MESHSYNC_TASK_AGGREGATORS_MAX : MESHSYNC_TASK_CONTRIBUTORS_MAX;
    uint8_t(*ids)[MESHSYNC_NODE_ID_BYTES] = aggregators ? out->aggregators : out->contributors;
    const json_t *list = json_object_get(root, key);
    const size_t count = json_array_size(list);
    if (count < low || count > high) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the task needs \"%s\", a list of %zu to %zu devices", key, low, high);
    }
    for (size_t i = 0; i < count; i++) {
        const char *text = json_string_value(json_array_get(list, i));
        if (text == NULL || meshsync_hex_parse(text, ids[i], sizeof ids[i], NULL) != MESHSYNC_OK) {
            return msy_fail(error, MESHSYNC_E_INVALID,
                            "item %zu of \"%s\" must be a string that identifies a device", i + 1,
                            key);
        }
        for (size_t k = 0; k < i; k++) {
            if (memcmp(ids[k], ids[i], sizeof ids[i]) == 0) {
                return msy_fail(error, MESHSYNC_E_INVALID, "\"%s\" lists device %.8s twice", key,
                                text);
            }
        }
    }
    *(aggregators ? &out->aggregators_count : &out->contributors_count) = (uint32_t)count;
    return MESHSYNC_OK;
}

static bool definition_has_noise(const json_t *root)
{
    return json_object_get(root, "epsilon") != NULL || json_object_get(root, "delta") != NULL ||
           json_object_get(root, "sigma") != NULL;
}

/* Checks the layout, if there is one, and derives a missing size from it. */
static meshsync_status definition_layout(json_t *root, meshsync_error *error)
{
    struct msy_fed_layout layout = {0};
    meshsync_status status = msy_fed_layout_declared(root, &layout, error);
    if (layout.text != NULL && json_object_get(root, "size") == NULL) {
        status = json_object_set_new(root, "size", json_integer(layout.size)) == 0
                     ? MESHSYNC_OK
                     : msy_ml_no_memory(error);
    } else if (layout.text != NULL && fabs(definition_number(root, "size") - layout.size) > 0) {
        status = msy_fail(error, MESHSYNC_E_INVALID,
                          "\"size\" differs from the layout's %u values; omit it", layout.size);
    }
    msy_fed_layout_fini(&layout);
    return status;
}

/* Reads the settings that a user gives. */
static meshsync_status definition_read(const json_t *root, struct msy_fed_definition *out,
                                       meshsync_error *error)
{
    const size_t name_len = json_string_length(json_object_get(root, "name"));
    const double wait = definition_number(root, "wait");
    memset(out, 0, sizeof *out);
    out->clip = definition_number(root, "clip");
    for (size_t i = 1; i < DEFINITION_USER_KEYS; i++) {
        if (json_is_string(json_object_get(root, definition_keys[i]))) {
            return msy_fail(error, MESHSYNC_E_INVALID,
                            "\"%s\" is a string; write numbers without quotes or units, and "
                            "devices in a list",
                            definition_keys[i]);
        }
    }
    if (name_len == 0 || name_len > MESHSYNC_NAME_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the task needs \"name\", a string of 1 to %d bytes",
                        MESHSYNC_NAME_BYTES_MAX);
    }
    if (!(out->clip >= 1e-30 && out->clip <= 1e30)) {
        return msy_fail(
            error, MESHSYNC_E_INVALID,
            "the task needs \"clip\", the largest L2 norm of a row, from 1e-30 to 1e30");
    }
    if (!(wait >= 0 && wait <= DEFINITION_WAIT_S_MAX)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "\"wait\" must be a number of seconds from 0 to %d", DEFINITION_WAIT_S_MAX);
    }
    out->wait_ms = (uint64_t)ceil(wait * 1000);
    if (definition_has_noise(root) && !msy_fed_privacy_valid(definition_number(root, "epsilon"),
                                                             definition_number(root, "delta"))) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "noise needs two numbers: " MSY_FED_PRIVACY_RANGE);
    }
    meshsync_status status =
        definition_count(root, "size", 1, MESHSYNC_TASK_PARAMETERS_MAX, &out->size, error);
    if (status == MESHSYNC_OK) {
        status = definition_count(root, "rounds", 1, MESHSYNC_TASK_ROUNDS_MAX, &out->rounds, error);
    }
    status = status == MESHSYNC_OK ? definition_devices(root, false, out, error) : status;
    status = status == MESHSYNC_OK ? definition_devices(root, true, out, error) : status;
    return status == MESHSYNC_OK
               ? definition_count(root, "minimum", 2, out->contributors_count, &out->minimum, error)
               : status;
}

static uint64_t definition_round_cost(const json_t *root, double share)
{
    return msy_fed_allowance(definition_number(root, "epsilon") * share,
                             definition_number(root, "delta")) /
           (uint64_t)definition_number(root, "rounds");
}

meshsync_status msy_fed_definition_parse(meshsync_bytes text, struct msy_fed_definition *out,
                                         meshsync_error *error)
{
    json_t *root = NULL;
    meshsync_status status = definition_load(text, DEFINITION_KEYS, &root, error);
    status = status == MESHSYNC_OK ? definition_read(root, out, error) : status;
    status = status == MESHSYNC_OK ? definition_layout(root, error) : status;
    const char *space = json_string_value(json_object_get(root, "space"));
    if (status == MESHSYNC_OK &&
        (space == NULL ||
         meshsync_hex_parse(space, out->space, sizeof out->space, NULL) != MESHSYNC_OK)) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "the task lacks the id of its space");
    }
    if (status == MESHSYNC_OK && definition_has_noise(root)) {
        /* Sites review epsilon, so they must not have to trust the creator's sigma. */
        out->sigma = (uint64_t)json_integer_value(json_object_get(root, "sigma"));
        if (out->sigma == 0 || out->sigma > MSY_FED_SIGMA_MAX ||
            msy_fed_cost(out->sigma) > definition_round_cost(root, 1)) {
            status = msy_fail(error, MESHSYNC_E_INVALID,
                              "the task's noise does not provide the epsilon that it states");
        }
    }
    json_decref(root);
    return status;
}

/* Replaces a name or an abbreviated id by the whole id. */
static meshsync_status definition_resolve(json_t *item, const struct msy_fed_member *members,
                                          size_t members_count, meshsync_error *error)
{
    char id[2 * MESHSYNC_NODE_ID_BYTES + 1];
    char found[sizeof id] = "";
    const char *text = json_string_value(item);
    const size_t len = json_string_length(item);
    size_t matches = 0;
    uint64_t rights = 0;
    if (len == 0) {
        return MESHSYNC_OK; /* definition_devices() reports it. */
    }
    for (size_t i = 0; i < members_count; i++) {
        meshsync_hex_format(members[i].key, MESHSYNC_NODE_ID_BYTES, id);
        /* A device chooses its own name, which must not pass for another's id. */
        if ((len >= DEFINITION_PREFIX_CHARS && strncasecmp(id, text, len) == 0) ||
            (len < sizeof id - 1 && strcmp(members[i].now.name, text) == 0)) {
            meshsync_hex_format(members[i].now.device, MESHSYNC_NODE_ID_BYTES, id);
            matches += strcmp(found, id) != 0 ? 1 : 0;
            memcpy(found, id, sizeof id);
            rights = members[i].now.rights;
        }
    }
    if (matches != 1) {
        return msy_fail(error, MESHSYNC_E_INVALID, "\"%.64s\" matches %s", text,
                        matches == 0 ? "no member of the space; give the id or name of a device "
                                       "that has joined and synced"
                                     : "several members of the space; give the whole device id");
    }
    if ((rights & MESHSYNC_ACTION_WRITE) == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "\"%.64s\" may not write to the space, so it cannot take part; grant it "
                        "the role \"writer\"",
                        text);
    }
    return json_string_set(item, found) == 0 ? MESHSYNC_OK : msy_ml_no_memory(error);
}

static bool definition_default(json_t *root, const char *key, uint64_t value)
{
    return json_object_get(root, key) != NULL ||
           json_object_set_new(root, key, json_integer((json_int_t)value)) == 0;
}

static meshsync_status definition_complete(json_t *root, const uint8_t *space, char **text,
                                           meshsync_error *error)
{
    char id[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    struct msy_fed_definition *checked = malloc(sizeof *checked);
    meshsync_hex_format(space, MESHSYNC_SPACE_ID_BYTES, id);
    bool fits =
        checked != NULL && json_object_set_new(root, "space", json_string(id)) == 0 &&
        definition_default(root, "format", MSY_FED_FORMAT) &&
        definition_default(root, "wait", DEFINITION_WAIT_S) &&
        definition_default(root, "minimum", json_array_size(json_object_get(root, "contributors")));
    const meshsync_status status =
        fits ? definition_read(root, checked, error) : msy_ml_no_memory(error);
    free(checked);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (definition_has_noise(root)) {
        /* The margin covers the rounding of the text, and other machines' logarithms. */
        const uint64_t sigma = msy_fed_sigma(definition_round_cost(root, 1 - 1e-9));
        if (sigma == 0) {
            return msy_fail(error, MESHSYNC_E_INVALID,
                            "the noise would be too large; raise \"epsilon\" or lower \"rounds\"");
        }
        fits = definition_default(root, "sigma", sigma);
    }
    for (size_t i = 0; i < DEFINITION_USER_KEYS && fits; i++) { /* 10 and 10.0 give the same id. */
        const double number = definition_number(root, definition_keys[i]);
        if (number < 1e15 && floor(number) >= number) {
            fits = json_object_set_new(root, definition_keys[i],
                                       json_integer((json_int_t)number)) == 0;
        }
    }
    *text = fits ? json_dumps(root, JSON_COMPACT | JSON_SORT_KEYS | JSON_REAL_PRECISION(15)) : NULL;
    return *text != NULL ? MESHSYNC_OK : msy_ml_no_memory(error);
}

meshsync_status msy_fed_definition_make(meshsync_bytes json, const uint8_t *space,
                                        const struct msy_fed_member *members, size_t members_count,
                                        char **text, meshsync_error *error)
{
    json_t *root = NULL;
    meshsync_status status = definition_load(json, DEFINITION_USER_KEYS, &root, error);
    for (int role = 0; role < 2; role++) {
        const json_t *list = json_object_get(root, role == 0 ? "contributors" : "aggregators");
        for (size_t i = 0; i < json_array_size(list) && i < MESHSYNC_TASK_CONTRIBUTORS_MAX &&
                           status == MESHSYNC_OK;
             i++) {
            status = definition_resolve(json_array_get(list, i), members, members_count, error);
        }
    }
    status = status == MESHSYNC_OK ? definition_layout(root, error) : status;
    status = status == MESHSYNC_OK ? definition_complete(root, space, text, error) : status;
    if (status == MESHSYNC_OK) { /* Whole device ids can take the text over its limit. */
        json_decref(root);
        root = NULL;
        status = definition_load(meshsync_bytes_of(*text), DEFINITION_KEYS, &root, error);
    }
    json_decref(root);
    return status;
}
