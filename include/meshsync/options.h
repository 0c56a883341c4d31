/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file options.h
 * @brief Options of a node: folder, limits, hooks. Set them in a struct, or by name from a binding.
 *
 * Threads: the caller owns the options and uses them from one thread at a time.
 */
#ifndef MESHSYNC_OPTIONS_H
#define MESHSYNC_OPTIONS_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** How the folder is opened. */
typedef enum meshsync_mode {
    MESHSYNC_MODE_WRITE = 0, /**< Opens the folder as its only writer, and creates missing files. */
    MESHSYNC_MODE_READ = 1   /**< Opens the folder for reading, also while a writer in any process
                                  has it open. */
} meshsync_mode;

/** Severity of a log message. */
typedef enum meshsync_log_level {
    MESHSYNC_LOG_ERROR = 1, /**< Something was lost or stopped. */
    MESHSYNC_LOG_WARN = 2,  /**< Something is wrong but handled. */
    MESHSYNC_LOG_INFO = 3,  /**< One line per event of interest. */
    MESHSYNC_LOG_DEBUG = 4  /**< For finding faults. */
} meshsync_log_level;

/**
 * Receives log messages. Any thread of the node may call this function, several at the same time.
 * It must not call the library. component and message are zero-terminated, contain no user data,
 * and are valid only during the call.
 */
typedef void (*meshsync_log_fn)(void *user, int32_t level, const char *component,
                                const char *message);

/**
 * Replaces the C library's allocator for one node. new_size 0 frees the block and returns NULL; ptr
 * NULL allocates a new block; old_size is the exact size of the block. Called from any thread.
 */
typedef void *(*meshsync_realloc_fn)(void *user, void *ptr, size_t old_size, size_t new_size);

/** How the node compresses what it sends. 1 to 3 are levels of zstd, used on every link. */
typedef enum meshsync_compression {
    MESHSYNC_COMPRESS_AUTO = 0, /**< Level 1, but no compression over loopback and Unix sockets. */
    MESHSYNC_COMPRESS_NONE = 4  /**< No compression; peers must not send compressed data either. */
} meshsync_compression;

/** What the node exchanges on its own over links that cost money; see meshsync_node_meter(). */
typedef enum meshsync_metered {
    MESHSYNC_METERED_NOT = 0,      /**< Everything: the links cost nothing. The default. */
    MESHSYNC_METERED_CRITICAL = 1, /**< Critical changes, and notes that other changes exist. */
    MESHSYNC_METERED_NOTES = 2     /**< Only notes that changes exist. */
} meshsync_metered;

/** Which addresses this node tells its peers, and accepts from them. */
typedef enum meshsync_exchange {
    MESHSYNC_EXCHANGE_ALL = 0, /**< A node's own, and those of members of common spaces. */
    MESHSYNC_EXCHANGE_OWN = 1, /**< Only a node's own addresses. */
    MESHSYNC_EXCHANGE_NONE = 2 /**< None: the node dials what it was given or finds. */
} meshsync_exchange;

/** Options of a node. Begin with meshsync_options_init(). */
typedef struct meshsync_options {
    size_t size;                    /**< Set by meshsync_options_init(), never by hand. */
    const char *path;               /**< Folder of the node, UTF-8. Required. */
    meshsync_log_fn log;            /**< Receives log messages; NULL: none. */
    void *log_user;                 /**< First argument of log. */
    meshsync_realloc_fn allocate;   /**< Allocates memory; NULL: the C library does. */
    void *allocate_user;            /**< First argument of allocate. */
    uint64_t store_map_bytes;       /**< Address space reserved: 1 MiB to 16 TiB, default 64 GiB. */
    uint64_t store_bytes_max;       /**< Limit of the store on disk; default and maximum:
                                         store_map_bytes. */
    uint64_t memory_bytes_max;      /**< Limit of this node's allocations; 0, the default: none. */
    uint64_t snapshot_ms_max;       /**< Age at which a snapshot is released; default 60000. */
    uint64_t busy_wait_ms;          /**< How long opening waits for another writer; default 0. */
    uint64_t keepalive_ms;          /**< Pause between signs of life to a peer: 100 to 60000,
                                         default 2000. */
    uint64_t retry_ms_max;          /**< Longest pause between dials, also after a lack of memory:
                                         100 to 3600000, default 15000. */
    uint64_t clock_ahead_ms_max;    /**< Default 60000. Changes stamped further ahead are held back.
                                         A node refuses commits while its clock is further ahead of
                                         its peers' clocks. */
    uint32_t readers_max;           /**< Reader slots of all processes together: 8 to 4096, default
                                         1024. */
    int32_t mode;                   /**< enum meshsync_mode; default MESHSYNC_MODE_WRITE. */
    int32_t log_level;              /**< Most verbose level that is logged; default INFO. */
    int32_t create;                 /**< 0: the folder must hold a node already. 1, the default: a
                                         new node is created, except where a node was lost, where
                                         the folder's disk is missing, or on a remote file system.
                                         2: a new node is created there too. */
    uint64_t compression;           /**< 1 to 3, or enum meshsync_compression; default AUTO. */
    uint64_t send_bytes_per_s;      /**< Limit for changes sent to all peers together: 16 KiB to 1
                                         TiB; 0: none. */
    uint64_t send_peer_bytes_per_s; /**< The same limit for each single peer. */
    uint64_t send_burst_bytes;      /**< Bytes that may be sent at once after a pause: 4 KiB to 1
                                         TiB; 0: the bytes of one second. */
    uint64_t send_day_bytes;        /**< Limit for changes sent in one UTC day, counted since the
                                         node was opened: 64 KiB to 1 TiB; 0: none. */
    uint64_t send_hours;            /**< Hours in which changes may be sent: bit h (0 to 23) allows
                                         the hour from h:00 UTC. 0: always. */
    uint64_t metered;               /**< enum meshsync_metered; default NOT. */
    uint64_t exchange;              /**< enum meshsync_exchange; default ALL. */
    uint64_t remember;              /**< 1, the default: the folder keeps the addresses at which
                                         peers were reached, those at which peers said that they
                                         listen, and those of tickets; the node dials them after a
                                         restart. 0: the node keeps none, and deletes those kept
                                         earlier. */
    uint64_t history_ms;            /**< 0, the default: only policies make a node forget.
                                         1000 to 100 years: those of so long stay so, and a started
                                         node forgets older changes of which nothing lives any more,
                                         as meshsync_space_compact() does. */
} meshsync_options;

/**
 * Set all options to their defaults.
 *
 * @param[out] options  The caller's memory.
 * @param[in]  size     sizeof(meshsync_options) in the calling program.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API void meshsync_options_init(meshsync_options *options, size_t size);

/**
 * Set one option from text, by the name of its member in meshsync_options. Numbers are decimal;
 * sizes may end in KiB, MiB, GiB or TiB, and options in milliseconds also take a duration such as
 * "1h30min" (meshsync_duration_parse()). The text of `path` is not copied: it must stay valid until
 * the node is opened.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  No option has that name.
 * @retval MESHSYNC_E_INVALID    The option does not accept this text; @p error says which values it
 *                               accepts.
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
