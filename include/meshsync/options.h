/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file options.h
 * @brief The options of meshsync_node_open(), which can be set directly or by name.
 *
 * Threads: the caller owns the options struct and must use it from one thread at a time.
 */
#ifndef MESHSYNC_OPTIONS_H
#define MESHSYNC_OPTIONS_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** Whether a node is opened for writing or read-only. */
typedef enum meshsync_mode {
    MESHSYNC_MODE_WRITE = 0, /**< Open the folder as its only writer, and create missing files. */
    MESHSYNC_MODE_READ = 1,  /**< Open the folder read-only. A writer in this or another process may
                                  have it open at the same time. */
    MESHSYNC_MODE_CLIENT = 2 /**< Read the folder directly, and send writes to its owner: the writer
                                  that has called meshsync_node_share(). @since 0.3 */
} meshsync_mode;

/** The severity of a log message. */
typedef enum meshsync_log_level {
    MESHSYNC_LOG_ERROR = 1, /**< Data was lost or an activity has stopped. */
    MESHSYNC_LOG_WARN = 2,  /**< A problem occurred, and the node handled it. */
    MESHSYNC_LOG_INFO = 3,  /**< A notable event in normal operation. */
    MESHSYNC_LOG_DEBUG = 4  /**< Details for troubleshooting. */
} meshsync_log_level;

/**
 * Receives log messages. Any of the node's threads may call this function, and calls may be
 * concurrent. The function must not call the library. The strings component and message are
 * zero-terminated, contain no user data, and are valid only during the call.
 *
 * A message ends with those of " space=ID", " peer=ID", " session=ID" and " version=TOKEN" that are
 * known, in this order. The values match across nodes, and the labels appear nowhere else.
 */
typedef void (*meshsync_log_fn)(void *user, int32_t level, const char *component,
                                const char *message);

/**
 * Replaces the C library's allocator for one node. If ptr is NULL, the function allocates a new
 * block. If new_size is 0, it frees the block and returns NULL. Otherwise it resizes the block.
 * old_size is the exact size of the existing block. Any thread may call this function.
 */
typedef void *(*meshsync_realloc_fn)(void *user, void *ptr, size_t old_size, size_t new_size);

/**
 * How the node compresses outgoing data. In addition to these constants, the numbers 1 to 3 select
 * that zstd level for every link.
 */
typedef enum meshsync_compression {
    MESHSYNC_COMPRESS_AUTO = 0, /**< Use zstd level 1, except on loopback and Unix sockets, which
                                     are not compressed. */
    MESHSYNC_COMPRESS_NONE = 4  /**< Do not compress. Peers must not send compressed data to this
                                     node either. */
} meshsync_compression;

/** Which data the node exchanges automatically on metered links; see meshsync_node_meter(). */
typedef enum meshsync_metered {
    MESHSYNC_METERED_NOT = 0,      /**< The links are not metered, so all changes are exchanged. */
    MESHSYNC_METERED_CRITICAL = 1, /**< Exchange critical changes, and only announce the others. */
    MESHSYNC_METERED_NOTES = 2     /**< Only announce changes. */
} meshsync_metered;

/** Which addresses this node advertises to its peers and accepts from them. */
typedef enum meshsync_exchange {
    MESHSYNC_EXCHANGE_ALL = 0, /**< Each node's own addresses, and those of other members of common
                                    spaces. */
    MESHSYNC_EXCHANGE_OWN = 1, /**< Only each node's own addresses. */
    MESHSYNC_EXCHANGE_NONE = 2 /**< No addresses. The node dials only addresses that it was given or
                                    has discovered. */
} meshsync_exchange;

/** The maximum length of a secret, in bytes. */
#define MESHSYNC_SECRET_BYTES_MAX 4096

/** Why a secret is needed. */
typedef enum meshsync_secret_purpose {
    MESHSYNC_SECRET_EXISTING = 0, /**< To unlock a node or a backup. */
    MESHSYNC_SECRET_NEW = 1       /**< To protect a key from now on. A prompt should ask twice. */
} meshsync_secret_purpose;

/**
 * Supplies the secret that protects a node (encryption.h). The function writes up to
 * MESHSYNC_SECRET_BYTES_MAX bytes to `secret`, which the library wipes, and their number to `len`.
 * If it has no secret, it returns an error status and may write a message to `error`.
 *
 * It runs on the calling thread, only during the call that received the options, and only if a
 * secret is needed. `purpose` is an enum meshsync_secret_purpose.
 */
typedef meshsync_status (*meshsync_secret_fn)(void *user, int32_t purpose, uint8_t *secret,
                                              size_t *len, meshsync_error *error);

