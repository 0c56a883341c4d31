/* SPDX-License-Identifier: Apache-2.0 */
/* Adds contents. The calling thread reads a window of input and finds its chunks, while other
 * threads hash and write the windows before it. The result does not depend on the threads. */
#include "content_store/ingest.h"

#include <errno.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "content_store/budget.h"
#include "content_store/copies.h"
#include "content_store/read.h"
#include "fs/fs.h"
#include "system/thread.h"

enum {
    INGEST_WINDOW_BYTES = 2 << 20, /* More than a packed content, which thus needs no thread. */
    INGEST_WINDOWS = 4,            /* Three threads keep up with the one that reads and chunks. */
    INGEST_CHUNKS_MAX = INGEST_WINDOW_BYTES / MSY_CHUNK_BYTES_MIN + 1
};

enum ingest_purpose {
    INGEST_ADD,
    INGEST_IN_PLACE,
    INGEST_HASH,
    INGEST_COPY_IN,
    INGEST_RECEIVE,
    INGEST_ADOPT
};

struct ingest_window {
    struct msy_buf bytes;
    uint64_t offset;
    struct msy_cs_region region; /* Where to write the chunks, if it has a file. */
    size_t count;
    meshsync_bytes chunks[INGEST_CHUNKS_MAX];
    uint8_t hashes[INGEST_CHUNKS_MAX][MSY_CONTENT_ID_BYTES];
    int result;
    bool has_thread;
    pthread_t thread;
};

struct msy_cstore_writer {
    struct msy_cstore *store; /* May be NULL for INGEST_HASH. */
    struct msy_alloc *alloc;
    enum ingest_purpose purpose;
    bool is_tentative;
    const char *path;                        /* For INGEST_IN_PLACE. */
    const struct msy_content_root *expected; /* May be NULL. */
    meshsync_status status;                  /* The first failure. */
    struct msy_cs_region input;              /* Has a key if the file to read is encrypted. */
    uint64_t input_bytes;
    int input_errno;
    msy_cstore_wait_fn wait; /* May be NULL. */
    void *wait_user;
    struct msy_tree_builder builder;
    uint64_t lists, list_bytes;
    struct msy_cs_file file; /* Its number is 0 until there is one. */
    uint64_t file_offset;    /* Of an adopted pack entry. */
    bool is_clone;           /* The file has all bytes already. */
    uint64_t disk_bytes, reserved_bytes;
    uint64_t offset; /* Of the current window. */
    size_t current;
    struct ingest_window windows[INGEST_WINDOWS];
};

static bool ingest_check(struct msy_cstore_writer *writer, meshsync_status status)
{
    writer->status = writer->status == MESHSYNC_OK ? status : writer->status;
    return writer->status == MESHSYNC_OK;
}

static void ingest_count_add(const struct msy_cstore_writer *writer, struct msy_cs_record *record)
{
    struct msy_cs_fields *is = &record->is;
    is->adds = msy_cs_is_new(writer->store, record) ? is->adds + 1 : 1;
    is->flags &= ~(uint64_t)(MSY_CSTORE_EXPENDABLE | MSY_CS_ERASED | MSY_CS_LOST_ADD);
    msy_cs_renew(record);
    /* A tentative add neither weakens nor renews the protection of another kind of add. */
    if (!writer->is_tentative || is->adds == 1 || (is->flags & MSY_CS_TENTATIVE) != 0) {
        is->added_ms = msy_cs_now(writer->store);
        is->flags &= ~(uint64_t)MSY_CS_TENTATIVE;
        is->flags |= writer->is_tentative ? MSY_CS_TENTATIVE : 0u;
    }
}

static bool ingest_copies(const struct msy_cstore_writer *writer)
{
    return writer->purpose == INGEST_ADD || writer->purpose == INGEST_COPY_IN ||
           writer->purpose == INGEST_RECEIVE;
}

static meshsync_status ingest_put_node(void *user, const struct msy_content_root *root,
                                       meshsync_bytes node)
{
    struct msy_cstore_writer *writer = user;
    struct msy_cstore *store = writer->store;
    struct msy_cs_key key;
    msy_cs_begin_update(store);
    if (writer->lists == 0) {
        writer->lists = ++store->meta.counter;
        msy_cs_key_numbered(&key, MSY_CS_UNFINISHED, writer->lists);
        msy_cs_put(store, msy_cs_bytes(&key), msy_bytes(NULL, 0));
    }
    msy_cs_key_numbered(&key, MSY_CS_LISTS, writer->lists);
    msy_cs_key_add(&key, root->id, sizeof root->id);
    msy_cs_put(store, msy_cs_bytes(&key), node);
    writer->list_bytes += node.len;
    return msy_cs_end(store);
}

