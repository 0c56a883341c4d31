/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file content.h
 * @brief Contents: files and byte strings of any size.
 *
 * Adding a content stores its bytes and returns a reference, a small value of the type
 * MESHSYNC_VALUE_CONTENT. Put the reference into a register or map like any other value. Peers
 * receive the reference with the change, and then fetch the bytes. See docs/guides/files.md.
 *
 * All functions work in a client process. A read-only node can read what is stored locally, and
 * gets MESHSYNC_E_READ_ONLY from a call that would have to fetch or write.
 *
 * Errors: a function returns MESHSYNC_E_TYPE if it is given a value that is not a reference. A call
 * that waits for peers returns MESHSYNC_E_TIMEOUT with the reason in its message, or
 * MESHSYNC_E_CANCELLED if its progress callback or the interrupt handler (interrupt.h) cancels it.
 * It returns MESHSYNC_E_DISK_FULL if there is no room for a content, and MESHSYNC_E_REFUSED if the
 * rule for the content is MESHSYNC_WANT_NONE. Fetched bytes are kept, so a repeated call resumes.
 *
 * Threads: only one thread at a time may use a meshsync_content or a meshsync_content_writer. A
 * concurrent call returns MESHSYNC_E_STATE. Functions that block must not be called in a callback.
 */
#ifndef MESHSYNC_CONTENT_H
#define MESHSYNC_CONTENT_H

#include <meshsync/read.h>
#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** A content that is open for reading. */
typedef struct meshsync_content meshsync_content;
/** A content that is being written. */
typedef struct meshsync_content_writer meshsync_content_writer;

/** Size of a content id, in bytes. */
#define MESHSYNC_CONTENT_ID_BYTES 32
/** Maximum size of a reference that this header's functions create, in bytes. */
#define MESHSYNC_REFERENCE_BYTES_MAX 256
/** Size of a buffer for a file system path, including the terminating zero. */
#define MESHSYNC_FILE_PATH_BYTES_MAX 4096
/** Maximum number of holders that meshsync_content_get_info() lists. */
#define MESHSYNC_CONTENT_HOLDERS_MAX 32
/** Maximum number of rules of a space. */
#define MESHSYNC_CONTENT_RULES_MAX 64
/** Maximum length of a rule's pattern, in bytes. */
#define MESHSYNC_CONTENT_PATTERN_BYTES_MAX 254

/** A new reference, in the caller's memory. This struct will never get more members. */
typedef struct meshsync_reference {
    meshsync_value value; /**< The value to put. It points into `bytes` of the struct that was
                               passed to the library, so do not move that struct. */
    uint8_t bytes[MESHSYNC_REFERENCE_BYTES_MAX]; /**< Opaque content. */
} meshsync_reference;

/** What a content represents. */
typedef enum meshsync_content_kind {
    MESHSYNC_CONTENT_BYTES = 0,     /**< A byte string. */
    MESHSYNC_CONTENT_FILE = 1,      /**< A regular file. */
    MESHSYNC_CONTENT_DIRECTORY = 2, /**< An empty directory. */
    MESHSYNC_CONTENT_SYMLINK = 3    /**< A symbolic link. The bytes are its target. */
} meshsync_content_kind;

/** Why a call or a transfer is not making progress. */
typedef enum meshsync_stall {
    MESHSYNC_STALL_NONE = 0,      /**< It is making progress. */
    MESHSYNC_STALL_OFFLINE = 1,   /**< The node was not started. A wait fails at once. */
    MESHSYNC_STALL_NO_PEER = 2,   /**< No member that supports contents is connected. */
    MESHSYNC_STALL_NO_SOURCE = 3, /**< No connected peer has the content. */
    MESHSYNC_STALL_PAUSED = 4,    /**< Metering, a schedule or a quota stops the source. */
    MESHSYNC_STALL_NO_SPACE = 5,  /**< The disk is full, or content_bytes_max is reached. */
    MESHSYNC_STALL_VERSION = 6,   /**< The awaited version has not arrived. */
    MESHSYNC_STALL_COPIES = 7,    /**< Too few peers have the contents. */
    MESHSYNC_STALL_METERED = 8,   /**< This node is metered, and has no budget for the contents. */
    MESHSYNC_STALL_DAMAGED = 9,   /**< The copies of the connected peers fail verification. */
    MESHSYNC_STALL_INDEXING = 10, /**< The node does not know yet what is missing. */
    MESHSYNC_STALL_COLD_TIER = 11 /**< The cold tier (cold.h) has not answered yet, or fails. */
} meshsync_stall;

