/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file types.h
 * @brief The handles, byte views, values, text forms of ids and documented limits that the other
 * headers share.
 *
 * Threads: any thread may call these functions. Nothing here has state.
 */
#ifndef MESHSYNC_TYPES_H
#define MESHSYNC_TYPES_H

#include <stddef.h>
#include <stdint.h>

#include <meshsync/export.h>
#include <meshsync/status.h>

MESHSYNC_BEGIN_DECLS

/*
 * Handles. Each call checks its handle. A closed handle gives MESHSYNC_E_CANCELLED, an ended
 * transaction MESHSYNC_E_STATE, a handle of another kind MESHSYNC_E_INVALID. Functions that return
 * no status do nothing then. Programs may compare handles like pointers, but must not dereference
 * them.
 */

/** One replica of a mesh with its identity, store and network. */
typedef struct meshsync_node meshsync_node;
/** A shared dataset held by a node. Owned by the node; valid until the node is closed. */
typedef struct meshsync_space meshsync_space;
/** A transaction being built. */
typedef struct meshsync_txn meshsync_txn;
/** A pinned, consistent view of one space. */
typedef struct meshsync_snapshot meshsync_snapshot;
/** An ordered walk over a snapshot. */
typedef struct meshsync_scan meshsync_scan;
/** A pull iterator over the change feed. */
typedef struct meshsync_feed meshsync_feed;
/** A callback registration on the change feed. */
typedef struct meshsync_watch meshsync_watch;
/** A bounded queue of events with a file descriptor. */
typedef struct meshsync_queue meshsync_queue;
/** The changes that touched a path, newest first. */
typedef struct meshsync_history meshsync_history;
/** What changed between two versions. */
typedef struct meshsync_diff meshsync_diff;

/** Bytes that somebody else owns. This struct is frozen: it never gets more members. */
typedef struct meshsync_bytes {
    const uint8_t *data; /**< May be NULL when len is 0. */
    size_t len;          /**< In bytes. */
} meshsync_bytes;

/** Longest name of a space or collection, in bytes of UTF-8. */
#define MESHSYNC_NAME_BYTES_MAX 64
/** Longest path, key and fields together, in encoded bytes (docs/internals/format.md). */
#define MESHSYNC_PATH_BYTES_MAX 480
/** Most parts of a path: the key and the fields below it. */
#define MESHSYNC_PATH_PARTS_MAX 32
/** Most columns of a collection. */
#define MESHSYNC_FIELDS_MAX 4096
/** Longest name of a column's type, in bytes of UTF-8. */
#define MESHSYNC_FIELD_TYPE_BYTES_MAX 30
/** Largest single value, in bytes. */
#define MESHSYNC_VALUE_BYTES_MAX (4u << 20)
/** Most ops in one transaction. */
#define MESHSYNC_TXN_OPS_MAX 65536
/** Largest transaction, in encoded bytes. */
#define MESHSYNC_TXN_BYTES_MAX (8u << 20)
/** Largest lineage of one commit, in encoded bytes: all texts of a meshsync_lineage together. */
#define MESHSYNC_LINEAGE_BYTES_MAX 4096
/** Longest note of a tag, in bytes of UTF-8. */
#define MESHSYNC_TAG_NOTE_BYTES_MAX 1024
/** Bytes of a space id, an actor id, a node id, a digest. */
#define MESHSYNC_SPACE_ID_BYTES 16
#define MESHSYNC_ACTOR_ID_BYTES 16
#define MESHSYNC_NODE_ID_BYTES 32
#define MESHSYNC_DIGEST_BYTES 32

/** Type tag of a value. */
typedef enum meshsync_value_type {
    MESHSYNC_VALUE_NIL = 0,     /**< No content. */
    MESHSYNC_VALUE_BYTES = 1,   /**< Bytes without further meaning. */
    MESHSYNC_VALUE_STRING = 2,  /**< UTF-8 text. */
    MESHSYNC_VALUE_INT = 3,     /**< Signed 64-bit number in `integer`. */
    MESHSYNC_VALUE_FLOAT = 4,   /**< IEEE 754 double in `real`. */
    MESHSYNC_VALUE_BOOL = 5,    /**< 0 or 1 in `integer`. */
    MESHSYNC_VALUE_JSON = 6,    /**< JSON text, UTF-8. */
    MESHSYNC_VALUE_MSGPACK = 7, /**< One canonical msgpack value. */
    MESHSYNC_VALUE_OPAQUE = 8,  /**< A type of a later version: the bytes as received. Such values
                                     can be read, not written. */
    MESHSYNC_VALUE_ARRAY = 10,  /**< Numbers with a shape; see meshsync/array.h. */
    MESHSYNC_VALUE_ROW = 11     /**< The columns of a table's row; see meshsync/array.h. */
} meshsync_value_type;

