/* SPDX-License-Identifier: Apache-2.0 */
#include "net/remember.h"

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
#include "base/owner.h"
#include "net/address.h"

#define REMEMBER_NEW_NAME MSY_REMEMBER_NAME ".new"

static const char remember_peer_word[] = "peer ";
static const char remember_listen_word[] = "listen ";
static const char remember_told_word[] = "told ";

typedef char remember_text[MESHSYNC_ADDRESS_BYTES_MAX];

static bool remember_good(const char *text)
{
    struct msy_address address;
    return msy_address_parse(text, &address, NULL) == MESHSYNC_OK;
}

static uint32_t remember_find(remember_text *texts, uint32_t count, const char *text)
{
    for (uint32_t i = 0; i < count; i++) {
        if (strcmp(texts[i], text) == 0) {
            return i;
        }
    }
    return count;
}

static void remember_append(remember_text *texts, uint32_t *count, uint32_t max, const char *text)
{
    if (*count < max && remember_good(text) && remember_find(texts, *count, text) == *count) {
        memcpy(texts[*count], text, strlen(text) + 1); /* Every valid address fits. */
        *count += 1;
    }
}

static uint32_t remember_find_told(const struct msy_remember *remember, const char *text)
{
    uint32_t at = 0;
    while (at < remember->told_count && strcmp(remember->told[at].text, text) != 0) {
        at++;
    }
    return at;
}

static void remember_drop_told(struct msy_remember *remember, uint32_t at)
{
    if (at < remember->told_count) {
        remember->told_count -= 1;
        memmove(&remember->told[at], &remember->told[at + 1],
                (remember->told_count - at) * sizeof remember->told[0]);
        remember->changed = true;
    }
}

/* Reads the rest of a line: a device as 43 letters of base64url, a space, and an address. */
static void remember_told_line(struct msy_remember *remember, const char *line)
{
    struct msy_told *told = &remember->told[remember->told_count];
    size_t len = 0;
    const char *text = strchr(line, ' ');
    if (remember->told_count < MSY_REMEMBER_TOLD_MAX && text != NULL && remember_good(text + 1) &&
        msy_base64url_decode(line, (size_t)(text - line), told->device, sizeof told->device,
                             &len) &&
        len == sizeof told->device) {
        (void)snprintf(told->text, sizeof told->text, "%s", text + 1);
        remember->told_count += 1;
    }
}

static void remember_line(struct msy_remember *remember, const char *line)
{
    if (strncmp(line, remember_peer_word, sizeof remember_peer_word - 1) == 0) {
        remember_append(remember->peers, &remember->peers_count, MSY_REMEMBER_PEERS_MAX,
                        line + sizeof remember_peer_word - 1);
    } else if (strncmp(line, remember_listen_word, sizeof remember_listen_word - 1) == 0) {
        remember_append(remember->listens, &remember->listens_count, MSY_REMEMBER_LISTENS_MAX,
                        line + sizeof remember_listen_word - 1);
    } else if (strncmp(line, remember_told_word, sizeof remember_told_word - 1) == 0) {
        remember_told_line(remember, line + sizeof remember_told_word - 1);
    }
}

/* Writes the words for an errno. For missing permissions they also say what to do. */
static meshsync_status remember_fail(const struct msy_remember *remember, int errno_value,
                                     const char *doing, meshsync_error *error)
{
    meshsync_status status = errno_value == ENOSPC || errno_value == EDQUOT || errno_value == EFBIG
                                 ? MESHSYNC_E_DISK_FULL
                             : errno_value == EACCES || errno_value == EPERM ? MESHSYNC_E_PERMISSION
                                                                             : MESHSYNC_E_IO;
    return msy_fail_errno(error, status, errno_value, "%.160s/" MSY_REMEMBER_NAME " cannot be %s",
                          remember->folder, doing);
}