/** The progress of a long call. */
typedef struct meshsync_content_progress {
    size_t size;          /**< The sizeof of the struct, set by the library. */
    uint64_t done_bytes;  /**< Bytes completed. */
    uint64_t total_bytes; /**< Bytes in all, or 0 if unknown. It may grow during a wait. */
    uint64_t done_count;  /**< Contents completed. */
    uint64_t total_count; /**< Contents in all. */
    uint64_t bytes_per_s; /**< The recent rate. */
    uint64_t left_ms;     /**< Estimated time left, or UINT64_MAX if unknown. */
    const char *reason;   /**< `stall` as a static English text, or "". */
    uint32_t sources;     /**< Number of peers that are sending. */
    int32_t stall;        /**< enum meshsync_stall. */
} meshsync_content_progress;

/**
 * Receives the progress of a call on the calling thread, about ten times a second and once more on
 * success. It returns 0 to continue, or any other value to cancel the call.
 */
typedef int32_t (*meshsync_content_progress_fn)(void *user,
                                                const meshsync_content_progress *progress);

/** Bits of meshsync_content_options.flags. A function refuses a flag that does not apply to it. */
typedef enum meshsync_content_flag {
    MESHSYNC_CONTENT_NO_METADATA = 1, /**< add, save: omit the mode and modification time. */
    MESHSYNC_CONTENT_NO_SYNC = 2,     /**< add, create, save: do not sync the disk. After adding,
                                           call meshsync_content_sync() before the commit. */
    MESHSYNC_CONTENT_LINK = 4,        /**< save: make a read-only file, as a reflink if possible.
                                           Writing to it cannot change the store. */
    MESHSYNC_CONTENT_LOCAL = 8,       /**< open, save: return MESHSYNC_E_NOT_FOUND for missing bytes
                                           instead of fetching them. */
    MESHSYNC_CONTENT_HOLDERS = 16,    /**< get_info: ask peers and their peers, for up to 5 s. */
    MESHSYNC_CONTENT_DROP_CACHE = 32, /**< clean: also remove all cached contents, and those that
                                           await a hand-over if the storage returns them intact. */
    MESHSYNC_CONTENT_DROP_REPLACED = 64, /**< clean: also remove replaced contents that no tag, pin
                                             or history policy retains. */
    MESHSYNC_CONTENT_DROP_OLD = 128 /**< clean: also remove this node's copies of the deleted and
 overwritten files of folders. Since 0.5. */
} meshsync_content_flag;

/** The options of a long call. NULL or zeros select the defaults. */
typedef struct meshsync_content_options {
    size_t size;                           /**< Set this to the sizeof of the struct. */
    meshsync_content_progress_fn progress; /**< The progress callback, or NULL. */
    void *user;                            /**< Passed to `progress`. */
    uint64_t timeout_ms;        /**< The longest wait for peers in one call, or 0 for no limit. */
    uint64_t stall_ms;          /**< The longest wait without any progress. 0 selects 30 seconds,
                                     or no limit if timeout_ms is set. UINT64_MAX is no limit. */
    const meshsync_value *base; /**< add, create: the reference of a similar content, against which
                                     peers fetch a delta. The default is the key's last value. */
    uint64_t flags;             /**< Bits of enum meshsync_content_flag. */
    const char *collection; /**< wait: wait only for this collection's files, or NULL for all. */
} meshsync_content_options;