/** A value: its tag and its content. `bytes` is set for all types but NIL, INT, FLOAT and BOOL. */
typedef struct meshsync_value {
    meshsync_bytes bytes; /**< The function that takes or gives the value says who owns them. */
    int64_t integer;      /**< INT and BOOL. */
    double real;          /**< FLOAT. */
    int32_t type;         /**< enum meshsync_value_type. */
    int32_t reserved;     /**< 0, or MESHSYNC_MERGE_MISSING in what a read shows. */
} meshsync_value;

/** Type of a collection. */
typedef enum meshsync_collection_type {
    MESHSYNC_REGISTER = 1, /**< One value per key. */
    MESHSYNC_COUNTER = 2,  /**< A sum per key that any node adds to. */
    MESHSYNC_SET = 3,      /**< A set of byte strings per key; adding wins over removing. */
    MESHSYNC_MAP = 4       /**< Nested fields per key. */
} meshsync_collection_type;

/** How urgent the changes of a collection are when a link cannot carry all changes at once. */
typedef enum meshsync_priority {
    MESHSYNC_PRIORITY_NORMAL = 0,   /**< The default. */
    MESHSYNC_PRIORITY_CRITICAL = 1, /**< Sent before all other changes. */
    MESHSYNC_PRIORITY_BULK = 2      /**< Sent when no other changes wait. */
} meshsync_priority;

/** How a read chooses one value among the siblings of a register or map field. */
typedef enum meshsync_view {
    MESHSYNC_VIEW_LWW = 1,   /**< The last writer by (HLC, actor, seq, index). The default. */
    MESHSYNC_VIEW_MV = 2,    /**< For programs that look at all siblings; the value shown is the
                                  last writer's. */
    MESHSYNC_VIEW_MAX = 3,   /**< The largest, in the order of docs/internals/format.md. */
    MESHSYNC_VIEW_MIN = 4,   /**< The smallest, in the same order. */
    MESHSYNC_VIEW_CUSTOM = 5 /**< A merge function of the application, named with its version. */
} meshsync_view;

/** When a commit returns. A number k of 1 or more waits until k peers hold the commit durably. */
typedef enum meshsync_ack {
    MESHSYNC_ACK_DURABLE = 0, /**< After the commit is synced to this node's disk and visible to
                                   reads. */
    MESHSYNC_ACK_QUEUED = -1  /**< As soon as the commit's place in the history is fixed. */
} meshsync_ack;

/** Largest version token, in bytes. Tokens are opaque; their text form is base64url. */
#define MESHSYNC_TOKEN_BYTES_MAX 252
/** A version of a space: one committed change, or up to ten heads, with all their causes. */
typedef struct meshsync_token {
    uint32_t len;                            /**< Used bytes; 0 names the empty version. */
    uint8_t bytes[MESHSYNC_TOKEN_BYTES_MAX]; /**< Opaque. */
} meshsync_token;

/**
 * Write an id or a digest as lower-case hex text. @p out must have room for 2 * len + 1 bytes.
 *
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API void meshsync_hex_format(const uint8_t *data, size_t len, char *out);
/**
 * Read an id or a digest of exactly len bytes from its hex text. Capital letters are accepted.
 *
 * @param[out] data  The caller gives len bytes. They are zeros after a failure.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The text has another length, or is not hex.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_hex_parse(const char *text, uint8_t *data,
                                                                   size_t len,
                                                                   meshsync_error *error);

/**
 * Read a point in time as Unix milliseconds. Every function that takes a time as text accepts the
 * same forms:
 * - RFC 3339 and ISO 8601, extended or basic: "2026-07-01T12:30:05.25+02:00", "20260701T1230Z",
 *   "2026-07-01 12:30:05,25", "2026-07-01", "2026-07", "2026-W27-3", "2026-182";
 * - RFC 5322 with an offset or GMT, as from `date -R`: "Wed, 01 Jul 2026 12:30:05 +0200";
 * - "time:" and Unix milliseconds.
 *
 * A time without a zone is UTC. Fractions of a millisecond are dropped.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The text has none of these forms, or its year is before 1970.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_time_parse(const char *text, uint64_t *ms,
                                                                    meshsync_error *error);

/**
 * Read a duration of at most 100 years as milliseconds: numbers with the units y, w, d, h, min, s
 * and ms, the largest first ("1h30min", "1.5d"), or ISO 8601 ("PT1H30M", "P30D"). A day has 24
 * hours and a year 365.25 days. Fractions of a millisecond are dropped.
 *
 * @param[in] default_unit_ms  The unit of a bare number, such as 1000 for seconds. 0: a unit is
 *                             required.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The text is malformed, out of range, or ambiguous ("5m", "P1M").
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_duration_parse(const char *text,
                                                                        uint64_t default_unit_ms,
                                                                        uint64_t *ms,
                                                                        meshsync_error *error);

MESHSYNC_END_DECLS

#endif
