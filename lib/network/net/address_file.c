/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and atomically rewrites addresses.txt, and maintains its lists of addresses in memory. */
#include "net/address_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/error.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "net/address.h"
#include "secure/aead.h"
#include "secure/crypto.h"
#include "system/thread.h"

#define TEMP_NAME MSY_ADDRFILE_NAME ".new"

static const char peer_keyword[] = "peer ";
static const char listen_keyword[] = "listen ";
static const char public_keyword[] = "public ";
static const char advertised_keyword[] = "told ";

static const char sealed_keyword[] = "sealed ";
static const char sealed_label[] = "meshsync addresses";

enum {
    /* Room for all three lists. */
    SEALED_TEXT_BYTES = (MSY_ADDRFILE_PEERS_MAX + MSY_ADDRFILE_LISTENS_MAX +
                         MSY_PUBLIC_ADDRESSES_MAX + MSY_ADDRFILE_ADVERTISED_MAX) *
                        (MESHSYNC_ADDRESS_BYTES_MAX + 64),
    SEALED_STEP_BYTES = 1024 /* Padding to a multiple of this hides the number of addresses. */
};

/* The file of an encrypted node is one line: the keyword and the encrypted text in base64url. */
struct sealed {
    uint8_t key[MSY_AEAD_KEY_BYTES];
    uint8_t bytes[SEALED_TEXT_BYTES + SEALED_STEP_BYTES + MSY_AEAD_EXTRA_BYTES];
    char line[SEALED_TEXT_BYTES / 2 * 3];
};

typedef char address_text[MESHSYNC_ADDRESS_BYTES_MAX];

static bool address_valid(const char *text)
{
    struct msy_address address;
    return msy_address_parse(text, &address, NULL) == MESHSYNC_OK;
}

static uint32_t list_find(address_text *texts, uint32_t count, const char *text)
{
    for (uint32_t i = 0; i < count; i++) {
        if (strcmp(texts[i], text) == 0) {
            return i;
        }
    }
    return count;
}

static void list_append(address_text *texts, uint32_t *count, uint32_t max, const char *text)
{
    if (*count < max && address_valid(text) && list_find(texts, *count, text) == *count) {
        memcpy(texts[*count], text, strlen(text) + 1); /* Every valid address fits. */
        *count += 1;
    }
}

static uint32_t advertised_find(const struct msy_addrfile *saved, const char *text)
{
    uint32_t at = 0;
    while (at < saved->advertised_count && strcmp(saved->advertised[at].text, text) != 0) {
        at++;
    }
    return at;
}

static void advertised_remove(struct msy_addrfile *saved, uint32_t at)
{
    if (at < saved->advertised_count) {
        saved->advertised_count -= 1;
        memmove(&saved->advertised[at], &saved->advertised[at + 1],
                (saved->advertised_count - at) * sizeof saved->advertised[0]);
        saved->changed = true;
    }
}

/* Parses a line with an advertised address, after its keyword "told". The format is a device key in
 * 43 base64url characters, a space, and an address. */
static void file_parse_advertised(struct msy_addrfile *saved, const char *line)
{
    struct msy_advertised_address *entry = &saved->advertised[saved->advertised_count];
    size_t len = 0;
    const char *text = strchr(line, ' ');
    if (saved->advertised_count < MSY_ADDRFILE_ADVERTISED_MAX && text != NULL &&
        address_valid(text + 1) &&
        msy_base64url_decode(line, (size_t)(text - line), entry->device, sizeof entry->device,
                             &len) &&
        len == sizeof entry->device) {
        (void)snprintf(entry->text, sizeof entry->text, "%s", text + 1);
        saved->advertised_count += 1;
    }
}

static void file_parse_line(struct msy_addrfile *saved, const char *line)
{
    if (strncmp(line, peer_keyword, sizeof peer_keyword - 1) == 0) {
        list_append(saved->peers, &saved->peers_count, MSY_ADDRFILE_PEERS_MAX,
                    line + sizeof peer_keyword - 1);
    } else if (strncmp(line, listen_keyword, sizeof listen_keyword - 1) == 0) {
        list_append(saved->listens, &saved->listens_count, MSY_ADDRFILE_LISTENS_MAX,
                    line + sizeof listen_keyword - 1);
    } else if (strncmp(line, public_keyword, sizeof public_keyword - 1) == 0) {
        list_append(saved->publics, &saved->publics_count, MSY_PUBLIC_ADDRESSES_MAX,
                    line + sizeof public_keyword - 1);
    } else if (strncmp(line, advertised_keyword, sizeof advertised_keyword - 1) == 0) {
        file_parse_advertised(saved, line + sizeof advertised_keyword - 1);
    }
}