/**
 * Store a copy of a regular file, as a reflink if possible. Commit the reference within a day,
 * after which garbage collection may remove an unreferenced content.
 *
 * @retval MESHSYNC_OK           The content is durable.
 * @retval MESHSYNC_E_NOT_FOUND  The file does not exist.
 * @retval MESHSYNC_E_INVALID    It is not a regular file. Use a writer for a pipe.
 * @retval MESHSYNC_E_BUSY       The file changed during the call.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_add(
    meshsync_space *space, const char *path, const meshsync_content_options *options,
    meshsync_reference *reference, meshsync_error *error);

/**
 * Begin a content of unknown length. End it with meshsync_content_finish() or
 * meshsync_content_discard().
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_content_create(meshsync_space *space, const meshsync_content_options *options,
                        meshsync_content_writer **writer, meshsync_error *error);
/**
 * Append bytes to a content. After a failed write, the content cannot be finished.
 *
 * @threads One at a time per writer. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_write(
    meshsync_content_writer *writer, meshsync_bytes bytes, meshsync_error *error);
/**
 * Make a content durable and get its reference, as meshsync_content_add() does. This closes the
 * writer, even if storing the content fails.
 *
 * @threads One at a time per writer. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_finish(
    meshsync_content_writer *writer, meshsync_reference *reference, meshsync_error *error);
/** Close a writer and drop its bytes. NULL is a no-op. @threads One at a time. @since 0.3 */
MESHSYNC_API void meshsync_content_discard(meshsync_content_writer *writer);
/**
 * Make the contents durable that were added with MESHSYNC_CONTENT_NO_SYNC.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  This is a client, and the owner has restarted. Add the contents again.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_sync(meshsync_space *space,
                                                                      meshsync_error *error);
/**
 * Give up added contents whose references will not be committed, as after an aborted transaction.
 * Their bytes are then freed as soon as room is needed, instead of after a day. Pass each result of
 * an add at most once. A content that is referenced, pinned or added by another call is kept.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_abandon(
    meshsync_space *space, const meshsync_value *values, size_t count, meshsync_error *error);

/** What a reference says about its content. */
typedef struct meshsync_content_description {
    size_t size;         /**< Set this to the sizeof of the struct. */
    uint64_t bytes;      /**< The length of the content. */
    int64_t mtime_ns;    /**< Modification time in Unix nanoseconds, or INT64_MIN for none. */
    meshsync_bytes path; /**< The file's path in a synced folder if it is too long for a key, or
                              else empty. Points into the reference. */
    uint8_t id[MESHSYNC_CONTENT_ID_BYTES];   /**< A hash that depends only on the bytes. */
    uint8_t base[MESHSYNC_CONTENT_ID_BYTES]; /**< The id of its base, or zeros. */
    int32_t kind;                            /**< enum meshsync_content_kind. */
    int32_t mode;                            /**< The nine permission bits, or -1 for none. */
} meshsync_content_description;

/**
 * Decode a reference.
 *
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_describe(
    const meshsync_value *value, meshsync_content_description *description, meshsync_error *error);

/**
 * Open a content for reading. Nothing is fetched yet. @p value is copied, and @p options apply to
 * each read. Closing the node closes the content.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_open(
    meshsync_space *space, const meshsync_value *value, const meshsync_content_options *options,
    meshsync_content **content, meshsync_error *error);
/**
 * Read verified bytes, and first fetch those that are missing. Sequential reads prefetch.
 *
 * @param[out] got  Receives the number of bytes read, which is less than @p len only at the end.
 *
 * @threads One at a time per content. Blocks on the disk and on peers.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_read(meshsync_content *content,
                                                                      uint64_t offset, void *buffer,
                                                                      size_t len, size_t *got,
                                                                      meshsync_error *error);
/** Close a content. NULL is a no-op. @threads One at a time per content. @since 0.3 */
MESHSYNC_API void meshsync_content_close(meshsync_content *content);

