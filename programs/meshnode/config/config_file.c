/* SPDX-License-Identifier: Apache-2.0 */
/* The memory, input and problem reports of a configuration file. */
#include "config/config_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "bucket/bucket.h"
#include "home_paths.h"
#include "reader/encoding.h"

struct config_block {
    struct config_block *next;
    size_t bytes;
    max_align_t data[];
};

void *config_alloc(struct config_file *file, size_t bytes)
{
    struct config_block *block = calloc(1, sizeof *block + bytes);
    if (block == NULL) {
        file->no_memory = true;
        return NULL;
    }
    block->next = file->blocks;
    block->bytes = bytes;
    file->blocks = block;
    return block->data;
}

void config_fini(struct config_file *file)
{
    while (file->blocks != NULL) {
        struct config_block *block = file->blocks;
        file->blocks = block->next;
        explicit_bzero(block->data, block->bytes); /* It may hold a key, a token or a ticket. */
        free(block);
    }
}

char *config_format(struct config_file *file, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    const int len = vsnprintf(NULL, 0, format, list);
    va_end(list);
    const size_t bytes = len > 0 ? (size_t)len + 1 : 1;
    char *text = config_alloc(file, bytes);
    if (text != NULL) {
        va_start(list, format);
        (void)vsnprintf(text, bytes, format, list);
        va_end(list);
    }
    return text;
}

const char *config_path(struct config_file *file, const char *path)
{
    struct home_buffer expanded;
    const char *slash = file->stream ? NULL : strrchr(file->path, '/');
    for (size_t i = 0; msy_bucket_is_no_path(path) && i < file->entries_count; i++) {
        if (file->entries[i].value == path) {
            config_problem(file, file->entries[i].line,
                           "this setting takes a local path, not an s3:// URL");
        }
    }
    path = home_path(path, &expanded);
    const int dir_len = path[0] != '/' && slash != NULL ? (int)(slash + 1 - file->path) : 0;
    return config_format(file, "%.*s%s", dir_len, file->path, path);
}

static ssize_t config_input(void *self, void *data, size_t len)
{
    meshsync_bytes *left = self;
    const size_t part = len < left->len ? len : left->len;
    memcpy(data, left->data, part);
    *left = (meshsync_bytes){left->data + part, left->len - part};
    return (ssize_t)part;
}

static char *config_decode(struct config_file *file, char *raw, size_t raw_len, const char **reason)
{
    /* Two bytes of UTF-16 need up to three of UTF-8, and source_read() needs some spare bytes. */
    const size_t capacity = raw_len + raw_len / 2 + 16;
    meshsync_bytes left = {(const uint8_t *)raw, raw_len};
    char *text = config_alloc(file, capacity + 1);
    struct source source;
    size_t len = 0;
    ssize_t n = 0;
    if (text == NULL) {
        return NULL;
    }
    source_init(&source, (struct reader_input){.read = config_input, .self = &left}, NULL);
    while ((n = source_read(&source, text + len, capacity - len)) > 0) {
        len += (size_t)n;
    }
    /* A comment may be in a legacy encoding. The parser rejects such bytes in a value. */
    if (n < 0) {
        text = source.converts ? NULL : raw;
        len = raw_len;
    }
    source_fini(&source);
    *reason = "it is not text; save it as UTF-8";
    return text != NULL && memchr(text, '\0', len) == NULL ? text : NULL;
}

static char *config_read_open(struct config_file *file, int fd, size_t len_max, const char **reason)
{
    char *raw = config_alloc(file, len_max + 1);
    size_t len = 0;
    ssize_t n = 0;
    *reason = "out of memory";
    if (raw == NULL) {
        return NULL;
    }
    while (len <= len_max && (n = read(fd, raw + len, len_max + 1 - len)) > 0) {
        len += (size_t)n;
    }
    if (n == 0 && len > 0) {
        return config_decode(file, raw, len, reason);
    }
    /* An empty file is usually one that is still being written, or whose generator failed. */
    *reason = n < 0                    ? strerror(errno)
              : len == 0               ? "it is empty"
              : len > CONFIG_BYTES_MAX ? "it is larger than 1 MiB"
                                       : "it grew while it was read; try again";
    return NULL;
}

char *config_read(struct config_file *file, const char *path, bool *stream, const char **reason)
{
    struct stat about;
    char *text = NULL;
    const bool input = stream != NULL && strcmp(path, "-") == 0;
    const int fd = input ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
                         : open(path, O_RDONLY | O_CLOEXEC | (stream != NULL ? 0 : O_NONBLOCK));
    if (fd < 0 || fstat(fd, &about) != 0) {
        *reason = strerror(errno);
    } else if (!input && S_ISREG(about.st_mode)) {
        const off_t len = about.st_size < CONFIG_BYTES_MAX ? about.st_size : CONFIG_BYTES_MAX;
        text = config_read_open(file, fd, (size_t)len, reason);
    } else if (stream != NULL) {
        *stream = true;
        text = config_read_open(file, fd, CONFIG_BYTES_MAX, reason);
    } else {
        *reason = "it is not a regular file";
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return text;
}

void config_problem(struct config_file *file, unsigned line, const char *format, ...)
{
    char text[1024];
    va_list list;
    if (file->problems_count == CONFIG_PROBLEMS_MAX) {
        return;
    }
    va_start(list, format);
    (void)vsnprintf(text, sizeof text, format, list);
    va_end(list);
    const char *message = file->path == NULL ? config_format(file, "%s", text)
                          : line == 0        ? config_format(file, "%s: %s", file->path, text)
                                      : config_format(file, "%s:%u: %s", file->path, line, text);
    if (message == NULL) {
        return;
    }
    size_t at = file->problems_count++;
    for (; at > 0 && file->problems[at - 1].line > line; at--) {
        file->problems[at] = file->problems[at - 1];
    }
    file->problems[at] = (struct config_problem){line, message};
}

bool config_is_valid(const struct config_file *file)
{
    return file->problems_count == 0 && !file->no_memory;
}

int config_report(struct config_file *file, struct cli_context *ctx)
{
    const char *all = "";
    int code = CLI_EXIT_DONE;
    for (size_t i = 0; i < file->problems_count && all != NULL; i++) {
        if (ctx->json) { /* A command prints one JSON error at most. */
            all = config_format(file, "%s%s%s", all, i > 0 ? "\n" : "", file->problems[i].message);
        } else {
            code = cli_fail(ctx, MESHSYNC_E_INVALID, "%s", file->problems[i].message);
        }
    }
    if (file->no_memory || all == NULL) {
        return no_memory(ctx);
    }
    return all[0] != '\0' ? cli_fail(ctx, MESHSYNC_E_INVALID, "%s", all) : code;
}
