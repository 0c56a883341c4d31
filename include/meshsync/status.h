/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file status.h
 * @brief Status codes, reasons and error messages.
 *
 * Threads: the functions in this header may be called from any thread.
 */
#ifndef MESHSYNC_STATUS_H
#define MESHSYNC_STATUS_H

#include <stdint.h>

#include <meshsync/export.h>

MESHSYNC_BEGIN_DECLS

/**
 * The result of a call: 0 for success, or a negative error code. The range of the code indicates
 * where the cause lies: -1 to -99 in the call, -100 to -199 on this machine, -200 to -299 at a
 * peer, and -900 and below in this library.
 */
typedef int32_t meshsync_status;

/**
 * The table of all status codes, as X(name, number, description). Numbers are never reused.
 *
 * MESHSYNC_E_FORGOTTEN means that compaction has discarded the requested history (compact.h).
 * MESHSYNC_E_EXPIRED refers to the age of a snapshot, not to a value's time to live.
 * MESHSYNC_E_FORKED refers to fork(), not to a forked history.
 */
#define MESHSYNC_STATUS_MAP(X)                                                                     \
    X(MESHSYNC_OK, 0, "success")                                                                   \
    X(MESHSYNC_E_INVALID, -1, "invalid argument")                                                  \
    X(MESHSYNC_E_NOT_FOUND, -2, "not found")                                                       \
    X(MESHSYNC_E_EXISTS, -3, "already exists")                                                     \
    X(MESHSYNC_E_LIMIT, -4, "limit exceeded")                                                      \
    X(MESHSYNC_E_STATE, -5, "not allowed in this state")                                           \
    X(MESHSYNC_E_CONFLICT, -6, "write condition failed")                                           \
    X(MESHSYNC_E_UNSUPPORTED, -7, "not supported by this release")                                 \
    X(MESHSYNC_E_FORKED, -8, "handle belongs to the parent process")                               \
    X(MESHSYNC_E_IN_CALLBACK, -9, "would deadlock in a callback")                                  \
    X(MESHSYNC_E_BUSY, -10, "busy, try again")                                                     \
    X(MESHSYNC_E_TIMEOUT, -11, "timed out, outcome unknown")                                       \
    X(MESHSYNC_E_CANCELLED, -12, "closed or cancelled")                                            \
    X(MESHSYNC_E_EXPIRED, -13, "snapshot has expired")                                             \
    X(MESHSYNC_E_TYPE, -14, "wrong type for this collection")                                      \
    X(MESHSYNC_E_END, -15, "no more items")                                                        \
    X(MESHSYNC_E_READ_ONLY, -16, "opened for reading only")                                        \
    X(MESHSYNC_E_FORGOTTEN, -17, "history was discarded by compaction")                            \
    X(MESHSYNC_E_NO_MEMORY, -100, "out of memory")                                                 \
    X(MESHSYNC_E_IO, -101, "input/output error")                                                   \
    X(MESHSYNC_E_DISK_FULL, -102, "disk full")                                                     \
    X(MESHSYNC_E_STORE_FULL, -103, "store size limit reached")                                     \
    X(MESHSYNC_E_STORE_CORRUPT, -104, "store is damaged")                                          \
    X(MESHSYNC_E_STORE_LOCKED, -105, "store is open for writing elsewhere")                        \
    X(MESHSYNC_E_STORE_VERSION, -106, "store has a newer format")                                  \
    X(MESHSYNC_E_PERMISSION, -107, "permission denied by the system")                              \
    X(MESHSYNC_E_CLOCK, -108, "system clock is implausible")                                       \
    X(MESHSYNC_E_RESOURCE, -109, "out of descriptors, threads or reader slots")                    \
    X(MESHSYNC_E_SECRET, -110, "this node is locked")                                              \
    X(MESHSYNC_E_UNREACHABLE, -200, "peer cannot be reached")                                      \
    X(MESHSYNC_E_PROTOCOL, -201, "peer violated the protocol")                                     \
    X(MESHSYNC_E_AUTH, -202, "peer could not be authenticated")                                    \
    X(MESHSYNC_E_REFUSED, -203, "refused")                                                         \
    X(MESHSYNC_E_INTERNAL, -900, "internal error, the node has stopped")

/**
 * The codes of MESHSYNC_STATUS_MAP as constants. Later releases may add codes, so programs should
 * tolerate unknown ones.
 */
enum meshsync_status_code {
    MESHSYNC_E_PROCESS_FORKED = -8, /**< A clearer name for MESHSYNC_E_FORKED. */
#define MESHSYNC_STATUS_ENUM(name, number, words) name = number,
    MESHSYNC_STATUS_MAP(MESHSYNC_STATUS_ENUM)
#undef MESHSYNC_STATUS_ENUM
};

/**
 * Tells apart failures that have the same status. Test the status and the reason, and never the
 * message, whose wording may change in any release.
 *
 * Numbers are never reused. Later releases may add reasons, also for failures that have none today,
 * so treat an unknown reason like MESHSYNC_REASON_NONE.
 */