/* Converts an errno to a status and an error message. `doing` is "read" or "written". */
static meshsync_status file_fail(const struct msy_addrfile *saved, int errno_value,
                                 const char *doing, meshsync_error *error)
{
    meshsync_status status = errno_value == ENOSPC || errno_value == EDQUOT || errno_value == EFBIG
                                 ? MESHSYNC_E_DISK_FULL
                             : errno_value == EACCES || errno_value == EPERM ? MESHSYNC_E_PERMISSION
                             : errno_value == ENOMEM                         ? MESHSYNC_E_NO_MEMORY
                             : errno_value == EBADMSG                        ? MESHSYNC_E_SECRET
                                                                             : MESHSYNC_E_IO;
    return msy_fail_errno(error, status, errno_value, "%.160s/" MSY_ADDRFILE_NAME " cannot be %s",
                          saved->folder, doing);
}

static int file_open_folder(const struct msy_addrfile *saved)
{
    return open(saved->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static void file_parse_text(struct msy_addrfile *saved, char *text)
{
    char *rest = NULL;
    for (const char *line = strtok_r(text, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        file_parse_line(saved, line);
    }
}

static struct sealed *sealed_new(const struct msy_addrfile *saved)
{
    struct sealed *sealed = msy_new(saved->alloc, sizeof *sealed);
    if (sealed != NULL) {
        msy_derive_key(sealed->key, saved->key, sealed_label, msy_bytes("", 0));
    }
    return sealed;
}

static void sealed_free(const struct msy_addrfile *saved, struct sealed *sealed)
{
    msy_wipe(sealed->key, sizeof sealed->key);
    msy_free(saved->alloc, sealed, sizeof *sealed);
}

/* This and the next function return 0 or an errno: EBADMSG if the file has another key. */
static int file_read_sealed(struct msy_addrfile *saved, FILE *file)
{
    struct sealed *sealed = sealed_new(saved);
    size_t len = 0;
    if (sealed == NULL) {
        return ENOMEM;
    }
    const char *code = sealed->line + sizeof sealed_keyword - 1;
    uint8_t *text = sealed->bytes + MSY_AEAD_NONCE_BYTES;
    const bool good = fgets(sealed->line, sizeof sealed->line, file) != NULL &&
                      strncmp(sealed->line, sealed_keyword, sizeof sealed_keyword - 1) == 0 &&
                      msy_base64url_decode(code, strcspn(code, "\r\n"), sealed->bytes,
                                           sizeof sealed->bytes, &len) &&
                      len >= MSY_AEAD_EXTRA_BYTES &&
                      msy_aead_open(text, msy_bytes(sealed->bytes, len),
                                    msy_bytes(sealed_label, sizeof sealed_label - 1), sealed->key);
    if (good) {
        text[len - MSY_AEAD_EXTRA_BYTES] = 0;
        file_parse_text(saved, (char *)text);
    }
    sealed_free(saved, sealed);
    return good ? 0 : ferror(file) != 0 ? EIO : EBADMSG;
}

static int file_read_plain(struct msy_addrfile *saved, FILE *file)
{
    char line[MESHSYNC_ADDRESS_BYTES_MAX + 96];
    uint32_t lines_left = 4 * MSY_ADDRFILE_PEERS_MAX;
    while (lines_left > 0 && fgets(line, sizeof line, file) != NULL) {
        if (strncmp(line, sealed_keyword, sizeof sealed_keyword - 1) == 0) {
            return EBADMSG;
        }
        line[strcspn(line, "\r\n")] = '\0';
        file_parse_line(saved, line);
        lines_left -= 1;
    }
    return ferror(file) != 0 ? errno : 0;
}

static void file_read(struct msy_addrfile *saved)
{
    int folder = file_open_folder(saved);
    int fd = folder < 0 ? -1 : openat(folder, MSY_ADDRFILE_NAME, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "re");
    int failure = file == NULL && errno != ENOENT ? errno : 0;
    if (folder >= 0) {
        (void)close(folder); /* Nothing was written through this descriptor. */
    }
    if (file != NULL) {
        failure = saved->key != NULL ? file_read_sealed(saved, file) : file_read_plain(saved, file);
        (void)fclose(file); /* Nothing was written. */
    } else if (fd >= 0) {
        (void)close(fd);
    }
    saved->unreadable = failure;
    if (failure == EBADMSG) {
        msy_log_write(saved->log, MSY_LOG_WARN, "node",
                      MSY_ADDRFILE_NAME
                      " is damaged or has another key, and will be replaced: add the peers again");
    } else if (failure != 0) {
        meshsync_error error = {0};
        (void)file_fail(saved, failure, "read", &error);
        msy_log_write(saved->log, MSY_LOG_WARN, "node",
                      "%s: peer addresses will not be loaded or saved", error.message);
    }
}

struct msy_addrfile *msy_addrfile_new(struct msy_alloc *alloc, const char *folder,
                                      const uint8_t *key, const struct msy_log *log)
{
    struct msy_addrfile *saved = msy_new(alloc, sizeof *saved);
    if (saved == NULL) {
        return NULL;
    }
    if (pthread_mutex_init(&saved->lock, NULL) != 0) {
        msy_free(alloc, saved, sizeof *saved);
        return NULL;
    }
    if (pthread_mutex_init(&saved->file_lock, NULL) != 0) {
        (void)pthread_mutex_destroy(&saved->lock);
        msy_free(alloc, saved, sizeof *saved);
        return NULL;
    }
    _Static_assert(sizeof saved->folder >= PATH_MAX, "realpath needs PATH_MAX bytes");
    saved->alloc = alloc;
    saved->key = key;
    saved->log = log;
    if (msy_fs_realpath(folder, saved->folder) == NULL) {
        saved->folder[0] = '\0'; /* Opening the empty path will fail later, which reports the
                                    error. */
    }
    file_read(saved);
    if (saved->unreadable == ENOMEM) {
        msy_addrfile_free(saved, alloc);
        return NULL;
    }
    for (uint32_t i = 0; i < saved->listens_count; i++) {
        struct msy_address address;
        if (msy_address_parse(saved->listens[i], &address, NULL) == MESHSYNC_OK &&
            !address.is_unix) {
            saved->ports[saved->ports_count++] = address.port;
        }
    }
    return saved;
}

void msy_addrfile_free(struct msy_addrfile *saved, struct msy_alloc *alloc)
{
    if (saved != NULL) {
        (void)msy_addrfile_save(saved, NULL); /* A failure is logged. */
        (void)pthread_mutex_destroy(&saved->file_lock);
        (void)pthread_mutex_destroy(&saved->lock);
        msy_free(alloc, saved, sizeof *saved);
    }
}

/* The destination for output lines: the buffer `text`, or the file `fd` if `text` is NULL. */
struct file_sink {
    int fd;
    char *text;
    size_t size; /* Number of bytes left in `text`, including the terminating NUL. */
};

static bool file_write_line(struct file_sink *sink, const char *keyword, const char *text)
{
    char line[MESHSYNC_ADDRESS_BYTES_MAX + 128];
    int len = snprintf(line, sizeof line, "%s%s\n", keyword, text);
    if (sink->text != NULL) {
        if (len > 0 && (size_t)len < sink->size) {
            memcpy(sink->text, line, (size_t)len);
            sink->text += len;
            sink->size -= (size_t)len;
        }
        return true;
    }
    return len > 0 && msy_fs_write(sink->fd, msy_bytes(line, (size_t)len)) == 0;
}

static bool file_write_lines(struct file_sink *sink, const char *keyword, address_text *texts,
                             uint32_t count)
{
    bool good = true;
    for (uint32_t i = 0; i < count && good; i++) {
        good = file_write_line(sink, keyword, texts[i]);
    }
    return good;
}

static bool file_write_all(struct file_sink *sink, struct msy_addrfile *saved)
{
    bool good = file_write_lines(sink, listen_keyword, saved->listens, saved->listens_count) &&
                file_write_lines(sink, public_keyword, saved->publics, saved->publics_count) &&
                file_write_lines(sink, peer_keyword, saved->peers, saved->peers_count);
    for (uint32_t i = 0; i < saved->advertised_count && good; i++) {
        char line[MESHSYNC_ADDRESS_BYTES_MAX + 96];
        char device[2 * sizeof saved->advertised[i].device];
        (void)msy_base64url_encode(device, saved->advertised[i].device,
                                   sizeof saved->advertised[i].device);
        (void)snprintf(line, sizeof line, "%s %s", device, saved->advertised[i].text);
        good = file_write_line(sink, advertised_keyword, line);
    }
    return good;
}

static bool file_write_sealed(int fd, struct msy_addrfile *saved)
{
    struct sealed *sealed = sealed_new(saved);
    if (sealed == NULL) {
        errno = ENOMEM;
        return false;
    }
    char *text = (char *)sealed->bytes + MSY_AEAD_NONCE_BYTES;
    (void)file_write_all(&(struct file_sink){.text = text, .size = SEALED_TEXT_BYTES}, saved);
    const size_t padded = (strlen(text) / SEALED_STEP_BYTES + 1) * SEALED_STEP_BYTES;
    msy_aead_seal(sealed->bytes, msy_bytes(text, padded),
                  msy_bytes(sealed_label, sizeof sealed_label - 1), sealed->key);
    size_t len = sizeof sealed_keyword - 1;
    memcpy(sealed->line, sealed_keyword, len);
    len += msy_base64url_encode(sealed->line + len, sealed->bytes, padded + MSY_AEAD_EXTRA_BYTES);
    sealed->line[len++] = '\n';
    const int failure = msy_fs_write(fd, msy_bytes(sealed->line, len));
    sealed_free(saved, sealed);
    errno = failure;
    return failure == 0;
}

/* Returns 0 or an errno. */
static int file_write(struct msy_addrfile *saved, int folder)
{
    struct msy_fs_replacement file = {
        .dir_fd = folder, .name = MSY_ADDRFILE_NAME, .temporary = TEMP_NAME};
    if (msy_fs_replace_begin(&file) != 0) {
        return errno;
    }
    (void)pthread_mutex_lock(&saved->lock);
    const bool good = saved->key != NULL
                          ? file_write_sealed(file.fd, saved)
                          : file_write_all(&(struct file_sink){.fd = file.fd}, saved);
    const int failure = good ? 0 : errno;
    saved->changed = false; /* Any later modification sets this flag again. */
    (void)pthread_mutex_unlock(&saved->lock);
    return msy_fs_replace_end(&file, failure);
}

static void file_mark_changed(struct msy_addrfile *saved)
{
    (void)pthread_mutex_lock(&saved->lock);
    saved->changed = true;
    (void)pthread_mutex_unlock(&saved->lock);
}

static meshsync_status file_save(struct msy_addrfile *saved, meshsync_error *error)
{
    if (saved->unreadable != 0 && saved->unreadable != EBADMSG) {
        return file_fail(saved, saved->unreadable, "read", error);
    }
    struct msy_thread_guard guard;
    msy_thread_guard_files(&guard);
    int folder = file_open_folder(saved);
    int failure = folder < 0 ? errno : file_write(saved, folder);
    msy_thread_unguard(&guard);
    if (folder >= 0) {
        (void)close(folder); /* The data is already synced. */
    }
    if (failure == 0) {
        saved->failed = false;
        return MESHSYNC_OK;
    }
    meshsync_error why = {0};
    meshsync_status status = file_fail(saved, failure, "written", &why);
    file_mark_changed(saved); /* Try again at the next save. */
    if (!saved->failed) {
        msy_log_write(saved->log, MSY_LOG_WARN, "node", "%s", why.message);
    }
    saved->failed = true;
    if (error != NULL) {
        *error = why;
    }
    return status;
}

meshsync_status msy_addrfile_save(struct msy_addrfile *saved, meshsync_error *error)
{
    (void)pthread_mutex_lock(&saved->file_lock);
    (void)pthread_mutex_lock(&saved->lock);
    bool changed = saved->changed;
    (void)pthread_mutex_unlock(&saved->lock);
    meshsync_status status = changed ? file_save(saved, error) : MESHSYNC_OK;
    (void)pthread_mutex_unlock(&saved->file_lock);
    return status;
}

void msy_addrfile_abandon(struct msy_addrfile *saved)
{
    (void)pthread_mutex_lock(&saved->file_lock);
    saved->unreadable = ESTALE;
    (void)pthread_mutex_unlock(&saved->file_lock);
}

void msy_addrfile_export(struct msy_addrfile *saved, char *text, size_t size)
{
    (void)pthread_mutex_lock(&saved->lock);
    (void)file_write_all(&(struct file_sink){.text = text, .size = size}, saved);
    (void)pthread_mutex_unlock(&saved->lock);
}

meshsync_status msy_addrfile_import(struct msy_alloc *alloc, const char *folder, const uint8_t *key,
                                    char *text, meshsync_error *error)
{
    struct msy_addrfile *saved = msy_addrfile_new(alloc, folder, key, NULL);
    if (saved == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory for peer addresses");
    }
    saved->changed = text[0] != '\0';
    file_parse_text(saved, text);
    meshsync_status status = msy_addrfile_save(saved, error);
    saved->changed = false; /* Stop msy_addrfile_free() from retrying a failed save. After a
                               failure, the caller removes the folder's files. */
    msy_addrfile_free(saved, alloc);
    return status;
}

meshsync_status msy_addrfile_convert(struct msy_alloc *alloc, const char *folder,
                                     const uint8_t *from, const uint8_t *to, meshsync_error *error)
{
    struct msy_addrfile *saved = msy_addrfile_new(alloc, folder, to, NULL);
    if (saved == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory for peer addresses");
    }
    if (saved->unreadable == EBADMSG) {
        saved->key = from;
        file_read(saved);
        saved->key = to;
    }
    const meshsync_status status = file_save(saved, error); /* Also removes a temporary file. */
    saved->changed = false;
    msy_addrfile_free(saved, alloc);
    return status;
}

meshsync_status msy_addrfile_count(const char *folder, const uint8_t *key, uint32_t *count,
                                   meshsync_error *error)
{
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct msy_addrfile *saved = msy_addrfile_new(&alloc, folder, key, NULL);
    if (saved == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory for peer addresses");
    }
    *count = saved->peers_count;
    for (uint32_t i = 0; i < saved->advertised_count; i++) {
        const uint32_t at = list_find(saved->peers, saved->peers_count, saved->advertised[i].text);
        *count += at == saved->peers_count ? 1 : 0;
    }
    meshsync_status status =
        saved->folder[0] == '\0'
            ? msy_fail(error, MESHSYNC_E_NOT_FOUND, "folder \"%.160s\" not found", folder)
        : saved->unreadable != 0 ? file_fail(saved, saved->unreadable, "read", error)
                                 : MESHSYNC_OK;
    msy_addrfile_free(saved, &alloc);
    return status;
}

/* Removes the entry at index. */
static void list_remove(address_text *texts, uint32_t *count, uint32_t index)
{
    memmove(texts[index], texts[index + 1], (*count - index - 1) * sizeof texts[0]);
    *count -= 1;
}

void msy_addrfile_no_peers(struct msy_addrfile *saved)
{
    (void)pthread_mutex_lock(&saved->lock);
    saved->no_peers = true;
    saved->changed = saved->changed || saved->peers_count > 0 || saved->advertised_count > 0;
    saved->peers_count = 0;
    saved->advertised_count = 0;
    (void)pthread_mutex_unlock(&saved->lock);
}

void msy_addrfile_add_peer(struct msy_addrfile *saved, const char *text)
{
    if (!address_valid(text)) {
        return;
    }
    (void)pthread_mutex_lock(&saved->lock);
    if (saved->no_peers) {
        (void)pthread_mutex_unlock(&saved->lock);
        return;
    }
    uint32_t found = list_find(saved->peers, saved->peers_count, text);
    bool is_new = found == saved->peers_count;
    if (!is_new) {
        list_remove(saved->peers, &saved->peers_count, found);
    } else if (saved->peers_count == MSY_ADDRFILE_PEERS_MAX) {
        saved->peers_count -= 1; /* Drops the oldest peer. */
    }
    memmove(saved->peers[1], saved->peers[0], saved->peers_count * sizeof saved->peers[0]);
    (void)snprintf(saved->peers[0], sizeof saved->peers[0], "%s", text);
    saved->peers_count += 1;
    saved->changed = saved->changed || is_new;
    (void)pthread_mutex_unlock(&saved->lock);
}

void msy_addrfile_remove_peer(struct msy_addrfile *saved, const char *text)
{
    (void)pthread_mutex_lock(&saved->lock);
    uint32_t found = list_find(saved->peers, saved->peers_count, text);
    if (found < saved->peers_count) {
        list_remove(saved->peers, &saved->peers_count, found);
        saved->changed = true;
    }
    (void)pthread_mutex_unlock(&saved->lock);
}

void msy_addrfile_add_listen(struct msy_addrfile *saved, const char *text, bool first)
{
    (void)pthread_mutex_lock(&saved->lock);
    if (first) {
        saved->publics_count = saved->publics_current ? saved->publics_count : 0;
        saved->listens_count = 0;
    }
    list_append(saved->listens, &saved->listens_count, MSY_ADDRFILE_LISTENS_MAX, text);
    saved->changed = true;
    (void)pthread_mutex_unlock(&saved->lock);
}

static bool list_copy(struct msy_addrfile *saved, address_text *from, const uint32_t *count,
                      uint32_t index, char *text)
{
    (void)pthread_mutex_lock(&saved->lock);
    bool exists = index < *count;
    if (exists) {
        memcpy(text, from[index], sizeof from[index]);
    }
    (void)pthread_mutex_unlock(&saved->lock);
    return exists;
}

bool msy_addrfile_peer_at(struct msy_addrfile *saved, uint32_t index, char *text)
{
    return list_copy(saved, saved->peers, &saved->peers_count, index, text);
}

bool msy_addrfile_listen_at(struct msy_addrfile *saved, uint32_t index, char *text)
{
    return list_copy(saved, saved->listens, &saved->listens_count, index, text);
}

void msy_addrfile_set_publics(struct msy_addrfile *saved, const char *list)
{
    (void)pthread_mutex_lock(&saved->lock);
    (void)msy_address_parse_public(list, saved->publics, &saved->publics_count, NULL);
    saved->publics_current = saved->changed = true;
    (void)pthread_mutex_unlock(&saved->lock);
}

bool msy_addrfile_public_at(struct msy_addrfile *saved, uint32_t index, char *text)
{
    return saved->publics_current && /* Constant once the node is open. */
           list_copy(saved, saved->publics, &saved->publics_count, index, text);
}

bool msy_addrfile_own_at(struct msy_addrfile *saved, uint32_t index, char *text)
{
    uint32_t count = 0;
    (void)pthread_mutex_lock(&saved->lock);
    const uint32_t publics = saved->publics_count;
    for (uint32_t i = 0; i < publics + saved->listens_count; i++) {
        const char *own = i < publics ? saved->publics[i] : saved->listens[i - publics];
        const uint32_t earlier = i < publics ? i : publics;
        if (list_find(saved->publics, earlier, own) < earlier) {
            continue;
        }
        if (count++ == index) {
            memcpy(text, own, strlen(own) + 1);
        }
    }
    (void)pthread_mutex_unlock(&saved->lock);
    return index < count;
}

void msy_addrfile_set_listens(struct msy_addrfile *saved, address_text *texts, uint32_t count)
{
    (void)pthread_mutex_lock(&saved->lock);
    saved->listens_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        list_append(saved->listens, &saved->listens_count, MSY_ADDRFILE_LISTENS_MAX, texts[i]);
    }
    saved->changed = true;
    (void)pthread_mutex_unlock(&saved->lock);
}

void msy_addrfile_add_advertised(struct msy_addrfile *saved, const uint8_t device[32],
                                 const char *text)
{
    (void)pthread_mutex_lock(&saved->lock);
    if (!saved->no_peers && address_valid(text)) {
        advertised_remove(saved, advertised_find(saved, text));
        saved->advertised_count -= saved->advertised_count == MSY_ADDRFILE_ADVERTISED_MAX ? 1 : 0;
        memmove(&saved->advertised[1], &saved->advertised[0],
                saved->advertised_count * sizeof saved->advertised[0]);
        memcpy(saved->advertised[0].device, device, sizeof saved->advertised[0].device);
        (void)snprintf(saved->advertised[0].text, sizeof saved->advertised[0].text, "%s", text);
        saved->advertised_count += 1;
        saved->changed = true;
    }
    (void)pthread_mutex_unlock(&saved->lock);
}

void msy_addrfile_remove_advertised(struct msy_addrfile *saved, const char *text)
{
    (void)pthread_mutex_lock(&saved->lock);
    advertised_remove(saved, advertised_find(saved, text));
    (void)pthread_mutex_unlock(&saved->lock);
    msy_addrfile_remove_peer(saved, text);
}

bool msy_addrfile_advertised_at(struct msy_addrfile *saved, uint32_t index,
                                struct msy_advertised_address *entry)
{
    (void)pthread_mutex_lock(&saved->lock);
    bool exists = index < saved->advertised_count;
    if (exists) {
        *entry = saved->advertised[index];
    }
    (void)pthread_mutex_unlock(&saved->lock);
    return exists;
}

uint16_t msy_addrfile_port_at(const struct msy_addrfile *saved, uint32_t index)
{
    return index < saved->ports_count ? saved->ports[index] : 0;
}

bool msy_addrfile_is_learned(struct msy_addrfile *saved, const char *text)
{
    (void)pthread_mutex_lock(&saved->lock);
    const bool learned = advertised_find(saved, text) < saved->advertised_count &&
                         list_find(saved->peers, saved->peers_count, text) == saved->peers_count;
    (void)pthread_mutex_unlock(&saved->lock);
    return learned;
}
