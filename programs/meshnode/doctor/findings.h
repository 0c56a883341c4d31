/* SPDX-License-Identifier: Apache-2.0 */
/* The kinds of findings, and the report that collects them. */
#ifndef MESHNODE_DOCTOR_FINDINGS_H
#define MESHNODE_DOCTOR_FINDINGS_H

#include <stdio.h>

#include "values/values.h"

enum { FINDING_TEXT_BYTES_MAX = 400 }; /* Holds a library message and its introduction. */

/* In the order of the output: causes come before their effects. */
enum finding_kind {
    FINDING_STORE_UNREADABLE,
    FINDING_RESTART_NEEDED,
    FINDING_DISK_FAILING,
    FINDING_NOT_RUNNING,
    FINDING_NOT_RESPONDING,
    FINDING_NETWORK_OFF,
    FINDING_OWNER_SILENT,
    FINDING_DISK_FULL,
    FINDING_STORE_FULL,
    FINDING_STORE_DAMAGED,
    FINDING_JOURNAL_DAMAGED,
    FINDING_NEVER_SYNCED,
    FINDING_NOT_ADMITTED,
    FINDING_DEVICE_REMOVED,
    FINDING_SPACE_LEFT,
    FINDING_KEY_IN_GIT,
    FINDING_RECOVERY_KEY_HERE,
    FINDING_NO_RECOVERY_KEY,
    FINDING_OLD_KEY_VALID,
    FINDING_EXPIRED,
    FINDING_EXPIRING,
    FINDING_RELAY_FAILED,
    FINDING_RELAY_FAULTY,
    FINDING_STORAGE_FAILED,
    FINDING_STORAGE_ERASURE,
    FINDING_STORAGE_GUEST,
    FINDING_NO_PEER_ADDRESS,
    FINDING_DIAL_FAILED,
    FINDING_HANDSHAKE_FAILED,
    FINDING_WRONG_PEER,
    FINDING_PEER_TOO_OLD,
    FINDING_PEER_NOT_ADMITTED,
    FINDING_ISOLATED,
    FINDING_NODE_UNREACHABLE,
    FINDING_NODE_STOPPED,
    FINDING_CLOCK_WRONG,
    FINDING_CHANGES_HELD,
    FINDING_MISSING_CAUSES,
    FINDING_PAUSED,
    FINDING_METERED,
    FINDING_PEER_METERED,
    FINDING_RATE_LIMITED,
    FINDING_TCP_BUFFERS,
    FINDING_CATCHING_UP,
    FINDING_PEER_BEHIND,
    FINDING_DIGESTS_DIFFER,
    FINDING_SNAPSHOT_VOID,
    FINDING_COLD_DETACHED,
    FINDING_COLD_FAILING,
    FINDING_COLD_DAMAGED,
    FINDING_COLD_ERASURE_PENDING,
    FINDING_COLD_ERASED_SPACE,
    FINDING_COLD_UNREFERENCED,
    FINDING_COLD_NO_BACKUP,
    FINDING_FILES_STALLED,
    FINDING_PEER_FULL,
    FINDING_FOLDER_BLOCKED,
    FINDING_PEER_FOLDER_BLOCKED,
    FINDING_CONNECTOR_FAILED,
    FINDING_CONNECTOR_STALLED,
    FINDING_CONNECTOR_WARNING,
    FINDING_DEAD_LETTERS,
    FINDING_MAILBOXES_UNREADABLE,
    FINDING_MAILBOX_FULL,
    FINDING_CONFLICTS,
    FINDING_FOLDER_CONFLICTS,
    FINDING_FOLDER_UNWATCHED,
    FINDING_COLLECTION_CLASH,
    FINDING_RULES_UNMATCHED,
    FINDING_INVALID_ANSWER,
    FINDING_UNKNOWN /* A code of a later release. */
};

/* Where a finding was made. All strings are borrowed. */
struct finding_origin {
    const uint8_t *node;   /* NULL if the store does not open. */
    const char *dir;       /* That node's data directory. */
    const char *space;     /* The space's name on this node, or NULL. */
    const char *its_space; /* The space's name on that node. */
    bool remote;
    const char *file; /* A path, if the next command needs one. */
};

/* The first failure is kept in `error`, so that callers check only once, at the end. */
struct report {
    json_t *findings;
    json_t *notes;    /* What could not be checked. */
    json_t *evidence; /* Of the finding that was added last. */
    size_t advised;   /* Spaces that depend on one administrator. */
    meshsync_error error;
};

void report_init(struct report *report);
void report_fini(struct report *report);
/* Records a failure. error may be NULL. */
void report_fail(struct report *report, meshsync_status status, const meshsync_error *error);
/* Appends `item` and takes the reference to it. NULL counts as a lack of memory. */
void report_append(struct report *report, json_t *array, json_t *item);
/* Inserts a finding in order, unless it repeats one. Takes the reference to it. */
void report_insert(struct report *report, json_t *finding);
/* Adds a finding with this summary. peer may be NULL. */
void report_add(struct report *report, const struct finding_origin *origin, enum finding_kind kind,
                const uint8_t *peer, const char *format, ...) __attribute__((format(printf, 5, 6)));
void report_evidence(struct report *report, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void report_note(struct report *report, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Returns a finding as cli.md shows it, or NULL if out of memory. Borrows its arguments. */
json_t *finding_new(const struct finding_origin *origin, const char *code, json_t *peer,
                    json_t *summary, json_t *evidence);
enum finding_kind finding_kind_of(const json_t *finding);

/* Returns a string for any bytes, escaped as in escape.h. */
json_t *json_of_text(const char *text);
/* Returns a string member, or "" if there is none. */
const char *json_text_at(const json_t *object, const char *name);
/* Writes one shell word, which is safe to print on a terminal. */
void finding_quote(FILE *out, const char *word);

#endif