/** The cost of deriving a key from a secret with Argon2id, and therefore of each guess. */
typedef enum meshsync_cost {
    MESHSYNC_COST_DEFAULT = 0, /**< 3 passes over 256 MiB. */
    MESHSYNC_COST_LOW = 1,     /**< 2 passes over 64 MiB, for small devices. */
    MESHSYNC_COST_MINIMAL = 2  /**< 1 pass over 8 KiB. Only for randomly generated secrets, which
                                    must have at least 32 bytes. */
} meshsync_cost;

/** The options of a node. Initialize the struct with meshsync_options_init(). */
typedef struct meshsync_options {
    size_t size;                    /**< Set by meshsync_options_init(). Do not change it. */
    const char *path;               /**< Path of the node's folder, in UTF-8. Required; there is no
                                         default. "~" is not expanded. */
    meshsync_log_fn log;            /**< Log callback. The default, NULL, disables it. */
    void *log_user;                 /**< First argument of `log`. Default NULL. */
    meshsync_realloc_fn allocate;   /**< Custom allocator. The default, NULL, uses the C
                                         library's. */
    void *allocate_user;            /**< First argument of `allocate`. Default NULL. */
    uint64_t store_map_bytes;       /**< Address space reserved for the store, in bytes: 1 MiB to 16
                                         TiB. Default 64 GiB. */
    uint64_t store_bytes_max;       /**< Size limit of the store on disk, in bytes: 512 KiB to
                                         store_map_bytes. The default, 0, selects
                                         store_map_bytes. */
    uint64_t memory_bytes_max;      /**< Limit on the memory that the node allocates, in bytes: 4
                                         MiB to 16 TiB. The default, 0, means no limit. */
    uint64_t snapshot_ms_max;       /**< Age at which a snapshot expires, in milliseconds: 1 ms to 1
                                         day. Default 60000. */
    uint64_t busy_wait_ms;          /**< How long opening waits for another writer to close the
                                         folder, in milliseconds: up to 1 day. Default 0. A client
                                         waits this long for an owner, whenever it needs one. */
    uint64_t keepalive_ms;          /**< Interval between heartbeats to a peer, in milliseconds: 100
                                         to 60000. Default 2000. */
    uint64_t retry_ms_max;          /**< Maximum backoff between attempts to dial a peer or to
                                         resume after running out of memory, in milliseconds: 100 to
                                         3600000. Default 15000. */
    uint64_t clock_ahead_ms_max;    /**< Tolerated clock skew, in milliseconds: 1 ms to 1 day.
                                         Default 60000. If a received change is dated further in the
                                         future than this, the node delays applying it. If the
                                         node's own clock is ahead of its peers' clocks by more than
                                         this, the node refuses commits. */
    uint32_t readers_max;           /**< Number of reader slots, shared by all processes that open
                                         the folder: 8 to 4096. Default 1024. */
    int32_t mode;                   /**< enum meshsync_mode. Default MESHSYNC_MODE_WRITE. */
    int32_t log_level;              /**< The most verbose enum meshsync_log_level that is logged.
                                         Default MESHSYNC_LOG_INFO. */
    int32_t create;                 /**< Whether a missing node is created. 0 never creates one, and
                                         2 always does. 1, the default, creates one except in three
                                         cases: the folder has lost the files of an earlier node,
                                         its disk is not mounted, or it is on a remote file
                                         system. */
    uint64_t compression;           /**< enum meshsync_compression, or a zstd level from 1 to 3.
                                         Default MESHSYNC_COMPRESS_AUTO. */
    uint64_t send_bytes_per_s;      /**< Rate limit for changes sent to all peers together, in bytes
                                         per second: 16 KiB to 1 TiB. The default, 0, means no
                                         limit. */
    uint64_t send_peer_bytes_per_s; /**< Rate limit for changes sent to each peer, in bytes per
                                         second: 16 KiB to 1 TiB. The default, 0, means no limit. */
    uint64_t send_burst_bytes;      /**< Burst size of the two rate limits, in bytes: 4 KiB to 1
                                         TiB. The default, 0, allows one second's worth. */
    uint64_t send_day_bytes;        /**< Budget for changes sent per UTC day, in bytes: 64 KiB to 1
                                         TiB. The count restarts when the node is opened. The
                                         default, 0, means no limit. */
    uint64_t send_hours;            /**< Bit mask of the hours in which changes may be sent. Bit h
                                         (0 to 23) allows the hour that starts at h:00 UTC. The
                                         default, 0, allows all hours. */
    uint64_t metered;               /**< enum meshsync_metered. Default MESHSYNC_METERED_NOT. */
    uint64_t exchange;              /**< enum meshsync_exchange. Default MESHSYNC_EXCHANGE_ALL. */
    uint64_t remember;              /**< Whether peer addresses are saved in the folder and dialled
                                         after a restart. With 1, the default, the node saves the
                                         addresses that it has reached, that peers advertised, or
                                         that tickets contained. With 0, it saves none and deletes
                                         those saved earlier. */
    uint64_t history_ms;            /**< Retention period, in milliseconds: 1 second to 100 years. A
                                         started node periodically discards obsolete changes that
                                         are older than this, as meshsync_space_compact() does. With
                                         the default, 0, only collection policies cause automatic
                                         compaction. */
    const char *content_path;       /**< Directory for the bytes of files (content.h). The default,
                                         NULL, means `content` in the node's folder. */
    uint64_t content_bytes_max;     /**< Disk space for the files of each space, in bytes: 1 MiB to
                                         1 PiB. 0 means as last set, or half the free space. */
    meshsync_secret_fn secret;      /**< Supplies the secret of a protected node. Default NULL. */
    void *secret_user;              /**< First argument of `secret`. Default NULL. */
    uint64_t encrypt;               /**< With 1, a new node is encrypted at rest and its key is
                                         protected, and an unencrypted node is refused. With 0, the
                                         default, an existing node opens either way. */
    uint64_t protect;               /**< Like `encrypt`, but only for the identity key. */
    uint64_t cost;                  /**< The enum meshsync_cost of a new secret. Default 0. */
    uint64_t pinned_bytes_max;      /**< Limit on the decrypted pages that one snapshot holds, in
                                         bytes: 1 MiB to 16 TiB. The page cache takes a quarter as
                                         much. The default, 0, selects 256 MiB. */
    uint64_t syncs_per_day;         /**< Average number of sync rounds that a metered node may start
                                         by itself per day, timed by its backlog: 4 to 1,440. With
                                         the default, 0, it waits for meshsync_node_sync(). */
    uint64_t sync_bytes;            /**< Budget of each such round in each direction, in bytes: up
                                         to 1 TiB. The default, 0, means no limit. */
    uint64_t memtable_bytes_max;    /**< Memory for commits that are durable but not yet flushed to
                                         the data file, in bytes: 1 MiB to 128 MiB. The default, 0,
                                         selects 128 MiB, or less if memory_bytes_max is low. */
    const char *advertise;          /**< Up to 4 addresses ("host:port", separated by commas) that
                                         lead to this node's listener, such as a load balancer's.
                                         Tickets and peers get them first. Default NULL. */
    const char *proxy;              /**< An HTTP CONNECT proxy for dialling peers and relays, as
                                         "http://[user:password@]host:port", or "none". The default,
                                         NULL, selects fallback_proxy. */
    const char *fallback_proxy;     /**< A proxy to try only if a direct connection fails or stalls,
                                         such as the value of the variable https_proxy. An unusable
                                         value is reported only then. Default NULL. */
    const char *no_proxy;           /**< Domains, addresses and CIDR ranges that never use a proxy,
                                         separated by commas, or "*". Default NULL. */
    uint64_t sessions_max;          /**< Number of sessions at which the node turns further peers
                                         away: 1 to 2048. The default, 0, selects 2048. */
    const char *reserved;           /**< Leave this NULL. */
} meshsync_options;

/**
 * Set all options to their defaults.
 *
 * @param[out] options  The struct to initialize.
 * @param[in]  size     sizeof(meshsync_options), as compiled into the calling program.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API void meshsync_options_init(meshsync_options *options, size_t size);

/**
 * Set one option from text. @p key is the name of a member of meshsync_options, other than the
 * callbacks and their arguments.
 *
 * Numbers are decimal. A size in bytes is a whole number that may end in B, in kB, MB, GB or TB
 * (powers of 1000), or in KiB, MiB, GiB or TiB (powers of 1024). The unit may follow a space, and
 * its case is ignored. An option in milliseconds also accepts a duration such as "1h30min" (see
 * meshsync_duration_parse()). A text, such as `path`, is not copied, so it must stay valid until
 * the node is opened.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  There is no option with that name.
 * @retval MESHSYNC_E_INVALID    The value is invalid for the option. @p error lists the valid
 *                               values.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_options_set(meshsync_options *options,
                                                                     const char *key,
                                                                     const char *value,
                                                                     meshsync_error *error);

MESHSYNC_END_DECLS

#endif
