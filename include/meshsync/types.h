/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file types.h
 * @brief Types and limits that the other headers share, and parsers for ids, times and durations.
 *
 * Threads: the functions in this header are stateless and may be called from any thread.
 */
#ifndef MESHSYNC_TYPES_H
#define MESHSYNC_TYPES_H

#include <stddef.h>
#include <stdint.h>

#include <meshsync/export.h>
#include <meshsync/status.h>

MESHSYNC_BEGIN_DECLS

/*
 * Handles. Every call validates its handle. It returns MESHSYNC_E_CANCELLED for a closed handle,
 * MESHSYNC_E_STATE for a transaction that has ended, and MESHSYNC_E_INVALID for a handle of the
 * wrong kind. A function that returns no status does nothing in these cases. Programs may compare
 * handles like pointers, but must not dereference them.
 */

/** One replica in a mesh, with its identity, store and network connections. */
typedef struct meshsync_node meshsync_node;
/** A replicated dataset. The node owns the handle, which is valid until the node is closed. */
typedef struct meshsync_space meshsync_space;
/** An open transaction. */
typedef struct meshsync_txn meshsync_txn;
/** A consistent, read-only view of one space. */
typedef struct meshsync_snapshot meshsync_snapshot;
/** An ordered iterator over the entries of a snapshot. */
typedef struct meshsync_scan meshsync_scan;
/** An iterator over the change feed of a space. */
typedef struct meshsync_feed meshsync_feed;
/** A callback that is registered on the change feed of a space. */
typedef struct meshsync_watch meshsync_watch;
/** A bounded event queue with a file descriptor that can be polled. */
typedef struct meshsync_queue meshsync_queue;
/** An iterator over the changes that affected one path, newest first. */
typedef struct meshsync_history meshsync_history;
/** An iterator over the differences between two versions of a space. */
typedef struct meshsync_diff meshsync_diff;

/** A borrowed byte string. This struct will never get more members. */
typedef struct meshsync_bytes {
    const uint8_t *data; /**< The bytes. May be NULL if len is 0. */
    size_t len;          /**< Length in bytes. */
} meshsync_bytes;

/** Maximum length of a name (space, collection, tag, column or device), in bytes of UTF-8. */
#define MESHSYNC_NAME_BYTES_MAX 64
/** Maximum size of a path (the key and its fields together), in encoded bytes. */
#define MESHSYNC_PATH_BYTES_MAX 480
/** Maximum number of parts in a path, counting the key and each field. */
#define MESHSYNC_PATH_PARTS_MAX 32
/** Maximum number of columns in a collection. */
#define MESHSYNC_FIELDS_MAX 4096
/** Maximum length of a column's type name, in bytes of UTF-8. */
#define MESHSYNC_FIELD_TYPE_BYTES_MAX 30
/** Maximum size of one value, in bytes. */
#define MESHSYNC_VALUE_BYTES_MAX (4u << 20)
/** Maximum number of ops in one transaction. */
#define MESHSYNC_TXN_OPS_MAX 65536
/** Maximum size of one transaction, in encoded bytes. */
#define MESHSYNC_TXN_BYTES_MAX (8u << 20)
/** Maximum size of a commit's lineage (all strings of a meshsync_lineage), in encoded bytes. */
#define MESHSYNC_LINEAGE_BYTES_MAX 4096
/** Maximum length of a tag's note, in bytes of UTF-8. */
#define MESHSYNC_TAG_NOTE_BYTES_MAX 1024
/** Size of a space id, in bytes. */
#define MESHSYNC_SPACE_ID_BYTES 16
/** Size of an actor id, in bytes. */
#define MESHSYNC_ACTOR_ID_BYTES 16
/** Size of a node id (the device's public key), in bytes. */
#define MESHSYNC_NODE_ID_BYTES 32
/** Size of a digest, in bytes. */
#define MESHSYNC_DIGEST_BYTES 32

/** The type of a value. */
typedef enum meshsync_value_type {
    MESHSYNC_VALUE_NIL = 0,     /**< The null value, which has no content. */
    MESHSYNC_VALUE_BYTES = 1,   /**< Uninterpreted bytes. */
    MESHSYNC_VALUE_STRING = 2,  /**< UTF-8 text. */
    MESHSYNC_VALUE_INT = 3,     /**< A signed 64-bit integer, held in `integer`. */
    MESHSYNC_VALUE_FLOAT = 4,   /**< An IEEE 754 double, held in `real`. */
    MESHSYNC_VALUE_BOOL = 5,    /**< A boolean, held in `integer` as 0 or 1. */
    MESHSYNC_VALUE_JSON = 6,    /**< JSON text in UTF-8. */
    MESHSYNC_VALUE_MSGPACK = 7, /**< One MessagePack value in canonical form. */
    MESHSYNC_VALUE_OPAQUE = 8,  /**< A type that only a later release knows, with its bytes as
                                     received. It can be read but not written. */
    MESHSYNC_VALUE_CONTENT = 9, /**< A reference to bytes of any size; see content.h. */
    MESHSYNC_VALUE_ARRAY = 10,  /**< An n-dimensional array of numbers; see array.h. */
    MESHSYNC_VALUE_ROW = 11     /**< A table row; see array.h. */
} meshsync_value_type;

/** A typed value. All types except NIL, INT, FLOAT and BOOL hold their content in `bytes`. */
typedef struct meshsync_value {
    meshsync_bytes bytes; /**< The content. Each function documents who owns these bytes. */
    int64_t integer;      /**< The content of an INT or BOOL. */
    double real;          /**< The content of a FLOAT. */
    int32_t type;         /**< enum meshsync_value_type. */
    int32_t reserved;     /**< 0, except that a read may set it to a meshsync_merge_state. */
} meshsync_value;