static meshsync_status ingest_allocate(struct msy_alloc *alloc, struct msy_cstore *store,
                                       enum ingest_purpose purpose, struct msy_cstore_writer **out)
{
    struct msy_cstore_writer *writer = msy_new(alloc, sizeof *writer);
    if (writer == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    writer->store = store;
    writer->alloc = alloc;
    writer->purpose = purpose;
    writer->file.fd = -1;
    msy_tree_builder_init(&writer->builder, alloc);
    writer->builder.emit = purpose != INGEST_HASH ? ingest_put_node : NULL;
    writer->builder.user = writer;
    for (size_t i = 0; i < INGEST_WINDOWS; i++) {
        msy_buf_init(&writer->windows[i].bytes, alloc, INGEST_WINDOW_BYTES);
    }
    *out = writer;
    return MESHSYNC_OK;
}

static meshsync_status ingest_new(struct msy_cstore *store, enum ingest_purpose purpose,
                                  struct msy_cstore_writer **out)
{
    *out = NULL;
    return store->options.read_only && purpose != INGEST_HASH
               ? MESHSYNC_E_READ_ONLY
               : ingest_allocate(store->options.alloc, store, purpose, out);
}

meshsync_status msy_cstore_writer_new(struct msy_cstore *store, struct msy_cstore_writer **writer)
{
    return ingest_new(store, INGEST_ADD, writer);
}

meshsync_status msy_cs_receiver_new(struct msy_cstore *store,
                                    const struct msy_content_root *expected,
                                    struct msy_cstore_writer **writer)
{
    const meshsync_status status = ingest_new(store, INGEST_RECEIVE, writer);
    if (status == MESHSYNC_OK) {
        (*writer)->expected = expected;
    }
    return status;
}

void msy_cstore_writer_on_full(struct msy_cstore_writer *writer, msy_cstore_wait_fn wait,
                               void *user)
{
    writer->wait = wait;
    writer->wait_user = user;
}

/* ---- Windows ---- */

static void *ingest_process(void *user)
{
    struct ingest_window *window = user;
    msy_chunks_hash(window->chunks, window->count, window->hashes);
    if (window->region.file == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < window->count && window->result == 0; i++) {
        meshsync_bytes run = {window->chunks[i].data, 0};
        for (; i < window->count && !msy_cs_is_zero(window->chunks[i]); i++) {
            run.len += window->chunks[i].len;
        }
        window->result = msy_cs_region_write(
            &window->region, window->offset + (size_t)(run.data - window->bytes.data), run);
    }
    msy_cs_file_write_back(window->region.file);
    return NULL;
}

/* Waits for a window, and adds its chunks to the tree. */
static void ingest_collect(struct msy_cstore_writer *writer, struct ingest_window *window)
{
    if (window->has_thread) {
        (void)pthread_join(window->thread, NULL);
        window->has_thread = false;
    }
    (void)ingest_check(writer, msy_cs_status(window->result));
    for (size_t i = 0; i < window->count && writer->status == MESHSYNC_OK; i++) {
        struct msy_list_entry entry = {.length = window->chunks[i].len, .repeats = 1};
        memcpy(entry.hash, window->hashes[i], sizeof entry.hash);
        writer->status = msy_tree_builder_add(&writer->builder, &entry);
    }
    window->count = 0;
}

static void ingest_collect_all(struct msy_cstore_writer *writer)
{
    for (size_t i = 1; i <= INGEST_WINDOWS; i++) {
        ingest_collect(writer, &writer->windows[(writer->current + i) % INGEST_WINDOWS]);
    }
}

static meshsync_status ingest_reserve_more(struct msy_cstore_writer *writer, uint64_t more)
{
    struct msy_cstore *store = writer->store;
    msy_cs_begin_update(store);
    if (writer->purpose == INGEST_RECEIVE &&
        msy_cs_bypasses_budget(store, writer->expected, more)) {
        more = 0;
    } else {
        (void)msy_cs_make_room(store, more);
    }
    if (msy_cs_ok(store) && writer->file.number == 0) {
        (void)msy_cs_check_errno(store, msy_cs_file_open(&store->disk, 2 * ++store->meta.counter,
                                                         MSY_CS_CREATE, &writer->file));
    }
    if (msy_cs_ok(store)) {
        store->reserved_bytes += more;
        writer->reserved_bytes += more;
    }
    return msy_cs_end(store);
}

/* Reserves room for the plain file to reach `bytes`, and creates it if needed. */
static bool ingest_reserve(struct msy_cstore_writer *writer, uint64_t bytes)
{
    const uint64_t more = bytes - msy_cs_min(bytes, writer->reserved_bytes);
    meshsync_status status = ingest_reserve_more(writer, more);
    while (status == MESHSYNC_E_STORE_FULL && writer->wait != NULL &&
           (status = writer->wait(writer->wait_user, more)) == MESHSYNC_OK) {
        status = ingest_reserve_more(writer, more);
    }
    return ingest_check(writer, status);
}

/* Processes the whole chunks of the current window. The rest starts the next window. */
static void ingest_submit(struct msy_cstore_writer *writer, bool is_last)
{
    struct ingest_window *window = &writer->windows[writer->current];
    meshsync_bytes rest = msy_buf_bytes(&window->bytes);
    window->offset = writer->offset;
    while (rest.len > 0) {
        const size_t len = msy_chunk_length(rest);
        if (len == 0 && !is_last) {
            break;
        }
        const meshsync_bytes chunk = {rest.data, len > 0 ? len : rest.len};
        window->chunks[window->count++] = chunk;
        writer->disk_bytes += msy_cs_is_zero(chunk) ? 0 : chunk.len;
        writer->offset += chunk.len;
        rest = msy_bytes(rest.data + chunk.len, rest.len - chunk.len);
    }
    if (ingest_copies(writer) && writer->offset > MSY_CSTORE_PACKED_BYTES_MAX) {
        if (!ingest_reserve(writer, writer->disk_bytes)) {
            return;
        }
        window->region = (struct msy_cs_region){.file = writer->is_clone ? NULL : &writer->file,
                                                .size = is_last ? writer->offset : MSY_CS_UNBOUNDED,
                                                .key = writer->store->key,
                                                .alloc = writer->store->options.alloc,
                                                .is_new = true};
    }
    window->has_thread =
        !is_last && (writer->store == NULL || writer->store->disk.memory == NULL) &&
        msy_thread_start(&window->thread, "msy-ingest", false, ingest_process, window, NULL) ==
            MESHSYNC_OK;
    if (!window->has_thread) {
        (void)ingest_process(window);
    }
    if (!is_last) {
        writer->current = (writer->current + 1) % INGEST_WINDOWS;
        window = &writer->windows[writer->current];
        ingest_collect(writer, window);
        msy_buf_reset(&window->bytes);
        (void)ingest_check(writer, msy_buf_append(&window->bytes, rest.data, rest.len));
    }
}

static void ingest_append(struct msy_cstore_writer *writer, meshsync_bytes bytes)
{
    for (size_t done = 0; done < bytes.len && writer->status == MESHSYNC_OK;) {
        struct msy_buf *window = &writer->windows[writer->current].bytes;
        const size_t len = msy_cs_min(bytes.len - done, INGEST_WINDOW_BYTES - window->len);
        if (ingest_check(writer, msy_buf_append(window, bytes.data + done, len)) &&
            window->len == INGEST_WINDOW_BYTES) {
            struct msy_thread_guard guard;
            msy_thread_guard_files(&guard);
            ingest_submit(writer, false);
            msy_thread_unguard(&guard);
        }
        done += len;
    }
}

/* ---- Finishing ---- */

static void ingest_store_bytes(struct msy_cstore_writer *writer, struct msy_cs_record *record)
{
    struct msy_cstore *store = writer->store;
    const uint64_t intact_link = msy_cs_is_stored(record) ? MSY_CS_PATCHED : 0;
    msy_cs_drop_bytes(store, record);
    record->is.flags |= intact_link;
    if (writer->file.number == 0) {
        struct msy_cs_file pack;
        const meshsync_bytes bytes = msy_buf_bytes(&writer->windows[0].bytes);
        if (msy_cs_open_for_writing(store, record, &pack)) {
            const struct msy_cs_region region = msy_cs_region_of(store, record, &pack);
            (void)msy_cs_check_errno(store, msy_cs_region_write(&region, 0, bytes));
        }
        msy_cs_file_close(&pack);
        store->unsynced_bytes += bytes.len;
    } else {
        msy_cs_attach(store, record, writer->file.number, writer->file_offset);
        record->is.disk_bytes += msy_cs_is_pack(writer->file.number) ? 0 : writer->disk_bytes;
        msy_cs_mark_dirty(store, writer->file.number);
        msy_cs_mark_dirty(store, 0);
    }
    record->is.stored_bytes = record->root.size;
}

/* Hands the lists and bytes to the content's record, unless it has them already. */
static void ingest_publish(struct msy_cstore_writer *writer, const struct msy_cstore_added *added)
{
    struct msy_cstore *store = writer->store;
    const bool is_in_place = writer->purpose == INGEST_IN_PLACE;
    const bool is_received = writer->purpose == INGEST_RECEIVE;
    const bool is_borrowed = is_in_place && writer->expected != NULL;
    struct msy_cs_record record;
    struct msy_cs_key key;
    msy_cs_begin_update(store);
    msy_cs_load(store, &added->root, &record);
    if (!is_in_place && writer->file.number == 0 && !msy_cs_is_stored(&record) &&
        msy_cs_make_room(store, msy_cs_entry_bytes(store, added->root.size) + writer->list_bytes)) {
        msy_cs_load(store, &added->root, &record);
    }
    const bool takes_lists = writer->lists != 0 && !msy_cs_is_complete(&record);
    const bool takes_bytes = !is_in_place && (!msy_cs_is_stored(&record) ||
                                              (is_received && msy_cs_is_patched(&record.is)));
    if (takes_lists) {
        msy_cs_drop_lists(store, &record);
        record.is.lists = writer->lists;
        record.is.list_bytes = writer->list_bytes;
        msy_cs_key_numbered(&key, MSY_CS_UNFINISHED, writer->lists);
        msy_cs_delete(store, msy_cs_bytes(&key));
    }
    msy_cs_end_loan(store, &record);
    if (takes_bytes) {
        ingest_store_bytes(writer, &record);
    } else if (is_in_place) {
        msy_cs_copy_set(store, &record, writer->path, &added->stamp, MSY_CS_COPY_FRESH);
        record.is.flags |= is_borrowed ? MSY_CS_BORROWED : 0u;
    } else if (writer->purpose == INGEST_ADOPT) {
        (void)msy_cs_check(store, MESHSYNC_E_CONFLICT);
    }
    if (writer->purpose == INGEST_ADD || (is_in_place && !is_borrowed)) {
        ingest_count_add(writer, &record);
    } else if ((record.is.flags & MSY_CS_ERASED) != 0 ||
               (is_borrowed &&
                (!msy_cs_is_cache(&record.is) || record.is.copies + record.is.stale_copies > 1))) {
        (void)msy_cs_check(store, MESHSYNC_E_NOT_FOUND);
    }
    record.is.flags |=
        writer->purpose != INGEST_COPY_IN && !is_borrowed && !is_received ? MSY_CSTORE_KEEP : 0;
    record.is.flags |= is_in_place || is_received ? 0 : MSY_CSTORE_OWN_COPY;
    msy_cs_refresh(store, &record);
    msy_cs_save(store, &record);
    store->reserved_bytes -= writer->reserved_bytes;
    writer->reserved_bytes = 0;
    if (ingest_check(writer, msy_cs_end(store))) {
        writer->lists = takes_lists ? 0 : writer->lists;
        writer->file.number = takes_bytes ? 0 : writer->file.number;
    }
}

static void ingest_complete(struct msy_cstore_writer *writer, struct msy_cstore_added *added)
{
    struct msy_cstore_info info;
    ingest_submit(writer, true);
    ingest_collect_all(writer);
    if (writer->status != MESHSYNC_OK ||
        !ingest_check(writer, msy_tree_builder_finish(&writer->builder, &added->root))) {
        return;
    }
    if (writer->expected != NULL && !msy_cs_root_equal(writer->expected, &added->root)) {
        writer->status = MESHSYNC_E_CONFLICT;
    }
    if (ingest_copies(writer) && writer->file.number != 0) {
        const uint64_t bytes = msy_cs_region_bytes(writer->store->key, added->root.size);
        (void)ingest_check(writer, msy_cs_status(msy_cs_file_resize(&writer->file, bytes)));
        msy_cs_file_seal(&writer->file);
    }
    /* The new bytes are discarded only in favour of a copy that is still intact. */
    if (ingest_copies(writer) &&
        ingest_check(writer, msy_cstore_info(writer->store, &added->root, &info)) &&
        info.is_stored) {
        (void)ingest_check(writer, msy_cstore_verify(writer->store, &added->root, NULL, NULL));
    }
    if (writer->status == MESHSYNC_OK && writer->purpose != INGEST_HASH) {
        ingest_publish(writer, added);
    }
}

static meshsync_status ingest_finish(struct msy_cstore_writer *writer,
                                     struct msy_cstore_added *added)
{
    const struct msy_buf *first = &writer->windows[0].bytes;
    if (writer->status != MESHSYNC_OK) {
        return writer->status;
    }
    if (writer->offset == 0 && first->len <= MSY_CONTENT_INLINE_BYTES_MAX) {
        added->root.size = first->len;
        if (first->len > 0) {
            memcpy(added->data, first->data, first->len);
        }
    } else {
        struct msy_thread_guard guard;
        msy_thread_guard_files(&guard);
        ingest_complete(writer, added);
        msy_thread_unguard(&guard);
    }
    const meshsync_status status = writer->status;
    (void)ingest_check(writer, MESHSYNC_E_STATE);
    return status;
}

static void ingest_discard(struct msy_cstore_writer *writer)
{
    struct msy_cstore *store = writer->store;
    struct msy_cs_key key;
    msy_cs_file_close(&writer->file);
    /* If either removal fails, the next opening repeats it. */
    if (ingest_copies(writer) && writer->file.number != 0) {
        (void)msy_cs_disk_unlink(&store->disk, writer->file.number);
    }
    msy_cs_begin(store);
    store->reserved_bytes -= writer->reserved_bytes;
    if (writer->lists != 0) {
        msy_cs_key_numbered(&key, MSY_CS_LISTS, writer->lists);
        msy_cs_delete_all(store, msy_cs_bytes(&key));
        msy_cs_key_numbered(&key, MSY_CS_UNFINISHED, writer->lists);
        msy_cs_delete(store, msy_cs_bytes(&key));
    }
    (void)msy_cs_end(store);
}

void msy_cstore_writer_free(struct msy_cstore_writer *writer)
{
    if (writer == NULL) {
        return;
    }
    writer->status = MESHSYNC_E_STATE;
    ingest_collect_all(writer);
    if (writer->store != NULL) {
        ingest_discard(writer);
    }
    for (size_t i = 0; i < INGEST_WINDOWS; i++) {
        msy_buf_fini(&writer->windows[i].bytes);
    }
    msy_tree_builder_fini(&writer->builder);
    msy_free(writer->alloc, writer, sizeof *writer);
}

meshsync_status msy_cstore_writer_append(struct msy_cstore_writer *writer, meshsync_bytes bytes,
                                         meshsync_error *error)
{
    ingest_append(writer, bytes);
    return msy_cs_explain(writer->store, writer->status, error);
}

meshsync_status msy_cstore_writer_finish(struct msy_cstore_writer *writer,
                                         struct msy_cstore_added *added, meshsync_error *error)
{
    memset(added, 0, sizeof *added);
    return msy_cs_explain(writer->store, ingest_finish(writer, added), error);
}

meshsync_status msy_cstore_add_bytes(struct msy_cstore *store, meshsync_bytes bytes,
                                     struct msy_cstore_added *added, meshsync_error *error)
{
    struct msy_cstore_writer *writer;
    meshsync_status status = ingest_new(store, INGEST_ADD, &writer);
    if (status == MESHSYNC_OK) {
        ingest_append(writer, bytes);
        status = msy_cstore_writer_finish(writer, added, NULL);
    }
    msy_cstore_writer_free(writer);
    return msy_cs_explain(store, status, error);
}

/* ---- Files ---- */

/* If a long hole starts the current window, adds its chunks without reading them. */
static void ingest_skip_hole(struct msy_cstore_writer *writer, int fd, uint64_t size)
{
    struct msy_buf *window = &writer->windows[writer->current].bytes;
    if (!msy_cs_is_zero(msy_buf_bytes(window))) {
        return;
    }
    const struct msy_cs_file file = {.fd = fd};
    const struct msy_cs_region input = {.file = &file, .key = writer->input.key};
    const uint64_t end =
        msy_cs_min(msy_cs_region_hole_end(&input, writer->offset + window->len), size);
    if (end < writer->offset + INGEST_WINDOW_BYTES) {
        return;
    }
    ingest_collect_all(writer);
    msy_buf_reset(window);
    if (ingest_check(writer, msy_buf_reserve(window, MSY_CHUNK_BYTES_MAX))) {
        const meshsync_bytes zeros = {window->data, MSY_CHUNK_BYTES_MAX};
        struct msy_list_entry run = {.length = zeros.len,
                                     .repeats = (end - writer->offset) / zeros.len};
        memset(window->data, 0, zeros.len);
        msy_chunks_hash(&zeros, 1, &run.hash);
        writer->status = msy_tree_builder_add(&writer->builder, &run);
        writer->offset += run.length * run.repeats;
    }
}

static ssize_t ingest_pread(const struct msy_cstore_writer *writer, int fd, uint8_t *to, size_t len,
                            uint64_t at)
{
    if (writer->input.key == NULL) {
        return msy_fs_pread(fd, to, len, (off_t)at);
    }
    const int result = msy_cs_region_read(&writer->input, at, to, len);
    errno = result;
    return result == 0 ? (ssize_t)len : -1;
}

/* Reads `size` bytes of a regular file, or a stream to its end if `size` is 0. */
static void ingest_read(struct msy_cstore_writer *writer, int fd, uint64_t size,
                        const struct msy_cstore_progress *progress)
{
    while (writer->status == MESHSYNC_OK) {
        struct msy_buf *window = &writer->windows[writer->current].bytes;
        const uint64_t at = writer->offset + window->len;
        const size_t len = msy_cs_min(INGEST_WINDOW_BYTES - window->len,
                                      size > 0 ? size - at : MSY_CHUNK_BYTES_MIN + at);
        if (at > 0 && progress != NULL && progress->report != NULL) {
            writer->status = progress->report(progress->user, at, size);
        }
        if (len == 0 || !ingest_check(writer, msy_buf_reserve(window, len))) {
            return;
        }
        uint8_t *to = window->data + window->len;
        const ssize_t got =
            size > 0 ? ingest_pread(writer, fd, to, len, at) : msy_fs_pread(fd, to, len, -1);
        if (got == 0) {
            writer->status = size > 0 ? MESHSYNC_E_BUSY : MESHSYNC_OK;
            return;
        }
        if (got < 0) {
            writer->input_errno = errno == EINTR ? 0 : errno;
            writer->status = errno == EINTR ? msy_interrupt_poll(NULL) : msy_cs_status(errno);
            continue;
        }
        window->len += (size_t)got;
        if (window->len == INGEST_WINDOW_BYTES) {
            struct msy_thread_guard guard;
            msy_thread_guard_files(&guard);
            ingest_submit(writer, false);
            msy_thread_unguard(&guard);
            if (size > 0 && writer->status == MESHSYNC_OK) {
                ingest_skip_hole(writer, fd, size);
            }
        }
    }
}

/* A write changes the file's times before its bytes, so both stamps can agree although it was half
 * done. It holds the inode's lock, which reads ignore on most file systems, but this search does
 * not. It finds no data past the end, and so leaves the file's offset alone. */
static void ingest_await_write(int fd, uint64_t size)
{
    if (size > 0) {
        (void)msy_fs_seek(fd, (off_t)size, SEEK_DATA);
    }
}

static meshsync_status ingest_file(struct msy_cstore_writer *writer, int fd,
                                   const struct msy_cstore_progress *progress,
                                   struct msy_cstore_added *added)
{
    struct msy_cstore_stamp after;
    memset(added, 0, sizeof *added);
    errno = 0;
    const bool is_regular = msy_cs_stamp(fd, &added->stamp);
    if (!is_regular && errno != 0) { /* Reading it as a stream would skip its beginning. */
        return msy_cs_status(errno);
    }
    const uint64_t size = writer->input.key != NULL ? writer->input_bytes : added->stamp.size;
    if (!is_regular && writer->purpose == INGEST_IN_PLACE) {
        return MESHSYNC_E_INVALID;
    }
    if (writer->offset > 0 && writer->offset != size) { /* The caller has hashed other bytes. */
        return MESHSYNC_E_BUSY;
    }
    ingest_await_write(fd, added->stamp.size);
    if (ingest_copies(writer) && size > MSY_CSTORE_PACKED_BYTES_MAX && ingest_reserve(writer, 0)) {
        writer->is_clone = writer->store->key == NULL && writer->input.key == NULL &&
                           msy_cs_reflink(fd, writer->file.fd);
    }
    ingest_read(writer, writer->is_clone ? writer->file.fd : fd, size, progress);
    if (is_regular && !msy_cs_stamp(fd, &after)) {
        (void)ingest_check(writer, MESHSYNC_E_IO);
    } else if (is_regular && memcmp(&after, &added->stamp, sizeof after) != 0) {
        (void)ingest_check(writer, MESHSYNC_E_BUSY);
    }
    return ingest_finish(writer, added);
}

/* Frees the writer, and describes the result of ingest_file(). */
static meshsync_status ingest_end_file(struct msy_cstore_writer *writer, meshsync_status status,
                                       meshsync_error *error)
{
    const struct msy_cstore *store = writer->store;
    const int input_errno = writer->input_errno;
    msy_cstore_writer_free(writer);
    if (input_errno != 0) {
        return msy_fail_errno(error, status, input_errno, "cannot read the file");
    }
    if (status == MESHSYNC_E_BUSY) {
        return msy_fail(error, status,
                        "the file changed while it was read; add it again once it is complete");
    }
    return store != NULL ? msy_cs_explain(store, status, error) : status;
}

meshsync_status msy_cstore_add_file(struct msy_cstore *store,
                                    const struct msy_cstore_source *source,
                                    struct msy_cstore_added *added, meshsync_error *error)
{
    const enum ingest_purpose purpose = source->in_place != NULL ? INGEST_IN_PLACE
                                        : source->is_cache       ? INGEST_COPY_IN
                                                                 : INGEST_ADD;
    struct msy_cstore_writer *writer;
    meshsync_status status = ingest_new(store, source->hash_only ? INGEST_HASH : purpose, &writer);
    if (status != MESHSYNC_OK) {
        return msy_cs_explain(store, status, error);
    }
    const struct msy_cs_file file = {.fd = source->fd};
    if (source->spool != NULL) {
        writer->input = (struct msy_cs_region){.file = &file,
                                               .size = MSY_CS_UNBOUNDED,
                                               .key = source->spool->key,
                                               .alloc = store->options.alloc};
        writer->input_bytes = source->spool->size;
    }
    writer->path = source->in_place;
    writer->is_tentative = source->is_tentative;
    writer->expected = source->borrowed;
    for (size_t i = 0; purpose == INGEST_IN_PLACE && i < source->chunks_count; i++) {
        (void)ingest_check(writer, msy_tree_builder_add(&writer->builder, &source->chunks[i]));
        writer->offset += source->chunks[i].length;
    }
    return ingest_end_file(writer, ingest_file(writer, source->fd, &source->progress, added),
                           error);
}

meshsync_status msy_cstore_hash_lists(struct msy_alloc *alloc, int fd,
                                      const struct msy_cstore_progress *progress,
                                      const struct msy_cstore_lists *lists,
                                      struct msy_cstore_added *added, meshsync_error *error)
{
    struct msy_cstore_writer *writer;
    const meshsync_status status = ingest_allocate(alloc, NULL, INGEST_HASH, &writer);
    if (status != MESHSYNC_OK) {
        return status;
    }
    writer->builder.emit = lists->emit;
    writer->builder.user = lists->user;
    return ingest_end_file(writer, ingest_file(writer, fd, progress, added), error);
}

meshsync_status msy_cstore_hash_file(struct msy_alloc *alloc, int fd,
                                     const struct msy_cstore_progress *progress,
                                     struct msy_cstore_added *added, meshsync_error *error)
{
    return msy_cstore_hash_lists(alloc, fd, progress, &(struct msy_cstore_lists){NULL, NULL}, added,
                                 error);
}

/* Copies the first intact in-place copy. */
static meshsync_status ingest_copy_in(struct msy_cs_copy *copy,
                                      const struct msy_cstore_progress *progress)
{
    meshsync_status status;
    do {
        struct msy_cstore_writer *writer = NULL;
        struct msy_cstore_added added;
        status = msy_cs_copy_open_next(copy);
        status = status == MESHSYNC_OK ? ingest_new(copy->store, INGEST_COPY_IN, &writer) : status;
        if (status != MESHSYNC_OK) {
            return status;
        }
        writer->expected = &copy->root;
        status = ingest_file(writer, copy->fd, progress, &added);
        msy_cstore_writer_free(writer);
        if (status == MESHSYNC_OK && added.root.size != copy->root.size) {
            status = MESHSYNC_E_BUSY; /* Truncated to an inline size. */
        }
        if (status == MESHSYNC_E_CONFLICT) { /* If this fails, the next read finds the damage. */
            (void)msy_cs_copy_mark(copy, MSY_CS_COPY_FORGOTTEN);
        }
    } while (status == MESHSYNC_E_BUSY || status == MESHSYNC_E_CONFLICT);
    return status;
}

static meshsync_status ingest_mark_verified(struct msy_cstore *store,
                                            const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    record.is.flags = (record.is.flags & ~(uint64_t)MSY_CSTORE_VERIFY) | MSY_CSTORE_VERIFIED;
    msy_cs_refresh(store, &record);
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_copy_in(struct msy_cstore *store, const struct msy_content_root *root,
                                   const struct msy_cstore_progress *progress,
                                   meshsync_error *error)
{
    struct msy_cstore_info info;
    struct msy_cs_copy copy;
    if (root->size <= MSY_CONTENT_INLINE_BYTES_MAX) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_cstore_set_flags(store, root, MSY_CSTORE_OWN_COPY, 0);
    status = status == MESHSYNC_OK ? msy_cstore_info(store, root, &info) : status;
    const bool verifies = status == MESHSYNC_OK && (info.flags & MSY_CSTORE_VERIFY) != 0;
    if (verifies && info.is_stored) {
        status = msy_cs_check_local(store, root, progress);
        status = status == MESHSYNC_OK ? msy_cstore_info(store, root, &info) : status;
    }
    if (status == MESHSYNC_OK && !info.is_secured) {
        msy_cs_copy_init(&copy, store, root);
        status = ingest_copy_in(&copy, progress);
        msy_cs_copy_fini(&copy);
    }
    status = status == MESHSYNC_OK && verifies ? ingest_mark_verified(store, root) : status;
    return msy_cs_explain(store, status, error);
}

meshsync_status msy_cs_adopt_file(struct msy_cstore *store, const struct msy_cs_file *file)
{
    struct msy_cstore_writer *writer;
    struct msy_cstore_added added;
    if (!msy_cs_stamp(file->fd, &added.stamp) ||
        msy_cs_region_size(store->key, added.stamp.size) < MSY_CSTORE_MOVED_BYTES_MIN) {
        return MESHSYNC_E_CONFLICT;
    }
    meshsync_status status = ingest_new(store, INGEST_ADOPT, &writer);
    if (status == MESHSYNC_OK) {
        writer->file.number = file->number;
        writer->input_bytes = msy_cs_region_size(store->key, added.stamp.size);
        writer->input = (struct msy_cs_region){.file = file,
                                               .size = writer->input_bytes,
                                               .key = store->key,
                                               .alloc = store->options.alloc};
        status = ingest_file(writer, file->fd, NULL, &added);
        status = writer->input_errno == MSY_CS_EFORGED ? MESHSYNC_E_CONFLICT : status;
    }
    msy_cstore_writer_free(writer);
    return status;
}

meshsync_status msy_cs_adopt_entry(struct msy_cstore *store, const struct msy_content_root *root,
                                   uint64_t pack, uint64_t offset, meshsync_bytes bytes)
{
    struct msy_cstore_writer *writer;
    struct msy_cstore_added added = {0};
    meshsync_status status = ingest_new(store, INGEST_ADOPT, &writer);
    if (status == MESHSYNC_OK) {
        writer->expected = root;
        writer->file.number = pack;
        writer->file_offset = offset;
        ingest_append(writer, bytes);
        status = ingest_finish(writer, &added);
    }
    msy_cstore_writer_free(writer);
    return status;
}