static int remember_open_folder(const struct msy_remember *remember)
{
    return open(remember->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static void remember_read(struct msy_remember *remember)
{
    char line[MESHSYNC_ADDRESS_BYTES_MAX + 96];
    uint32_t lines_left = 4 * MSY_REMEMBER_PEERS_MAX;
    int folder = remember_open_folder(remember);
    int fd = folder < 0 ? -1 : openat(folder, MSY_REMEMBER_NAME, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "re");
    int failure = file == NULL && errno != ENOENT ? errno : 0;
    if (folder >= 0) {
        (void)close(folder); /* Nothing was written through it. */
    }
    while (file != NULL && lines_left > 0 && fgets(line, sizeof line, file) != NULL) {
        line[strcspn(line, "\r\n")] = '\0';
        remember_line(remember, line);
        lines_left -= 1;
    }
    if (file != NULL) {
        (void)fclose(file); /* Nothing was written. */
    } else if (fd >= 0) {
        (void)close(fd);
    }
    if (failure != 0) {
        meshsync_error error = {0};
        remember->unreadable = failure;
        (void)remember_fail(remember, failure, "read", &error);
        msy_log_write(remember->log, MSY_LOG_WARN, "node",
                      "%s: the peers of earlier runs are not known, and none will be remembered",
                      error.message);
    }
}

struct msy_remember *msy_remember_new(struct msy_alloc *alloc, const char *folder,
                                      const struct msy_log *log)
{
    struct msy_remember *remember = msy_new(alloc, sizeof *remember);
    if (remember == NULL) {
        return NULL;
    }
    if (pthread_mutex_init(&remember->lock, NULL) != 0) {
        msy_free(alloc, remember, sizeof *remember);
        return NULL;
    }
    if (pthread_mutex_init(&remember->file_lock, NULL) != 0) {
        (void)pthread_mutex_destroy(&remember->lock);
        msy_free(alloc, remember, sizeof *remember);
        return NULL;
    }
    _Static_assert(sizeof remember->folder >= PATH_MAX, "realpath needs the room");
    remember->log = log;
    if (realpath(folder, remember->folder) == NULL) {
        remember->folder[0] = '\0'; /* Opening the folder then fails, and this is reported. */
    }
    remember_read(remember);
    for (uint32_t i = 0; i < remember->listens_count; i++) {
        struct msy_address address;
        if (msy_address_parse(remember->listens[i], &address, NULL) == MESHSYNC_OK &&
            !address.is_unix) {
            remember->ports[remember->ports_count++] = address.port;
        }
    }
    return remember;
}

void msy_remember_free(struct msy_remember *remember, struct msy_alloc *alloc)
{
    if (remember != NULL) {
        (void)msy_remember_save(remember, NULL); /* Logged. */
        (void)pthread_mutex_destroy(&remember->file_lock);
        (void)pthread_mutex_destroy(&remember->lock);
        msy_free(alloc, remember, sizeof *remember);
    }
}

/* Where lines go: a file, or memory if text is not NULL. */
struct remember_sink {
    int fd;
    char *text;
    size_t size; /* Left at text, which always ends with a zero. */
};

static bool remember_write_line(struct remember_sink *sink, const char *word, const char *text)
{
    char line[MESHSYNC_ADDRESS_BYTES_MAX + 128];
    int len = snprintf(line, sizeof line, "%s%s\n", word, text);
    if (sink->text != NULL) {
        if (len > 0 && (size_t)len < sink->size) {
            memcpy(sink->text, line, (size_t)len);
            sink->text += len;
            sink->size -= (size_t)len;
        }
        return true;
    }
    ssize_t wrote = len > 0 ? write(sink->fd, line, (size_t)len) : 0;
    errno = wrote < 0 ? errno : ENOSPC; /* Only a part was written, so the disk is full. */
    return len > 0 && wrote == (ssize_t)len;
}

static bool remember_write_lines(struct remember_sink *sink, const char *word, remember_text *texts,
                                 uint32_t count)
{
    bool good = true;
    for (uint32_t i = 0; i < count && good; i++) {
        good = remember_write_line(sink, word, texts[i]);
    }
    return good;
}

static bool remember_write_all(struct remember_sink *sink, struct msy_remember *remember)
{
    bool good =
        remember_write_lines(sink, remember_listen_word, remember->listens,
                             remember->listens_count) &&
        remember_write_lines(sink, remember_peer_word, remember->peers, remember->peers_count);
    for (uint32_t i = 0; i < remember->told_count && good; i++) {
        char line[MESHSYNC_ADDRESS_BYTES_MAX + 96];
        char device[2 * sizeof remember->told[i].device];
        (void)msy_base64url_encode(device, remember->told[i].device,
                                   sizeof remember->told[i].device);
        (void)snprintf(line, sizeof line, "%s %s", device, remember->told[i].text);
        good = remember_write_line(sink, remember_told_word, line);
    }
    return good;
}

/* Writes the file. Returns 0 or an errno. The data first goes to a new file under another name. If
 * a file of this name exists, it is removed and not opened, because it may belong to another
 * user. */
static int remember_write(struct msy_remember *remember, int folder)
{
    /* If this fails, creating the file fails too, and this is reported. */
    (void)unlinkat(folder, REMEMBER_NEW_NAME, 0);
    int fd = openat(folder, REMEMBER_NEW_NAME, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW,
                    0600);
    if (fd < 0) {
        return errno;
    }
    msy_owner_follow(folder, REMEMBER_NEW_NAME);
    (void)pthread_mutex_lock(&remember->lock);
    bool good = remember_write_all(&(struct remember_sink){.fd = fd}, remember);
    remember->changed = false; /* Later changes are saved the next time. */
    (void)pthread_mutex_unlock(&remember->lock);
    good = good && fsync(fd) == 0;
    int failure = good ? 0 : errno;
    (void)close(fd); /* Synced already. */
    if (failure == 0 && renameat(folder, REMEMBER_NEW_NAME, folder, MSY_REMEMBER_NAME) != 0) {
        failure = errno;
    }
    if (failure != 0) {
        (void)unlinkat(folder, REMEMBER_NEW_NAME, 0); /* The old file stays. */
        return failure;
    }
    return fsync(folder) == 0 || errno == EINVAL ? 0 : errno;
}

static void remember_change(struct msy_remember *remember)
{
    (void)pthread_mutex_lock(&remember->lock);
    remember->changed = true;
    (void)pthread_mutex_unlock(&remember->lock);
}

static meshsync_status remember_save(struct msy_remember *remember, meshsync_error *error)
{
    if (remember->unreadable != 0) {
        return remember_fail(remember, remember->unreadable, "read", error);
    }
    int folder = remember_open_folder(remember);
    int failure = folder < 0 ? errno : remember_write(remember, folder);
    if (folder >= 0) {
        (void)close(folder); /* The data is synced already. */
    }
    if (failure == 0) {
        remember->failed = false;
        return MESHSYNC_OK;
    }
    meshsync_error why = {0};
    meshsync_status status = remember_fail(remember, failure, "written", &why);
    remember_change(remember); /* Try again at the next save. */
    if (!remember->failed) {
        msy_log_write(remember->log, MSY_LOG_WARN, "node", "%s", why.message);
    }
    remember->failed = true;
    if (error != NULL) {
        *error = why;
    }
    return status;
}

meshsync_status msy_remember_save(struct msy_remember *remember, meshsync_error *error)
{
    (void)pthread_mutex_lock(&remember->file_lock);
    (void)pthread_mutex_lock(&remember->lock);
    bool changed = remember->changed;
    (void)pthread_mutex_unlock(&remember->lock);
    meshsync_status status = changed ? remember_save(remember, error) : MESHSYNC_OK;
    (void)pthread_mutex_unlock(&remember->file_lock);
    return status;
}

void msy_remember_export(struct msy_remember *remember, char *text, size_t size)
{
    (void)pthread_mutex_lock(&remember->lock);
    (void)remember_write_all(&(struct remember_sink){.text = text, .size = size}, remember);
    (void)pthread_mutex_unlock(&remember->lock);
}

meshsync_status msy_remember_import(struct msy_alloc *alloc, const char *folder, char *text,
                                    meshsync_error *error)
{
    char *rest = NULL;
    struct msy_remember *remember = msy_remember_new(alloc, folder, NULL);
    if (remember == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory for the addresses of peers");
    }
    for (const char *line = strtok_r(text, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        remember_line(remember, line);
        remember->changed = true;
    }
    meshsync_status status = msy_remember_save(remember, error);
    remember->changed = false; /* No second attempt: the caller cleans up. */
    msy_remember_free(remember, alloc);
    return status;
}

meshsync_status msy_remember_count(const char *folder, uint32_t *count, meshsync_error *error)
{
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct msy_remember *remember = msy_remember_new(&alloc, folder, NULL);
    if (remember == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory for the addresses of peers");
    }
    *count = remember->peers_count;
    for (uint32_t i = 0; i < remember->told_count; i++) {
        const uint32_t at =
            remember_find(remember->peers, remember->peers_count, remember->told[i].text);
        *count += at == remember->peers_count ? 1 : 0;
    }
    meshsync_status status =
        remember->folder[0] == '\0'
            ? msy_fail(error, MESHSYNC_E_NOT_FOUND, "there is no folder \"%.160s\"", folder)
        : remember->unreadable != 0 ? remember_fail(remember, remember->unreadable, "read", error)
                                    : MESHSYNC_OK;
    msy_remember_free(remember, &alloc);
    return status;
}

/* Removes the entry at index. */
static void remember_drop(remember_text *texts, uint32_t *count, uint32_t index)
{
    memmove(texts[index], texts[index + 1], (*count - index - 1) * sizeof texts[0]);
    *count -= 1;
}

void msy_remember_no_peers(struct msy_remember *remember)
{
    (void)pthread_mutex_lock(&remember->lock);
    remember->no_peers = true;
    remember->changed = remember->changed || remember->peers_count > 0 || remember->told_count > 0;
    remember->peers_count = 0;
    remember->told_count = 0;
    (void)pthread_mutex_unlock(&remember->lock);
}

void msy_remember_peer(struct msy_remember *remember, const char *text)
{
    if (!remember_good(text)) {
        return;
    }
    (void)pthread_mutex_lock(&remember->lock);
    if (remember->no_peers) {
        (void)pthread_mutex_unlock(&remember->lock);
        return;
    }
    uint32_t found = remember_find(remember->peers, remember->peers_count, text);
    bool is_new = found == remember->peers_count;
    if (!is_new) {
        remember_drop(remember->peers, &remember->peers_count, found);
    } else if (remember->peers_count == MSY_REMEMBER_PEERS_MAX) {
        remember->peers_count -= 1; /* Drops the oldest peer. */
    }
    memmove(remember->peers[1], remember->peers[0],
            remember->peers_count * sizeof remember->peers[0]);
    (void)snprintf(remember->peers[0], sizeof remember->peers[0], "%s", text);
    remember->peers_count += 1;
    remember->changed = remember->changed || is_new;
    (void)pthread_mutex_unlock(&remember->lock);
}

void msy_remember_forget(struct msy_remember *remember, const char *text)
{
    (void)pthread_mutex_lock(&remember->lock);
    uint32_t found = remember_find(remember->peers, remember->peers_count, text);
    if (found < remember->peers_count) {
        remember_drop(remember->peers, &remember->peers_count, found);
        remember->changed = true;
    }
    (void)pthread_mutex_unlock(&remember->lock);
}

void msy_remember_listen(struct msy_remember *remember, const char *text, bool first)
{
    (void)pthread_mutex_lock(&remember->lock);
    if (first) {
        remember->listens_count = 0;
    }
    remember_append(remember->listens, &remember->listens_count, MSY_REMEMBER_LISTENS_MAX, text);
    remember->changed = true;
    (void)pthread_mutex_unlock(&remember->lock);
}

static bool remember_copy(struct msy_remember *remember, remember_text *from, const uint32_t *count,
                          uint32_t index, char *text)
{
    (void)pthread_mutex_lock(&remember->lock);
    bool there = index < *count;
    if (there) {
        memcpy(text, from[index], sizeof from[index]);
    }
    (void)pthread_mutex_unlock(&remember->lock);
    return there;
}

bool msy_remember_peer_at(struct msy_remember *remember, uint32_t index, char *text)
{
    return remember_copy(remember, remember->peers, &remember->peers_count, index, text);
}

bool msy_remember_listen_at(struct msy_remember *remember, uint32_t index, char *text)
{
    return remember_copy(remember, remember->listens, &remember->listens_count, index, text);
}

void msy_remember_listens(struct msy_remember *remember, remember_text *texts, uint32_t count)
{
    (void)pthread_mutex_lock(&remember->lock);
    remember->listens_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        remember_append(remember->listens, &remember->listens_count, MSY_REMEMBER_LISTENS_MAX,
                        texts[i]);
    }
    remember->changed = true;
    (void)pthread_mutex_unlock(&remember->lock);
}

void msy_remember_told(struct msy_remember *remember, const uint8_t device[32], const char *text)
{
    (void)pthread_mutex_lock(&remember->lock);
    if (!remember->no_peers && remember_good(text)) {
        remember_drop_told(remember, remember_find_told(remember, text));
        remember->told_count -= remember->told_count == MSY_REMEMBER_TOLD_MAX ? 1 : 0;
        memmove(&remember->told[1], &remember->told[0],
                remember->told_count * sizeof remember->told[0]);
        memcpy(remember->told[0].device, device, sizeof remember->told[0].device);
        (void)snprintf(remember->told[0].text, sizeof remember->told[0].text, "%s", text);
        remember->told_count += 1;
        remember->changed = true;
    }
    (void)pthread_mutex_unlock(&remember->lock);
}

void msy_remember_untold(struct msy_remember *remember, const char *text)
{
    (void)pthread_mutex_lock(&remember->lock);
    remember_drop_told(remember, remember_find_told(remember, text));
    (void)pthread_mutex_unlock(&remember->lock);
    msy_remember_forget(remember, text);
}

bool msy_remember_told_at(struct msy_remember *remember, uint32_t index, struct msy_told *told)
{
    (void)pthread_mutex_lock(&remember->lock);
    bool there = index < remember->told_count;
    if (there) {
        *told = remember->told[index];
    }
    (void)pthread_mutex_unlock(&remember->lock);
    return there;
}

uint16_t msy_remember_port_at(const struct msy_remember *remember, uint32_t index)
{
    return index < remember->ports_count ? remember->ports[index] : 0;
}
