/* SPDX-License-Identifier: Apache-2.0 */
/* Commits transactions and waits for peers to acknowledge them. Functions that return int return
 * CLI_EXIT_DONE, or report the failure and return its exit code. */
#ifndef MESHNODE_COMMIT_H
#define MESHNODE_COMMIT_H

#include "cli.h"

/* Maximum time to block in one library call. It is short so that a shutdown or a disconnected
 * client is noticed quickly. */
enum { WAIT_SLICE_MS = 200 };

/* The --ack and --timeout options of a write. */
struct write_ack {
    uint32_t peers; /* Number of peers that must confirm the write, or 0. */
    int32_t ack;    /* MESHSYNC_ACK_DURABLE or MESHSYNC_ACK_QUEUED. */
    uint64_t timeout_ms;
    const meshsync_value *content; /* The file that is written, for the progress, or NULL. */
    bool covers_version;           /* The files were written in several commits. */
};
int read_ack(struct cli_context *ctx, struct write_ack *ack);
/* Parses --peers into *peers, which holds the default. Peers require a running node. */
int read_peers(struct cli_context *ctx, uint32_t *peers);
/* Parses --timeout. If it was not given, *timeout_ms is set to default_ms. */
int read_timeout(struct cli_context *ctx, uint64_t default_ms, uint64_t *timeout_ms);

/* The --why, --job, --run and --input options of a write. `lineage` points to `inputs`. */
struct lineage_options {
    meshsync_lineage lineage;
    const char *inputs[CLI_GIVEN_MAX];
};
void read_lineage(struct cli_context *ctx, struct lineage_options *options);
/* Records --why, --job, --run and --input in the transaction. */
int write_lineage(struct cli_context *ctx, meshsync_txn *txn);
/* Commits without waiting for peers, and sets ctx->version. Always consumes txn. */
meshsync_status commit_attempt(struct cli_context *ctx, meshsync_txn *txn,
                               const struct write_ack *ack, meshsync_error *error);
/* Like commit_attempt(), but reports a failure. */
int commit_only(struct cli_context *ctx, meshsync_txn *txn, const struct write_ack *ack,
                meshsync_token *token);
/* Waits until ack->peers peers have confirmed the version. */
int await_peers(struct cli_context *ctx, meshsync_space *space, const struct write_ack *ack,
                const meshsync_token *token);
/* Calls await_peers() for ctx->version. With --json, it then prints that version. */
int commit_finish(struct cli_context *ctx, meshsync_space *space, const struct write_ack *ack);
/* Calls commit_only() and commit_finish(). */
int commit_write(struct cli_context *ctx, meshsync_space *space, meshsync_txn *txn,
                 const struct write_ack *ack);

/* A wait of the library, such as meshsync_wait(), and its arguments. */
struct sliced_wait {
    meshsync_status (*call)(meshsync_space *space, const meshsync_token *token, uint32_t peers,
                            uint64_t timeout_ms, meshsync_error *error);
    uint32_t peers;
    uint64_t timeout_ms;
};
/* meshsync_wait_changes() for any peers, before a wait for files that shows its progress. */
meshsync_status wait_for_changes(meshsync_space *space, const meshsync_token *token, uint32_t peers,
                                 uint64_t timeout_ms, meshsync_error *error);
/* Returns MESHSYNC_E_CANCELLED if the client disconnects or the node stops. */
meshsync_status wait_in_slices(struct cli_context *ctx, meshsync_space *space,
                               const meshsync_token *token, struct sliced_wait wait,
                               meshsync_error *error);

#endif
