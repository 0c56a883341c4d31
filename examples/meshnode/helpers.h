/* SPDX-License-Identifier: Apache-2.0 */
/* What several handlers share. Those that return int return CLI_EXIT_DONE, or an exit code after
 * the failure was reported. */
#ifndef MESHNODE_HELPERS_H
#define MESHNODE_HELPERS_H

#include "transfer/encoding.h"
#include "values/values.h"

/* Longest sleep inside one call of the library, so that a stop or a vanished client is noticed. */
enum { HELPERS_SLICE_MS = 200 };
/* A line has no more of a value than people read. */
enum { HELPERS_VALUE_BYTES_MAX = 1024 };

int read_node_id(struct cli_context *ctx, uint8_t id[MESHSYNC_NODE_ID_BYTES]);
int find_space(struct cli_context *ctx, const char *name, meshsync_space **space);
/* E_NOT_FOUND is reported too. */
int find_collection(struct cli_context *ctx, meshsync_space *space, const char *name,
                    meshsync_collection_info *info);
/* commands_access.c: who is the whole id of a device, or the beginning of the id of one in the
 * space. */
int access_who(struct cli_context *ctx, meshsync_space *space, const char *who,
               uint8_t device[MESHSYNC_NODE_ID_BYTES]);
/* The beginning of its id, and its name if it has one. */
void access_print_device(struct cli_context *ctx, const meshsync_access *access);
/* Names of the rights in a sum of them; NULL: no memory. */
json_t *json_of_rights(uint64_t rights);
/* commands_decide.c: reader, writer or member; 0: no such name. */
uint64_t role_by_name(const char *name);
const char *role_name(uint64_t rights); /* "some rights" for other sums. */
const char *collection_type_name(int32_t type);
/* How programs disagree on the collection, in words; "" when they do not. */
const char *collection_clash(const meshsync_collection_info *info, char *words, size_t size);
const char *collection_view_name(int32_t view);
/* 0: no such name. */
int32_t collection_type_by_name(const char *name);
int32_t collection_view_by_name(const char *name);
/* off, critical, notes; false: another name. */
bool metered_by_name(const char *name, meshsync_metered *metered);
const char *priority_name(uint64_t priority);
/* -1: there is none of that name. */
int32_t priority_by_name(const char *name);

/* --timeout, or otherwise what default_ms says. */
int read_timeout(struct cli_context *ctx, uint64_t default_ms, uint64_t *timeout_ms);

/* --encoding of a text that is read; *encoding: NULL when it is not given. */
int read_encoding(struct cli_context *ctx, const char **encoding);

/* --ack and --timeout of a write. */
struct write_ack {
    uint32_t peers; /* K; 0: none asked for. */
    int32_t ack;    /* MESHSYNC_ACK_DURABLE or _QUEUED. */
    uint64_t timeout_ms;
};
int read_ack(struct cli_context *ctx, struct write_ack *ack);
/* history.c: --why, --job, --run and --input of a write, into its transaction. */
int write_lineage(struct cli_context *ctx, meshsync_txn *txn);
/* Commits; txn is gone afterwards. */
int commit_only(struct cli_context *ctx, meshsync_txn *txn, const struct write_ack *ack,
                meshsync_token *token);
/* Waits for the peers that ack asks for. */
int await_peers(struct cli_context *ctx, meshsync_space *space, const struct write_ack *ack,
                const meshsync_token *token);
/* Both, then prints the answer of a write: {"version"}, nothing without --json. */
int commit_write(struct cli_context *ctx, meshsync_space *space, meshsync_txn *txn,
                 const struct write_ack *ack);
/* Waits in slices for a version here and at k peers, with --agreed for their digests. E_CANCELLED
 * when the asker is gone. */
meshsync_status wait_in_slices(struct cli_context *ctx, meshsync_space *space,
                               const meshsync_token *token, uint32_t peers, uint64_t timeout_ms,
                               meshsync_error *error);