/**
 * Fetch a content and write it to a regular file, as a reflink if possible. The file appears
 * atomically, and replaces any regular file at @p path. Its directory must exist. Without
 * MESHSYNC_CONTENT_LINK, the content may be larger than the cache.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TYPE  The reference is that of a directory or symbolic link.
 * @threads Any. Blocks on the disk and on peers.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_content_save(meshsync_space *space, const meshsync_value *value, const char *path,
                      const meshsync_content_options *options, meshsync_error *error);

/** How much of a content a peer has. */
typedef enum meshsync_holding {
    MESHSYNC_HOLDING_PART = 1,     /**< Some of the bytes. This release omits such peers. */
    MESHSYNC_HOLDING_RETAINED = 2, /**< All bytes, which its rules or pins keep. */
    MESHSYNC_HOLDING_CACHED = 3    /**< All bytes, but no rule or pin keeps them there. */
} meshsync_holding;

/** A peer that has a content. This struct will never get more members. */
typedef struct meshsync_content_holder {
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< The peer. */
    int32_t holding;                        /**< enum meshsync_holding. */
} meshsync_content_holder;

/** Where a content is. */
typedef struct meshsync_content_info {
    size_t size;            /**< Set this to the sizeof of the struct. */
    uint64_t bytes;         /**< The length of the content. */
    uint64_t local_bytes;   /**< The bytes that this node has. */
    int32_t complete;       /**< 1 if this node has all bytes. */
    uint32_t holders_count; /**< 0 without MESHSYNC_CONTENT_HOLDERS. */
    meshsync_content_holder holders[MESHSYNC_CONTENT_HOLDERS_MAX]; /**< Reachable holders. */
    char path[MESHSYNC_FILE_PATH_BYTES_MAX]; /**< A stored file with exactly these bytes, which may
                                                  be mapped but never written, or "". */
} meshsync_content_info;

/**
 * Find out how much of a content is here and, optionally, which peers have it.
 *
 * @threads Any. Blocks on the disk, and with MESHSYNC_CONTENT_HOLDERS on peers.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_get_info(
    meshsync_space *space, const meshsync_value *value, const meshsync_content_options *options,
    meshsync_content_info *info, meshsync_error *error);

/**
 * Get the newest version of a path whose content is completely here. A server can thus keep using
 * the previous model while the next one arrives. Versions before a deletion are not considered.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The path has no value, or no version is complete.
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_content_ready(meshsync_space *space, const char *collection, const meshsync_path *path,
                       meshsync_reference *reference, meshsync_error *error);

/**
 * Fetch contents ahead of all background transfers, and wait until each has arrived. Contents that
 * no rule or pin retains go into the cache. Returns MESHSYNC_E_LIMIT if that has not kept them all.
 *
 * @threads Any. Blocks on peers.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_content_fetch(meshsync_space *space, const meshsync_value *values, size_t count,
                       const meshsync_content_options *options, meshsync_error *error);
/**
 * Fetch contents into the cache in the background, in the given order and after earlier prefetches.
 * Prefetching pauses while unread contents fill a quarter of the cache. A @p count of 0 cancels
 * the prefetches that have not begun.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_BUSY  65,536 prefetches are waiting, so not all of these were queued.
 * @retval MESHSYNC_E_REFUSED  The rule for one of the contents is none.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_prefetch(
    meshsync_space *space, const meshsync_value *values, size_t count, meshsync_error *error);
/**
 * Start to fetch a range of a content into the cache, and return. Call it for several ranges before
 * reading them, so that they share their round trips. It is a hint: a metered node keeps to its
 * budget, and a range is shortened to the content and to a quarter of the cache.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_REFUSED  The rule for the content is none.
 * @threads Any. Blocks on the disk.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_content_prefetch_range(meshsync_space *space, const meshsync_value *value, uint64_t offset,
                                uint64_t len, meshsync_error *error);

/**
 * Wait until this node has a version and all contents that its rules and pins want. If @p k is not
 * 0, also wait until each content that is live or tagged is durable on @p k other nodes that pin it
 * or apply MESHSYNC_WANT_ALL to it. Nodes behind hubs count; caches, relays and bundles do not.
 * A content that was written after the version counts only if it is pinned or
 * tagged, or has replaced one of the version. The progress covers all missing contents. With
 * the option `collection`, only that collection's files in the version and their replacements
 * count.
 *
 * @param[in] token  The version, or NULL for this node's current state.
 *
 * @threads Any. Blocks on peers.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_content_wait(meshsync_space *space, const meshsync_token *token, uint32_t k,
                      const meshsync_content_options *options, meshsync_error *error);

/** Which contents a node fetches and keeps. */
typedef enum meshsync_want {
    MESHSYNC_WANT_ALL = 0, /**< Fetch them at once, and keep them. This is the default. */
    MESHSYNC_WANT_ASK = 1, /**< Fetch them when they are read, and cache them. */
    MESHSYNC_WANT_NONE = 2 /**< Do not fetch or forward them, unless they are pinned. */
} meshsync_want;

