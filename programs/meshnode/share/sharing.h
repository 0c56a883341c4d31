/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands 'share' and 'clone', which keep copies of a folder, a file or a table's file up to
 * date. The records are in docs/internals/shares.md. For a pushed path, pushed.c only serves or
 * joins the space, and lib/directories/workcopy does the rest. This comment is about live shares.
 *
 * Terms
 *   source        The user's folder or file, from which the sharer fills the share.
 *   share         A space with one collection of data, and with the next three records.
 *   manifest      Names the collection and its format, and says whether the data is `ready`.
 *   notice        Empty while the share is known to match its source. Otherwise it is a heartbeat
 *                 during a comparison of the two, or a warning.
 *   confirmation  The result of one such comparison, with its start and the requests it answers.
 *   copy          The folder or file that a clone writes.
 *   marker        A folder's entry .meshsync, which names the space and the node that syncs it.
 *   file record   A node's local note of a file's space and hashes, which reveals later edits.
 *   base          Fingerprints of a table's file as it was last shared; see base.h.
 *
 * Invariants
 *   1. A ticket reveals a whole space. Each share therefore gets its own, and 'share' refuses to
 *      reuse one that has other collections.
 *   2. The manifest is not ready while 'share' scans a folder or changes a table. Changes arrive
 *      in causal order, so a clone that sees it ready has all changes of that scan or import.
 *   3. 'share' issues a ticket, and records how it is served, only once the manifest is ready.
 *   4. A clone completes only from a ready manifest. It discards the export of a table if the
 *      manifest has changed meanwhile, because the rows may be from half of an import.
 *   5. A ready share may still lag behind its source, so a clone awaits a confirmation whose
 *      comparison began after the clone did. If none arrives, it fails without --anyway. It
 *      reports a problem of the source only from such a confirmation, or from the notice.
 *   6. A clone overwrites no foreign data. It takes a directory only if that is empty or already a
 *      copy of this share, and replaces a file only if that is an unedited version of the share,
 *      or if its edits are in the table.
 *
 * The durable steps of 'share' (share.c), and what a crash after each one leaves
 *   1. Create the space, and a manifest that is not ready. No ticket exists yet. A repeat does not
 *      find this space, and creates another.
 *   2. Add the folder, or write the file record. From now on, a repeat reuses the space.
 *   3. Scan, import or store the data. Clones of an earlier ticket wait while the manifest is not
 *      ready. A running node finishes a scan by itself, but only a repeat finishes an import. That
 *      repeat first undoes the unfinished import, so that it is not taken for somebody's edits.
 *   4. For a table, save the base and the file record. Then mark the manifest ready.
 *   5. For a file or a table, save the source's stamp, with which a running node detects edits.
 *      Until a repeat has done so, clones get a warning. Then clear the notice.
 *   6. Create the ticket, record the addresses for 'run --shares', and print the ticket.
 *
 * The durable steps of 'clone' (clone.c, clone_table.c)
 *   1. Join the space. A repeat resumes with the data that has arrived.
 *   2. For a folder, release the marker of a previous node, and add the folder. From then on, the
 *      library syncs it whenever the node runs.
 *   3. For a file or a table, write a temporary file. Save the hashes of both the old and the new
 *      file in the file record, and then rename. A repeat recognizes whichever is there.
 *
 * Functions that return int report a failure, and return the exit code.
 */
#ifndef MESHNODE_SHARE_SHARING_H
#define MESHNODE_SHARE_SHARING_H

#include <jansson.h>
#include <limits.h>
#include <meshsync/catch_up.h>

#include "base/error.h"
#include "base/internal_collections.h"
#include "cli.h"
#include "files/progress.h"
#include "share/update.h"
#include "sharer/source.h"

#define SHARING_MANIFEST MSY_SHARE_MANIFEST
/* The name of the default data directory, which is ignored at any depth of a folder. */
#define SHARING_NODE_NAME "meshnode-data"
#define SHARING_IGNORE_LINE SHARING_NODE_NAME "/\n"

enum {
    SHARING_CONNECT_MS = 8000, /* Allows for three lost SYN packets. */
    SHARING_POLL_MS = 50,
    SHARING_HASH_BYTES = 32,
    SHARING_NAME_BYTES = 48 /* Leaves space for a number that makes a name unique. */
};

struct manifest {
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    char format[8];          /* "folder", "file", or a table's "csv", "json" or "jsonl". */
    char name[NAME_MAX + 1]; /* The default path of a copy, and the key of a "file". */
    bool ready;              /* False while the sharer scans or imports. */
    json_t *omitted;         /* Some paths that the sharer could not commit, or NULL. Owned. */
    /* Changes with each write, even of the same text. */
    uint8_t version[SHARING_HASH_BYTES];
};

/* What this node remembers about a table's file, in its local space "_shares". */
struct file_record {
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    uint8_t file[SHARING_HASH_BYTES]; /* The hash of the file that was imported or written. */
    /* For 'share', the table's digest after the import, which reveals later edits of the table. For
     * 'clone', the hash of the file that was about to be replaced, which a crash may leave. */
    uint8_t other[SHARING_HASH_BYTES];
    uint64_t gap_ms; /* The start of the node's last gap in the history, as of this record. */
};