/** The CRDT type of a collection. */
typedef enum meshsync_collection_type {
    MESHSYNC_REGISTER = 1, /**< One value per key. */
    MESHSYNC_COUNTER = 2,  /**< One counter per key, which any node can increment or decrement. */
    MESHSYNC_SET = 3,      /**< One add-wins set of byte strings per key. */
    MESHSYNC_MAP = 4       /**< One map of nested fields per key. */
} meshsync_collection_type;

/** The order in which changes are sent when a link cannot carry all of them at once. */
typedef enum meshsync_priority {
    MESHSYNC_PRIORITY_NORMAL = 0,   /**< The default. */
    MESHSYNC_PRIORITY_CRITICAL = 1, /**< Sent before all other changes. */
    MESHSYNC_PRIORITY_BULK = 2      /**< Sent only when no other changes are waiting. */
} meshsync_priority;

/** How a read resolves the siblings (concurrent values) of a register or map field to one value. */
typedef enum meshsync_view {
    MESHSYNC_VIEW_LWW = 1,   /**< Last writer wins, ordered by (HLC, actor, seq, index). This is the
                                  default. */
    MESHSYNC_VIEW_MV = 2,    /**< Multi-value, for programs that examine all siblings. The entry's
                                  own value is the last writer's. */
    MESHSYNC_VIEW_MAX = 3,   /**< The largest value, in the order that docs/internals/format.md
                                  defines. */
    MESHSYNC_VIEW_MIN = 4,   /**< The smallest value, in the order that MESHSYNC_VIEW_MAX uses. */
    MESHSYNC_VIEW_CUSTOM = 5 /**< The result of the application's merge function; see merge.h. */
} meshsync_view;

/** How a reader treats a collection's rules (see validator.h) and its merge function. */
typedef enum meshsync_rules_use {
    MESHSYNC_RULES_APPLY = 0,   /**< The default: apply both, or fail. */
    MESHSYNC_RULES_IGNORE = 1,  /**< Ignore the rules, and do not fail for a missing function. */
    MESHSYNC_RULES_UNMERGED = 2 /**< Apply the rules, but do not fail for a missing function. The
                                     caller merges the values that have MESHSYNC_MERGE_MISSING, or
                                     needs only keys. Since 0.6. */
} meshsync_rules_use;

/**
 * The acknowledgement level of a commit, which determines when the commit returns. In place of
 * these constants, a number k of 1 or more waits until k peers have the commit and its files.
 */
typedef enum meshsync_ack {
    MESHSYNC_ACK_DURABLE = 0, /**< Return when the commit is synced to this node's disk and visible
                                   to reads. */
    MESHSYNC_ACK_QUEUED = -1  /**< Return as soon as the commit's position in the log is fixed,
                                   possibly before it is durable. */
} meshsync_ack;

/** Maximum size of a version token, in bytes. */
#define MESHSYNC_TOKEN_BYTES_MAX 252
/**
 * A version token, which identifies a version of a space. The version consists of one to ten
 * changes (its heads) and all their causal dependencies. Tokens are opaque. meshsync_token_format()
 * converts a token to base64url text.
 */
typedef struct meshsync_token {
    uint32_t len;                            /**< Number of bytes in use, or 0 for the empty
                                                  version. */
    uint8_t bytes[MESHSYNC_TOKEN_BYTES_MAX]; /**< Opaque content. */
} meshsync_token;

/**
 * Format an id or a digest as zero-terminated, lower-case hexadecimal text. @p out must hold 2 *
 * len + 1 bytes.
 *
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API void meshsync_hex_format(const uint8_t *data, size_t len, char *out);
/**
 * Parse hexadecimal text, in either letter case, into an id or a digest of exactly @p len bytes.
 *
 * @param[out] data  A buffer of @p len bytes. It is zeroed if the text is invalid.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The text has the wrong length or is not hexadecimal.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_hex_parse(const char *text, uint8_t *data,
                                                                   size_t len,
                                                                   meshsync_error *error);

/**
 * Parse a point in time into Unix milliseconds. Every function that takes a time as text accepts
 * the same formats:
 * - RFC 3339 and ISO 8601, extended or basic: "2026-07-01T12:30:05.25+02:00", "20260701T1230Z",
 *   "2026-07-01 12:30:05,25", "2026-07-01", "2026-07", "2026-W27-3", "2026-182";
 * - RFC 5322 with an offset or GMT, as `date -R` prints it: "Wed, 01 Jul 2026 12:30:05 +0200";
 * - "time:" followed by Unix milliseconds.
 *
 * A time without a zone is taken as UTC. Fractions of a millisecond are dropped.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The text has none of these formats, or its year is before 1970.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_time_parse(const char *text, uint64_t *ms,
                                                                    meshsync_error *error);

/**
 * Parse a duration of at most 100 years into milliseconds. The text is either an ISO 8601 duration
 * ("PT1H30M", "P30D"), or numbers with the units y, w, d, h, min, s and ms, largest unit first
 * ("1h30min", "1.5d"). A day is 24 hours and a year is 365.25 days. Fractions of a millisecond are
 * dropped. Spaces may surround a unit ("1 h 30 min"), and "0" needs no unit.
 *
 * @param[in] default_unit_ms  The unit of a bare number, such as 1000 for seconds, or 0 to require
 *                             a unit.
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