typedef enum meshsync_reason {
    MESHSYNC_REASON_NONE = 0,                /**< The status is all that is known. */
    MESHSYNC_REASON_STALE_READ = 1,          /**< A transaction read outdated data. */
    MESHSYNC_REASON_YIELDED = 2,             /**< An older transaction has precedence. */
    MESHSYNC_REASON_ROW_CHANGED = 3,         /**< The row was written during the transaction. */
    MESHSYNC_REASON_FOREIGN_CONTEXT = 4,     /**< The context is not one of this store. */
    MESHSYNC_REASON_TXN_FULL = 5,            /**< The transaction has too many ops or bytes. */
    MESHSYNC_REASON_VALUE_TOO_LARGE = 6,     /**< The value must be stored as a file. */
    MESHSYNC_REASON_DELETE_GUARD = 7,        /**< A delete guard refuses the deletions. */
    MESHSYNC_REASON_RULES_BROKEN = 8,        /**< A value breaks the rules of its collection. */
    MESHSYNC_REASON_NO_MATCH = 15,           /**< A key to erase is nowhere in the history. */
    MESHSYNC_REASON_DIRECTORY = 16,          /**< A key to erase names a directory. */
    MESHSYNC_REASON_UNPROVEN = 17,           /**< A value arrived as erased, without the erasure. */
    MESHSYNC_REASON_ERASURE_PENDING = 18,    /**< An erasure is committed, but not complete. */
    MESHSYNC_REASON_NO_TABLE = 20,           /**< The collection or table does not exist. */
    MESHSYNC_REASON_NO_COLUMN = 21,          /**< A query names an unknown column. */
    MESHSYNC_REASON_NO_KEY_COLUMN = 22,      /**< The input of a load lacks a key column. */
    MESHSYNC_REASON_OUT_OF_RANGE = 23,       /**< A value is outside the range of its type. */
    MESHSYNC_REASON_NOT_A_NUMBER = 24,       /**< Like RULES_BROKEN, if the value is NaN. */
    MESHSYNC_REASON_MISFIT = 25,             /**< A value does not fit its type otherwise. */
    MESHSYNC_REASON_VECTOR_LENGTH = 26,      /**< A vector has the wrong number of elements. */
    MESHSYNC_REASON_STORE_DAMAGED = 40,      /**< The data file of this node is damaged. */
    MESHSYNC_REASON_JOURNAL_DAMAGED = 41,    /**< The journal is damaged or missing. */
    MESHSYNC_REASON_JOURNAL_NEWER = 42,      /**< The journal is newer than the data file. */
    MESHSYNC_REASON_KEY_FILE_DAMAGED = 43,   /**< identity.key is damaged or missing. */
    MESHSYNC_REASON_FILE_UNREADABLE = 50,    /**< A backup or bundle would lack a file. */
    MESHSYNC_REASON_CHANGES_PENDING = 51,    /**< A bundle needs earlier changes. */
    MESHSYNC_REASON_NO_PEER = 60,            /**< A sync round found no peer. */
    MESHSYNC_REASON_CONNECTION_REFUSED = 61, /**< Nothing listens at the address. */
    MESHSYNC_REASON_PROXY = 62,              /**< The proxy did not make the connection. */
    MESHSYNC_REASON_HANDSHAKE = 63,          /**< The connection ended during the handshake. */
    MESHSYNC_REASON_READ_KEY_UNLISTED = 64,  /**< The relay does not list this read key. */
    MESHSYNC_REASON_PEER_TOO_OLD = 65,       /**< A peer's release is older than 0.5. */
    MESHSYNC_REASON_SYNC_INCOMPLETE = 70,    /**< A sync or a push has left something to do. */
    MESHSYNC_REASON_ONLY_COPY = 71,          /**< The call would destroy the only known copy. */
    MESHSYNC_REASON_FOLDER_INCOMPLETE = 78,  /**< A folder has synced all that it can. */
    MESHSYNC_REASON_TAG_INCOMPLETE = 79,     /**< A tag lacks files, or would and was not made. */
    MESHSYNC_REASON_HELD_OUTDATED = 80,      /**< A file may be deleted or erased data. */
    MESHSYNC_REASON_HELD_IGNORED = 81,       /**< A file was or should be ignored. */
    MESHSYNC_REASON_LINK_OUTSIDE = 82        /**< A link may lead out of its folder. */
} meshsync_reason;

/** Size of the message buffer in a meshsync_error, including the terminating zero. */
#define MESHSYNC_ERROR_MESSAGE_BYTES_MAX 248

/**
 * Describes why a call failed. The caller owns this struct, and a call writes it only on failure.
 * It also holds a reason, which meshsync_error_reason() returns. To keep the reason, copy the whole
 * struct.
 */
typedef struct meshsync_error {
    meshsync_status status;                         /**< The status that the call returned. */
    int32_t system_errno;                           /**< The errno that caused the failure, or 0. */
    char message[MESHSYNC_ERROR_MESSAGE_BYTES_MAX]; /**< The error message in UTF-8,
                                                         zero-terminated. It never contains
                                                         secrets. */
} meshsync_error;

/**
 * Return a short English description of a status. The result is a static string, never NULL.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API const char *meshsync_strerror(meshsync_status status);

/**
 * Return the name of a status, such as "MESHSYNC_E_LIMIT". The result is a static string, never
 * NULL. For MESHSYNC_E_PROCESS_FORKED it is the older name, "MESHSYNC_E_FORKED".
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API const char *meshsync_status_name(meshsync_status status);

/**
 * Return the enum meshsync_reason of an error that a failed call has written, or
 * MESHSYNC_REASON_NONE for NULL.
 *
 * @threads Any. Does not block.
 * @since 0.6
 */
MESHSYNC_API int32_t meshsync_error_reason(const meshsync_error *error);

/**
 * Return the name of an enum meshsync_reason, such as "MESHSYNC_REASON_DELETE_GUARD". The result is
 * a static string, never NULL.
 *
 * @threads Any. Does not block.
 * @since 0.6
 */
MESHSYNC_API const char *meshsync_reason_name(int32_t reason);

MESHSYNC_END_DECLS

#endif
