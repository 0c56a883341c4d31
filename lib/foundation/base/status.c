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
    switch ((meshsync_reason)reason) { /* Without a default, the compiler reports a missing case. */
    case MESHSYNC_REASON_NONE: return "MESHSYNC_REASON_NONE";
    case MESHSYNC_REASON_STALE_READ: return "MESHSYNC_REASON_STALE_READ";
    case MESHSYNC_REASON_YIELDED: return "MESHSYNC_REASON_YIELDED";
    case MESHSYNC_REASON_ROW_CHANGED: return "MESHSYNC_REASON_ROW_CHANGED";
    case MESHSYNC_REASON_FOREIGN_CONTEXT: return "MESHSYNC_REASON_FOREIGN_CONTEXT";
    case MESHSYNC_REASON_TXN_FULL: return "MESHSYNC_REASON_TXN_FULL";
    case MESHSYNC_REASON_VALUE_TOO_LARGE: return "MESHSYNC_REASON_VALUE_TOO_LARGE";
    case MESHSYNC_REASON_DELETE_GUARD: return "MESHSYNC_REASON_DELETE_GUARD";
    case MESHSYNC_REASON_RULES_BROKEN: return "MESHSYNC_REASON_RULES_BROKEN";
    case MESHSYNC_REASON_NO_MATCH: return "MESHSYNC_REASON_NO_MATCH";
    case MESHSYNC_REASON_DIRECTORY: return "MESHSYNC_REASON_DIRECTORY";
    case MESHSYNC_REASON_ERASURE_PENDING: return "MESHSYNC_REASON_ERASURE_PENDING";
    case MESHSYNC_REASON_UNPROVEN: return "MESHSYNC_REASON_UNPROVEN";
    case MESHSYNC_REASON_NO_TABLE: return "MESHSYNC_REASON_NO_TABLE";
    case MESHSYNC_REASON_NO_COLUMN: return "MESHSYNC_REASON_NO_COLUMN";
    case MESHSYNC_REASON_NO_KEY_COLUMN: return "MESHSYNC_REASON_NO_KEY_COLUMN";
    case MESHSYNC_REASON_OUT_OF_RANGE: return "MESHSYNC_REASON_OUT_OF_RANGE";
    case MESHSYNC_REASON_NOT_A_NUMBER: return "MESHSYNC_REASON_NOT_A_NUMBER";
    case MESHSYNC_REASON_MISFIT: return "MESHSYNC_REASON_MISFIT";
    case MESHSYNC_REASON_VECTOR_LENGTH: return "MESHSYNC_REASON_VECTOR_LENGTH";
    case MESHSYNC_REASON_STORE_DAMAGED: return "MESHSYNC_REASON_STORE_DAMAGED";
    case MESHSYNC_REASON_JOURNAL_DAMAGED: return "MESHSYNC_REASON_JOURNAL_DAMAGED";
    case MESHSYNC_REASON_JOURNAL_NEWER: return "MESHSYNC_REASON_JOURNAL_NEWER";
    case MESHSYNC_REASON_KEY_FILE_DAMAGED: return "MESHSYNC_REASON_KEY_FILE_DAMAGED";
    case MESHSYNC_REASON_FILE_UNREADABLE: return "MESHSYNC_REASON_FILE_UNREADABLE";
    case MESHSYNC_REASON_CHANGES_PENDING: return "MESHSYNC_REASON_CHANGES_PENDING";
    case MESHSYNC_REASON_NO_PEER: return "MESHSYNC_REASON_NO_PEER";
    case MESHSYNC_REASON_CONNECTION_REFUSED: return "MESHSYNC_REASON_CONNECTION_REFUSED";
    case MESHSYNC_REASON_PROXY: return "MESHSYNC_REASON_PROXY";
    case MESHSYNC_REASON_HANDSHAKE: return "MESHSYNC_REASON_HANDSHAKE";
    case MESHSYNC_REASON_READ_KEY_UNLISTED: return "MESHSYNC_REASON_READ_KEY_UNLISTED";
    case MESHSYNC_REASON_PEER_TOO_OLD: return "MESHSYNC_REASON_PEER_TOO_OLD";
    case MESHSYNC_REASON_SYNC_INCOMPLETE: return "MESHSYNC_REASON_SYNC_INCOMPLETE";
    case MESHSYNC_REASON_ONLY_COPY: return "MESHSYNC_REASON_ONLY_COPY";
    case MESHSYNC_REASON_FOLDER_INCOMPLETE: return "MESHSYNC_REASON_FOLDER_INCOMPLETE";
    case MESHSYNC_REASON_TAG_INCOMPLETE: return "MESHSYNC_REASON_TAG_INCOMPLETE";
    case MESHSYNC_REASON_HELD_OUTDATED: return "MESHSYNC_REASON_HELD_OUTDATED";
    case MESHSYNC_REASON_HELD_IGNORED: return "MESHSYNC_REASON_HELD_IGNORED";
    case MESHSYNC_REASON_LINK_OUTSIDE: return "MESHSYNC_REASON_LINK_OUTSIDE";
    }
    return "MESHSYNC_REASON_UNKNOWN";
}