/* Everything from standard input, at most max bytes; *data is the caller's to free. */
int read_input(struct cli_context *ctx, size_t max, uint8_t **data, size_t *len);
/* The same of a text, as UTF-8 with a zero behind it. */
int read_text(struct cli_context *ctx, size_t max, char **text, size_t *len);
/* Reports that a line could not be made for want of memory. */
int no_memory(struct cli_context *ctx);
/* A value for people: text as it is, everything else as JSON, on one line. */
void print_value(struct cli_context *ctx, const meshsync_value *value);
/* The same, or the size of a value that nobody reads to its end. */
void print_value_short(struct cli_context *ctx, const meshsync_value *value);
/* What stands below the key of an encoded path, after a blank: a field with its dots, or an element
 * as it is. type: of the collection. False: no memory. */
bool print_below_key(struct cli_context *ctx, int32_t type, meshsync_bytes path);
/* Plain text as it is; text with control characters, and binary data, as JSON. */
void print_bytes(struct cli_context *ctx, meshsync_bytes bytes);
/* A stamp as UTC time with ms. */
void print_stamp(struct cli_context *ctx, uint64_t hlc);
void print_hex(struct cli_context *ctx, const uint8_t *data, size_t len);

/* policy.c: --ttl as meshsync_txn_set_ttl() takes it; 0: it is not given. */
int read_ttl(struct cli_context *ctx, uint64_t *ttl_ms);
/* Is --guard, --ttl or --history given to 'collection'? */
bool policy_given(const struct cli_context *ctx);
/* What they say. percent: what follows NAME, or NULL. */
int policy_read(struct cli_context *ctx, const char *percent, meshsync_policy *wish);
/* Changes those parts of the policy whose options are given. */
int policy_set(struct cli_context *ctx, meshsync_space *space, const char *collection,
               const meshsync_policy *wish);
/* Sets "guard", "ttl_ms" and "history", where there are such. False: no memory. */
bool policy_put(json_t *line, meshsync_space *space, const char *collection);
void policy_print(struct cli_context *ctx, meshsync_space *space, const char *collection);

/* columns.c: the columns of a collection, as an array of {"name","type"}; NULL: no memory. */
json_t *columns_json(meshsync_space *space, const char *collection);
/* Sets "unpacked": the columns of a ROW value by the names that the collection has for them, if it
 * has any. False: no memory. */
bool columns_set_row(json_t *line, meshsync_space *space, const char *collection,
                     const meshsync_value *value);
/* "; columns NAME:TYPE,..."; nothing when there are none. */
void columns_print(struct cli_context *ctx, meshsync_space *space, const char *collection);
/* True if text is NAME:TYPE,... as columns_set() takes it. */
bool columns_good(const char *text);
/* True if list has all columns of part, in the same order. */
bool columns_include(const char *list, const char *part);
/* text: NAME:TYPE,... */
int columns_set(struct cli_context *ctx, meshsync_space *space, const char *collection,
                const char *text);

/* Lines of a text, without their ends, of which all kinds are known; bounded. */
struct line_reader {
    struct source source;
    char *data;      /* Owned. */
    size_t len, cap; /* Of data. */
    size_t at;       /* First byte not given yet. */
    uint64_t number; /* Of the line given last, from 1. */
    uint64_t bytes;  /* Read so far. */
    bool ended;      /* The input has no more. */
    bool after_cr;   /* The last line ended with a carriage return: a line feed belongs to it. */
};
enum { LINE_BYTES_MAX = 32 << 20 };
/* encoding: as for source_init(). */
void line_reader_init(struct line_reader *reader, struct io *io, const char *encoding);
void line_reader_fini(struct line_reader *reader);
/* 1: a line; 0: the end; -1: too long, input error or no memory, see wrong. The line is lent. */
int line_reader_next(struct line_reader *reader, char **line, size_t *len, const char **wrong);

#endif