/**
 * A rule of this node. The first rule that matches a reference applies.
 *
 * Since 0.5, an ASK rule with the pattern "//tagged" and no other condition may stand anywhere in
 * the list. With it, the node neither fetches nor copies a content merely because a tag has it.
 */
typedef struct meshsync_content_rule {
    size_t size;        /**< Set this to the sizeof of the struct. */
    uint64_t bytes_min; /**< Match only contents of at least this length. */
    uint64_t bytes_max; /**< Match only contents of at most this length, or any if 0. */
    int32_t want;       /**< enum meshsync_want. */
    uint32_t until;     /**< ASK, NONE: a content that this node added or retained is kept until
                             this many peers retain it (hand-over), and then removed. With 0,
                             one peer suffices, and under ASK the content stays cached. */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];         /**< The collection, or "" for all. */
    char pattern[MESHSYNC_CONTENT_PATTERN_BYTES_MAX + 1]; /**< A pattern for keys, as in a
        .gitignore file, or "" for all keys. A directory stands for its files. */
} meshsync_content_rule;

/**
 * Replace this node's rules for a space. They are stored, and are not replicated.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_LIMIT  @p count exceeds MESHSYNC_CONTENT_RULES_MAX.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_set_rules(
    meshsync_space *space, const meshsync_content_rule *rules, size_t count, meshsync_error *error);
/**
 * Get a rule by its zero-based index. Returns MESHSYNC_E_END past the last rule.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_rule_at(
    meshsync_space *space, uint32_t index, meshsync_content_rule *rule, meshsync_error *error);

/**
 * Add contents to a named pin. This node fetches them in the background, and keeps them whatever
 * its rules say, until they are unpinned or erased.
 *
 * The caller may create `checkouts/NAME` in meshsync_content_status.directory for copies and links
 * of the contents. Name each file there by its key, with or without the leading directories.
 * Removing the pin, or erasing one of its contents or keys, deletes that directory.
 *
 * @param[in] name  1 to MESHSYNC_NAME_BYTES_MAX bytes of UTF-8, with no slash or leading dot.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_pin(meshsync_space *space,
                                                                     const char *name,
                                                                     const meshsync_value *values,
                                                                     size_t count,
                                                                     meshsync_error *error);
/**
 * Remove a pin and its checkout directory. Returns MESHSYNC_E_NOT_FOUND if there is no such pin.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_unpin(meshsync_space *space,
                                                                       const char *name,
                                                                       meshsync_error *error);

/** A named pin. */
typedef struct meshsync_content_pin_info {
    size_t size;                            /**< Set this to the sizeof of the struct. */
    uint64_t count;                         /**< Number of distinct contents. */
    uint64_t bytes;                         /**< Their total length. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /**< The name, zero-terminated. */
    uint8_t reserved[7];                    /**< Always 0. */
} meshsync_content_pin_info;

/**
 * Iterate over the pins in order of name. Returns MESHSYNC_E_END after the last one.
 *
 * @param[in] after  The name that the previous call returned, or "" for the first call.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_content_pin_next(meshsync_space *space, const char *after, meshsync_content_pin_info *pin,
                          meshsync_error *error);

/** The result of meshsync_content_verify() or meshsync_content_clean(). */
typedef struct meshsync_content_report {
    size_t size;      /**< Set this to the sizeof of the struct. */
    uint64_t count;   /**< Number of contents that were checked, or removed. */
    uint64_t bytes;   /**< Their total length. */
    uint64_t damaged; /**< Number of damaged contents. They are fetched again if wanted. */
} meshsync_content_report;

