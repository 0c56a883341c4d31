/* SPDX-License-Identifier: Apache-2.0 */
/* Reports of devices. They are "name" records, because every release lets a reader write those. */
#include <meshsync/fleet.h>

#include "api/check_arguments.h"
#include "base/path_encoding.h"
#include "node/report_record.h"

/* Other devices' writes behind which a report is found. */
enum { DEVICE_REPORT_OVERWRITES_MAX = 1000 };

struct device_report {
    meshsync_space *space;
    const uint8_t *device;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len;
    uint32_t index, found;
    char *text;
};

static meshsync_status device_report_path(struct device_report *at, const char *topic,
                                          meshsync_error *error)
{
    uint8_t name[1 + MESHSYNC_NODE_ID_BYTES + MESHSYNC_TOPIC_BYTES_MAX + 1] = {MSY_REPORT_MARK};
    const meshsync_status status = msy_check_given(topic, "topic", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const size_t len = strlen(topic);
    if (len == 0 || len > MESHSYNC_TOPIC_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_INVALID, "topic must have 1 to %d bytes",
                        MESHSYNC_TOPIC_BYTES_MAX);
    }
    memcpy(name + 1, at->device, MESHSYNC_NODE_ID_BYTES);
    memcpy(name + 1 + MESHSYNC_NODE_ID_BYTES, topic, len + 1);
    /* Both parts always fit. */
    (void)msy_path_append(at->path, &at->path_len, sizeof at->path, msy_key_name("name"));
    (void)msy_path_append(at->path, &at->path_len, sizeof at->path,
                          msy_bytes(name, 1 + MESHSYNC_NODE_ID_BYTES + len));
    return MESHSYNC_OK;
}

static meshsync_status device_report_write(const struct device_report *at, const char *text,
                                           meshsync_error *error)
{
    struct msy_buf array;
    msy_buf_init(&array, &at->space->node->alloc,
                 MSY_ADMIN_RECORD_BYTES + MESHSYNC_REPORT_BYTES_MAX);
    const size_t start = msy_buf_begin(&array);
    (void)msy_mp_put_array(&array, 2);
    (void)msy_mp_put_uint(&array, 1);
    (void)msy_mp_put_str(&array, msy_key_name(text));
    meshsync_status status = msy_buf_end(&array, start);
    const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                      .condition = MESHSYNC_IF_ANY,
                                      .path = {at->path, at->path_len},
                                      .payload = msy_buf_bytes(&array)};
    status = status == MESHSYNC_OK
                 ? msy_admin_write(at->space, &intent, NULL, error)
                 : msy_fail(error, status, "report: %s", meshsync_strerror(status));
    msy_buf_fini(&array);
    return status;
}

meshsync_status meshsync_report_set(meshsync_space *space, const char *topic, const char *text,
                                    meshsync_error *error)
{
    struct device_report at = {.space = NULL};
    meshsync_error inner;
    meshsync_status status = msy_check_space(space, &at.space, error);
    status = status == MESHSYNC_OK ? msy_check_given(text, "text", error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (strlen(text) >= MESHSYNC_REPORT_BYTES_MAX || !msy_utf8_valid(msy_key_name(text))) {
        return msy_fail(error, MESHSYNC_E_INVALID, "text must be less than %d bytes of UTF-8",
                        MESHSYNC_REPORT_BYTES_MAX);
    }
    at.device = at.space->node->id;
    status = device_report_path(&at, topic, error);
    status = status == MESHSYNC_OK ? msy_check_enter(at.space->node, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = device_report_write(&at, text, msy_check_inner(&inner));
    status = msy_check_forward(status, &inner, "reporting", error);
    msy_progress_leave(&at.space->node->progress);
    return status;
}

static void device_report_take(struct device_report *at, const uint8_t *author,
                               meshsync_bytes array)
{
    meshsync_bytes text;
    if (memcmp(author, at->device, MESHSYNC_NODE_ID_BYTES) == 0 &&
        msy_report_record_text(array, &text) && at->found++ == at->index) {
        memcpy(at->text, text.data, text.len);
        at->text[text.len] = '\0';
    }
}

static meshsync_status device_report_read(struct device_report *at,
                                          const struct msy_keylog_query *of)
{
    struct msy_leaf leaf;
    msy_leaf_init(&leaf, &at->space->node->alloc);
    meshsync_status status = msy_control_leaf(of->txn, of->space, of->path, &leaf);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < leaf.entries_count; i++) {
        uint8_t author[MESHSYNC_NODE_ID_BYTES];
        uint64_t at_ms = 0;
        meshsync_bytes payload, array;
        status = msy_control_payload(of->txn, &leaf.entries[i], &payload);
        if (status == MESHSYNC_OK) {
            status = msy_access_author(of->txn, of->space, leaf.entries[i].lsn, author, &at_ms);
        }
        if (status == MESHSYNC_OK && msy_control_array(payload, &array)) {
            device_report_take(at, author, array);
        }
    }
    msy_leaf_fini(&leaf);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* The permission rules let any member replace the record, which must not hide the report. */
static meshsync_status device_report_recover(struct device_report *at,
                                             const struct msy_keylog_query *of)
{
    struct msy_alloc *alloc = &at->space->node->alloc;
    struct msy_keylog *log = msy_new(alloc, sizeof *log);
    meshsync_error error;
    if (log == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = msy_keylog_init(log, alloc, of, &error);
    for (int i = 0; i <= DEVICE_REPORT_OVERWRITES_MAX && status == MESHSYNC_OK && at->found == 0;
         i++) {
        meshsync_history_change change = {.size = sizeof change};
        status = msy_keylog_next(log, of->txn, &change, &error);
        if (status == MESHSYNC_OK && change.excluded == 0 && change.erasure != 0) {
            break;
        }
        if (status == MESHSYNC_OK && change.excluded == 0 && change.ops_count > 0 &&
            change.ops[0].value.type == MESHSYNC_VALUE_MSGPACK) {
            device_report_take(at, change.device, change.ops[0].value.bytes);
        }
    }
    msy_keylog_fini(log);
    msy_free(alloc, log, sizeof *log);
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status meshsync_report_at(meshsync_space *space,
                                   const uint8_t device[MESHSYNC_NODE_ID_BYTES], const char *topic,
                                   uint32_t index, char text[MESHSYNC_REPORT_BYTES_MAX],
                                   meshsync_error *error)
{
    struct device_report at = {.device = device, .index = index, .text = text};
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(space, &at.space, error);
    status = status == MESHSYNC_OK ? msy_check_given(device, "device", error) : status;
    status = status == MESHSYNC_OK ? msy_check_given(text, "text", error) : status;
    status = status == MESHSYNC_OK ? device_report_path(&at, topic, error) : status;
    status = status == MESHSYNC_OK ? msy_node_begin_read(at.space->node, &txn, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_keylog_query of = {.txn = txn,
                                        .space = msy_space_in(txn, at.space->number),
                                        .collection = msy_key_name(""),
                                        .path = {at.path, at.path_len}};
    text[0] = '\0';
    status = device_report_read(&at, &of);
    status = status == MESHSYNC_OK && at.found == 0 ? device_report_recover(&at, &of) : status;
    msy_node_end_read(txn);
    status = status == MESHSYNC_OK && at.found <= index ? MESHSYNC_E_END : status;
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "report: %s", meshsync_strerror(status));
}