struct sharing {
    /* Runs before a node that the command starts goes online. May be NULL. */
    int (*prepare)(struct sharing *sharing);
    int (*work)(struct sharing *sharing);
    bool stays; /* True if a node that the command has started outlives the work. */

    struct cli_context *ctx; /* During the callbacks, it has a node. */
    struct progress progress;
    struct manifest manifest;
    struct update update;
    meshsync_error error;
    char path[PATH_MAX]; /* Of the folder or file, without links. */
    char *ticket;
    int fd;      /* The file of a table that is being shared, or -1. */
    int retries; /* How often the work may still restart because the node's owner has ended. */
    bool is_new; /* True if this command has created the space. */
    /* True if the path was given with a final slash. */
    bool names_directory;
    bool has_storage; /* The pushed path needs no server. */
    bool is_pushed;   /* manifest.name is then the path to suggest, quoted for a shell. */
    bool is_project;  /* With is_pushed. The manifest is then empty. */
};

/* ---- host.c ---- */
/* Sets sharing->path, and selects a data directory that does not overlap it. */
int sharing_locate(struct sharing *sharing, const char *path);
/* Runs the callbacks as a client of the running node, or else in a node that it starts. */
int sharing_host(struct sharing *sharing);
/* Turns the result of a library call that was given sharing->error into an exit code. It also fails
 * once an MSY_ASSERT has, since that alone would not stop a client of another process. */
int sharing_check(struct sharing *sharing, meshsync_status status);
/* Shows progress, and fails if the command was interrupted. */
int sharing_report(struct sharing *sharing, const char *action, meshsync_content_progress now);

/* ---- records.c ---- */
/* Derives a name that is valid for a space, a collection and a file, and safe in a shell. */
void sharing_name(const char *path, bool with_extension, char name[SHARING_NAME_BYTES]);
/* The same, but keeps the extension even if the rest is shortened. */
void sharing_file_name(const char *path, char name[NAME_MAX + 1]);
/* Derives the name of a copy from sharing->path. The copy of a table is not compressed. */
void sharing_copy_name(const struct sharing *sharing, char name[SHARING_NAME_BYTES]);
/* Derives a name that none of the node's spaces has. */
void sharing_space_name(struct sharing *sharing, const char *path,
                        char name[MESHSYNC_NAME_BYTES_MAX + 1]);
/* Returns NULL if the node does not have the space. */
meshsync_space *sharing_space(meshsync_node *node, const uint8_t id[MESHSYNC_SPACE_ID_BYTES]);
bool sharing_has(const char *directory, const char *name);
/* Returns false and sets errno on failure. */
bool sharing_hash(int fd, uint8_t hash[SHARING_HASH_BYTES]);
meshsync_status sharing_digest(struct sharing *sharing, const char *collection,
                               uint8_t digest[SHARING_HASH_BYTES]);
/* Returns E_NOT_FOUND if ctx->space is not a share. */
meshsync_status manifest_read(struct sharing *sharing);
bool manifest_is_file(const struct manifest *manifest);
/* Also creates the collection. */
meshsync_status records_put(meshsync_space *space, const char *collection, meshsync_bytes key,
                            meshsync_value value, meshsync_error *error);
meshsync_status manifest_write(struct sharing *sharing, bool ready);
/* Reads up to `size` bytes from the local space "_shares". A missing key leaves `out` unchanged. */
meshsync_status local_record_read(struct sharing *sharing, const char *collection,
                                  meshsync_bytes key, void *out, size_t size);
meshsync_status local_record_write(struct sharing *sharing, const char *collection,
                                   meshsync_bytes key, meshsync_bytes value);
/* A missing record reads as zeros. */
meshsync_status file_record_read(struct sharing *sharing, struct file_record *record);
meshsync_status file_record_write(struct sharing *sharing, struct file_record *record);

/* ---- share.c ---- */
/* Creates and prints a ticket for ctx->space. */
int share_invite(struct sharing *sharing);
/* Waits for the relay, and records the addresses. `ticket` may be NULL. */
int share_begin_serving(struct sharing *sharing, const char *ticket);
/* Says how long the data is served. */
void share_print_server(struct sharing *sharing);

/* ---- share_table.c ---- */
/* Applies the edits that sharing->fd has had since it was last shared. */
int share_table(struct sharing *sharing);
/* Returns true if the node was restored or repaired since it wrote the record. */
bool share_may_have_lost(const meshsync_catch_up *gap, const struct file_record *last);
/* Applies the edits of a copy that was written from a data version. `received_ms` is 0, or the time
 * up to which a clone that the node has forgotten may have brought later changes into the copy. */
int share_table_send(struct sharing *sharing, int fd, const char *version, uint64_t received_ms,
                     const struct file_record *last);

/* ---- clone_table.c ---- */
/* Writes the table or single file. Sets *written unless the sharer was changing the table. */
int clone_table(struct sharing *sharing, bool *written);

#endif