/**
 * Check all stored contents against their hashes. Damage is counted in @p report, and is no error.
 * Without damage, fails with MESHSYNC_E_STORE_CORRUPT if a wanted content is absent, and the space
 * has no other member, storage or cold tier that could supply it.
 *
 * If the space has a storage, also read all its objects, and add its copies to @p report. Then fail
 * with MESHSYNC_E_STORE_CORRUPT unless a new node could read every live and tagged file.
 *
 * @threads Any. Reads all contents.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_content_verify(meshsync_space *space, const meshsync_content_options *options,
                        meshsync_content_report *report, meshsync_error *error);
/**
 * Run garbage collection now. A node also runs it in the background.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_content_clean(meshsync_space *space, const meshsync_content_options *options,
                       meshsync_content_report *report, meshsync_error *error);

/** The contents of a space on this node. Contents of up to 128 bytes are not counted. */
typedef struct meshsync_content_status {
    size_t size;             /**< Set this to the sizeof of the struct. */
    uint64_t count;          /**< Number of complete contents. */
    uint64_t stored_bytes;   /**< Bytes in the content store. */
    uint64_t bytes_max;      /**< The limit for stored_bytes, or 0 if nothing was ever stored. */
    uint64_t missing_count;  /**< Number of wanted contents that are not complete. */
    uint64_t missing_bytes;  /**< The bytes that they lack. */
    uint64_t handover_count; /**< Contents that are kept only until peers retain them. */
    uint64_t received_bytes; /**< Bytes of content messages received since the owner opened. */
    uint64_t sent_bytes;     /**< Bytes of content messages sent since then. */
    uint64_t bytes_per_s;    /**< The recent rate of fetching. */
    uint32_t sources;        /**< Number of peers that are sending. */
    int32_t stall;           /**< enum meshsync_stall, for the missing contents. */
    char reason[128];        /**< `stall` as English text, or "". */
    char directory[MESHSYNC_FILE_PATH_BYTES_MAX]; /**< The space's content directory, which exists
                                                       only once it is needed. */
} meshsync_content_status;

/**
 * Get the status of a space's contents. A space without references gets no directory or thread.
 * References may come without a peer that supports files, as through an earlier release. This call
 * notices them if one is among the first 4,096 values of a collection; meshsync_content_wait()
 * always does. Until an owner has indexed them, equal contents are counted separately.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_get_status(
    meshsync_space *space, meshsync_content_status *status, meshsync_error *error);

/** What a connected peer has reported about its contents. */
typedef struct meshsync_content_peer {
    size_t size;             /**< Set this to the sizeof of the struct. */
    uint64_t missing_count;  /**< Number of contents that it wants and lacks. */
    uint64_t missing_bytes;  /**< Their total length. */
    uint64_t received_bytes; /**< Bytes of content messages received from it in this session. */
    uint64_t sent_bytes;     /**< Bytes of content messages sent to it in this session. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< The peer. */
    int32_t reported;                       /**< 1 once it has reported what it lacks. */
    int32_t wants_all;                      /**< 1 if its rules want every content. */
    int32_t lacks_room; /**< 1 if it has no room for the missing contents. Peers of earlier releases
                             do not report this. Since 0.6. */
    int32_t folder_blocked; /**< 1 if one of its folders has stopped, holds back deletions, or has
                                 paths that cannot be synced. Since 0.6, like `lacks_room`. */
} meshsync_content_peer;

/**
 * Get a peer by its zero-based index. Returns MESHSYNC_E_END past the last peer. A space without
 * contents has no such peers.
 *
 * @threads Any. Blocks briefly.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_content_peer_at(
    meshsync_space *space, uint32_t index, meshsync_content_peer *peer, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
