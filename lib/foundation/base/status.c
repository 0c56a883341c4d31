/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up the name and description of a status code, and the reason of an error. */
#include <meshsync/status.h>

#include <stddef.h>

#include "base/error.h"

struct status_row {
    meshsync_status status;
    const char *name;
    const char *description;
};

static const struct status_row status_rows[] = {
#define STATUS_ROW(name, number, words) {(number), #name, (words)},
    MESHSYNC_STATUS_MAP(STATUS_ROW)
#undef STATUS_ROW
};

static const struct status_row *status_find(meshsync_status status)
{
    for (size_t i = 0; i < sizeof status_rows / sizeof status_rows[0]; i++) {
        if (status_rows[i].status == status) {
            return &status_rows[i];
        }
    }
    return NULL;
}

const char *meshsync_strerror(meshsync_status status)
{
    const struct status_row *row = status_find(status);
    return row == NULL ? "unknown status" : row->description;
}

const char *meshsync_status_name(meshsync_status status)
{
    const struct status_row *row = status_find(status);
    return row == NULL ? "MESHSYNC_UNKNOWN" : row->name;
}

int32_t meshsync_error_reason(const meshsync_error *error)
{
    return msy_error_reason(error);
}

const char *meshsync_reason_name(int32_t reason)
{
#define REASON_CASE(name)                                                                          \
    case name: return #name
    switch ((meshsync_reason)reason) { /* Without a default, the compiler reports a missing case. */
        REASON_CASE(MESHSYNC_REASON_NONE);
        REASON_CASE(MESHSYNC_REASON_STALE_READ);
        REASON_CASE(MESHSYNC_REASON_YIELDED);
        REASON_CASE(MESHSYNC_REASON_ROW_CHANGED);
        REASON_CASE(MESHSYNC_REASON_FOREIGN_CONTEXT);
        REASON_CASE(MESHSYNC_REASON_TXN_FULL);
        REASON_CASE(MESHSYNC_REASON_VALUE_TOO_LARGE);
        REASON_CASE(MESHSYNC_REASON_DELETE_GUARD);
        REASON_CASE(MESHSYNC_REASON_RULES_BROKEN);
        REASON_CASE(MESHSYNC_REASON_NO_TABLE);
        REASON_CASE(MESHSYNC_REASON_NO_COLUMN);
        REASON_CASE(MESHSYNC_REASON_NO_KEY_COLUMN);
        REASON_CASE(MESHSYNC_REASON_OUT_OF_RANGE);
        REASON_CASE(MESHSYNC_REASON_NOT_A_NUMBER);
        REASON_CASE(MESHSYNC_REASON_MISFIT);
        REASON_CASE(MESHSYNC_REASON_VECTOR_LENGTH);
        REASON_CASE(MESHSYNC_REASON_STORE_DAMAGED);
        REASON_CASE(MESHSYNC_REASON_JOURNAL_DAMAGED);
        REASON_CASE(MESHSYNC_REASON_JOURNAL_NEWER);
        REASON_CASE(MESHSYNC_REASON_KEY_FILE_DAMAGED);
        REASON_CASE(MESHSYNC_REASON_NO_PEER);
        REASON_CASE(MESHSYNC_REASON_CONNECTION_REFUSED);
        REASON_CASE(MESHSYNC_REASON_PROXY);
        REASON_CASE(MESHSYNC_REASON_HANDSHAKE);
        REASON_CASE(MESHSYNC_REASON_READ_KEY_UNLISTED);
        REASON_CASE(MESHSYNC_REASON_HELD_OUTDATED);
        REASON_CASE(MESHSYNC_REASON_HELD_IGNORED);
        REASON_CASE(MESHSYNC_REASON_LINK_OUTSIDE);
    }
#undef REASON_CASE
    return "MESHSYNC_REASON_UNKNOWN";
}
