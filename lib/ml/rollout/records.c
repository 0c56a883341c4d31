/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes plans and reports, and selects the devices of a plan. */
#include "ml/rollout/records.h"

#include <inttypes.h>
#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ml/common/common.h"

/* These hold the longest list of devices, and a reason in which every byte is escaped. */
enum { PLAN_BYTES_MAX = 1 << 20, REPORT_BYTES_MAX = 8192 };

meshsync_status msy_rollout_parse(const meshsync_value *value, size_t bytes_max, json_t **root)
{
    json_error_t problem = {.line = 0};
    if ((value->type != MESHSYNC_VALUE_JSON && value->type != MESHSYNC_VALUE_STRING) ||
        value->bytes.len > bytes_max) {
        return MESHSYNC_E_INVALID;
    }
    *root = json_loadb((const char *)value->bytes.data, value->bytes.len, JSON_REJECT_DUPLICATES,
                       &problem);
    /* Jansson sets no message for most failed allocations. */
    if (*root == NULL &&
        (problem.text[0] == '\0' || json_error_code(&problem) == json_error_out_of_memory)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    return json_integer_value(json_object_get(*root, "format")) == 1 ? MESHSYNC_OK
                                                                     : MESHSYNC_E_INVALID;
}

static bool record_hex(const json_t *text, uint8_t *out, size_t len)
{
    return json_is_string(text) &&
           meshsync_hex_parse(json_string_value(text), out, len, NULL) == MESHSYNC_OK;
}

static uint64_t record_big_endian(const uint8_t *bytes)
{
    uint64_t number = 0;
    for (size_t i = 0; i < sizeof number; i++) {
        number = number << 8 | bytes[i];
    }
    return number;
}

static bool record_hlc(const json_t *text, uint64_t *hlc)
{
    uint8_t bytes[8] = {0};
    const bool good = record_hex(text, bytes, sizeof bytes);
    *hlc = record_big_endian(bytes);
    return good;
}

static bool record_number(const json_t *number, json_int_t min, json_int_t max, uint32_t *out)
{
    const json_int_t value = json_integer_value(number);
    *out = (uint32_t)value;
    return json_is_integer(number) && value >= min && value <= max;
}

static bool record_text(const json_t *text, char *out, size_t size)
{
    if (!json_is_string(text) || json_string_length(text) >= size) {
        return false;
    }
    memcpy(out, json_string_value(text), json_string_length(text) + 1);
    return true;
}

/* Consumes `root`, which may be NULL. */
static char *record_dump(json_t *root)
{
    char *text = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    return text;
}

/* ---- Plans ---- */

void msy_plan_fini(struct msy_plan *plan)
{
    free(plan->devices);
    memset(plan, 0, sizeof *plan);
}

/* Sets *at to the position that the device has, or would have, in the list. */
static bool plan_lists(const struct msy_plan *plan, const uint8_t *device, size_t *at)
{
    *at = 0;
    for (size_t end = plan->devices_count; *at < end;) {
        const size_t middle = *at + (end - *at) / 2;
        if (memcmp(plan->devices[middle], device, MESHSYNC_NODE_ID_BYTES) < 0) {
            *at = middle + 1;
        } else {
            end = middle;
        }
    }
    return *at < plan->devices_count &&
           memcmp(plan->devices[*at], device, MESHSYNC_NODE_ID_BYTES) == 0;
}

bool msy_plan_add(struct msy_plan *plan, const uint8_t *device)
{
    const size_t count = plan->devices_count;
    size_t at = 0;
    if (plan_lists(plan, device, &at)) {
        return true;
    }
    if ((count & (count - 1)) == 0) { /* The capacity doubles at each power of two. */
        void *grown = realloc(plan->devices, (2 * count + 1) * sizeof *plan->devices);
        if (grown == NULL) {
            return false;
        }
        plan->devices = grown;
    }
    memmove(plan->devices + at + 1, plan->devices + at, (count - at) * sizeof *plan->devices);
    memcpy(plan->devices[at], device, sizeof *plan->devices);
    plan->devices_count += 1;
    return true;
}

bool msy_plan_lists(const struct msy_plan *plan, const uint8_t *device)
{
    size_t at = 0;
    return plan_lists(plan, device, &at);
}

bool msy_plan_selects(const struct msy_plan *plan, const uint8_t *device)
{
    uint8_t input[MSY_PLAN_ID_BYTES + MESHSYNC_NODE_ID_BYTES];
    uint8_t hash[16];
    memcpy(input, plan->id, MSY_PLAN_ID_BYTES);
    memcpy(input + MSY_PLAN_ID_BYTES, device, MESHSYNC_NODE_ID_BYTES);
    (void)crypto_generichash(hash, sizeof hash, input, sizeof input, NULL, 0);
    return record_big_endian(hash) % MSY_PLAN_SHARES < plan->share || msy_plan_lists(plan, device);
}

static meshsync_status plan_members(const json_t *root, struct msy_plan *plan)
{
    const json_t *devices = json_object_get(root, "devices");
    const json_t *aborted = json_object_get(root, "aborted");
    if (!record_hex(json_object_get(root, "id"), plan->id, sizeof plan->id) ||
        !record_text(json_object_get(root, "tag"), plan->tag, sizeof plan->tag) ||
        plan->tag[0] == '\0' || !record_hlc(json_object_get(root, "tag_hlc"), &plan->tag_hlc) ||
        !record_hlc(json_object_get(root, "alias_hlc"), &plan->alias_hlc) ||
        !record_number(json_object_get(root, "share"), 0, MSY_PLAN_SHARES, &plan->share) ||
        !record_number(json_object_get(root, "max_failures"), 1, UINT32_MAX, &plan->max_failures) ||
        !json_is_boolean(aborted) || !json_is_array(devices) ||
        json_array_size(devices) > MESHSYNC_ROLLOUT_DEVICES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    if (!record_hex(json_object_get(root, "digest"), plan->digest, sizeof plan->digest)) {
        memset(plan->digest, 0, sizeof plan->digest);
    }
    plan->aborted = json_is_true(aborted);
    for (size_t i = 0; i < json_array_size(devices); i++) {
        uint8_t device[MESHSYNC_NODE_ID_BYTES];
        if (!record_hex(json_array_get(devices, i), device, sizeof device)) {
            return MESHSYNC_E_INVALID;
        }
        if (!msy_plan_add(plan, device)) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_plan_read(const meshsync_value *value, struct msy_plan *plan)
{
    json_t *root = NULL;
    *plan = (struct msy_plan){.devices = NULL};
    meshsync_status status = msy_rollout_parse(value, PLAN_BYTES_MAX, &root);
    status = status == MESHSYNC_OK ? plan_members(root, plan) : status;
    json_decref(root);
    if (status != MESHSYNC_OK) {
        msy_plan_fini(plan);
    }
    return status;
}

char *msy_plan_write(const struct msy_plan *plan)
{
    char id[2 * MESHSYNC_NODE_ID_BYTES + 1];
    char digest[2 * sizeof plan->digest + 1];
    char tag_hlc[17], alias_hlc[17];
    json_t *devices = json_array();
    for (size_t i = 0; i < plan->devices_count; i++) {
        meshsync_hex_format(plan->devices[i], sizeof *plan->devices, id);
        if (json_array_append_new(devices, json_string(id)) != 0) {
            json_decref(devices);
            return NULL;
        }
    }
    meshsync_hex_format(plan->id, sizeof plan->id, id);
    meshsync_hex_format(plan->digest, sizeof plan->digest, digest);
    (void)snprintf(tag_hlc, sizeof tag_hlc, "%016" PRIx64, plan->tag_hlc);
    (void)snprintf(alias_hlc, sizeof alias_hlc, "%016" PRIx64, plan->alias_hlc);
    return record_dump(json_pack("{si ss ss ss ss sI so sI sb ss}", "format", 1, "id", id, "tag",
                                 plan->tag, "tag_hlc", tag_hlc, "alias_hlc", alias_hlc, "share",
                                 (json_int_t)plan->share, "devices", devices, "max_failures",
                                 (json_int_t)plan->max_failures, "aborted", plan->aborted, "digest",
                                 digest));
}

/* ---- Reports ---- */

const char *meshsync_trial_state_name(int32_t state)
{
    static const char *const names[] = {"waiting", "started", "healthy", "failed"};
    return state >= 0 && state <= MESHSYNC_TRIAL_FAILED ? names[state] : "unknown";
}

static bool report_members(const json_t *root, struct msy_report *report)
{
    const char *state = json_string_value(json_object_get(root, "state"));
    for (int i = 0; state != NULL && i <= MESHSYNC_TRIAL_FAILED; i++) {
        if (strcmp(state, meshsync_trial_state_name(i)) == 0) {
            report->state = (meshsync_trial_state)i;
            return record_hex(json_object_get(root, "plan"), report->plan, sizeof report->plan) &&
                   record_text(json_object_get(root, "why"), report->why, sizeof report->why);
        }
    }
    return false;
}

meshsync_status msy_report_read(const meshsync_value *value, struct msy_report *report)
{
    json_t *root = NULL;
    meshsync_status status = msy_rollout_parse(value, REPORT_BYTES_MAX, &root);
    status = status == MESHSYNC_OK && !report_members(root, report) ? MESHSYNC_E_INVALID : status;
    json_decref(root);
    if (status != MESHSYNC_OK) {
        memset(report, 0, sizeof *report);
    }
    return status;
}

char *msy_report_write(const struct msy_report *report)
{
    char id[2 * MSY_PLAN_ID_BYTES + 1];
    meshsync_hex_format(report->plan, sizeof report->plan, id);
    return record_dump(json_pack("{si ss ss ss}", "format", 1, "plan", id, "state",
                                 meshsync_trial_state_name((int32_t)report->state), "why",
                                 report->why));
}

void msy_report_explain(struct msy_report *report, const char *why)
{
    size_t len = strnlen(why, sizeof report->why);
    const bool cut = len == sizeof report->why;
    len -= cut ? sizeof "..." : 0;
    while (len > 0 && ((uint8_t)why[len] & 0xc0) == 0x80) {
        len -= 1;
    }
    memcpy(report->why, why, len);
    (void)snprintf(report->why + len, sizeof report->why - len, "%s", cut ? "..." : "");
    const bool valid = msy_utf8_valid(meshsync_bytes_of(report->why));
    for (size_t i = 0; !valid && i < len; i++) {
        if ((uint8_t)report->why[i] >= 0x80) {
            report->why[i] = '?';
        }
    }
}
