/* SPDX-License-Identifier: Apache-2.0 */
/* Parses, writes and finds pins. A pin consists of lines of the form "field: value". */
#include "workcopy/pin.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "fs/fs.h"
#include "net/address.h"
#include "node/git_ignore.h"

#define PIN_MARK "meshsync-pin"
#define PIN_PROJECT_MARK "meshsync-project"
#define PIN_RESTORE "; restore it from Git"
enum { PIN_LINE_BYTES_MAX = MESHSYNC_ADDRESS_BYTES_MAX + MESHSYNC_STORAGE_URL_BYTES_MAX };
enum { PIN_DEPTH_MAX = 64 }; /* Each level of a search holds a descriptor. */

/* The required fields come first. */
enum pin_field {
    PIN_FORMAT,
    PIN_ID,
    PIN_VERSION,
    PIN_HASH,
    PIN_COLLECTION,
    PIN_ADDRESS,
    PIN_STORAGE,
    PIN_FIELDS
};
static const char *const pin_fields[PIN_FIELDS] = {PIN_MARK,     "id",      "version", "hash",
                                                   "collection", "address", "storage"};
static const char *const pin_project_fields[PIN_FIELDS] = {
    PIN_PROJECT_MARK, "id", [PIN_ADDRESS] = "address", "storage"};

struct pin_parser {
    struct msy_wc_pin *pin;
    const char *const *fields;
    char file[MSY_WC_SHOWN_BYTES + sizeof "the pin '.mesh'"]; /* For messages. */
    meshsync_error *error;
    unsigned line;
    bool needs_collection; /* The format is 2, which keeps release 0.5 from misreading the pin. */
    bool has_conflict, has[PIN_FIELDS];
};

static bool pin_is_plain(const char *text, const char *also)
{
    for (const char *at = text; *at != '\0'; at++) {
        if (!((*at | 0x20) >= 'a' && (*at | 0x20) <= 'z') && !(*at >= '0' && *at <= '9') &&
            strchr(also, *at) == NULL) {
            return false;
        }
    }
    return text[0] != '\0' && text[0] != '-';
}

static bool pin_can_hold(const char *text, size_t len_max)
{
    char shown[PIN_LINE_BYTES_MAX];
    const size_t len = strlen(text);
    msy_text_escape(text, shown, sizeof shown);
    return len > 0 && len <= len_max && strcmp(shown, text) == 0 && text[0] != ' ' &&
           text[len - 1] != ' ';
}

bool msy_wc_pin_can_name(const char *version)
{
    return pin_can_hold(version, MESHSYNC_NAME_BYTES_MAX);
}

bool msy_wc_pin_set_storage(struct msy_wc_pin *pin, const char *url)
{
    static const char scheme[] = "s3://";
    char bucket[sizeof pin->storage] = "";
    if (strncmp(url, scheme, strlen(scheme)) == 0 && strchr(url, '?') == NULL) {
        const char *rest = url + strlen(scheme);
        (void)snprintf(bucket, sizeof bucket, "%.*s", (int)strcspn(rest, "/"), rest);
    }
    if (!pin_can_hold(url, sizeof pin->storage - 1) ||
        (url[0] != '/' && !pin_is_plain(bucket, "-_."))) {
        return false;
    }
    memcpy(pin->storage, url, strlen(url) + 1);
    return true;
}

bool msy_wc_pin_add_address(struct msy_wc_pin *pin, const char *address)
{
    struct msy_address parsed;
    if (strlen(address) >= MESHSYNC_ADDRESS_BYTES_MAX || !pin_is_plain(address, "-_.:[]") ||
        msy_address_parse(address, &parsed, NULL) != MESHSYNC_OK || parsed.is_unix ||
        !msy_address_is_portable(&parsed)) {
        return false;
    }
    for (uint32_t i = 0; i < pin->addresses_count; i++) {
        if (strcmp(pin->addresses[i], address) == 0) {
            return true;
        }
    }
    if (pin->addresses_count < MSY_WC_PIN_ADDRESSES_MAX) {
        memcpy(pin->addresses[pin->addresses_count++], address, strlen(address) + 1);
    }
    return true;
}

static bool pin_set(struct pin_parser *parser, enum pin_field field, const char *value)
{
    struct msy_wc_pin *pin = parser->pin;
    uint8_t id[MESHSYNC_SPACE_ID_BYTES];
    const bool repeats = parser->has[field];
    parser->has[field] = true;
    if (field == PIN_ADDRESS) {
        return msy_wc_pin_add_address(pin, value);
    }
    if (repeats && !parser->has_conflict) {
        return false;
    }
    if (field == PIN_STORAGE) {
        return msy_wc_pin_set_storage(pin, value);
    }
    if (field == PIN_ID) {
        return meshsync_hex_parse(value, repeats ? id : pin->space, sizeof id, NULL) ==
                   MESHSYNC_OK &&
               (!repeats || memcmp(id, pin->space, sizeof id) == 0);
    }
    if (field == PIN_COLLECTION) {
        return msy_wc_is_collection(value) && (!repeats || strcmp(value, pin->collection) == 0) &&
               snprintf(pin->collection, sizeof pin->collection, "%s", value) > 0;
    }
    if (field == PIN_VERSION) {
        memcpy(pin->common, pin->other, sizeof pin->common);
        return msy_wc_pin_can_name(value) &&
               snprintf(repeats ? pin->other : pin->version.name, sizeof pin->other, "%s", value) <
                   (int)sizeof pin->other;
    }
    return field == PIN_FORMAT || meshsync_hex_parse(value, pin->version.hash,
                                                     sizeof pin->version.hash, NULL) == MESHSYNC_OK;
}

static meshsync_status pin_damaged(const struct pin_parser *parser)
{
    return msy_fail(parser->error, MESHSYNC_E_INVALID, "line %u of %s %s", parser->line,
                    parser->file,
                    parser->has_conflict ? "is part of a Git conflict; keep one side of it"
                                         : "is invalid or repeated" PIN_RESTORE);
}

static bool pin_is_among(uint8_t byte, const char *set)
{
    return byte != 0 && strchr(set, byte) != NULL;
}

static meshsync_status pin_parse_line(struct pin_parser *parser, meshsync_bytes text)
{
    char line[PIN_LINE_BYTES_MAX] = "";
    while (text.len > 0 && pin_is_among(text.data[text.len - 1], " \t\r")) {
        text.len--;
    }
    if (text.len == 0 || text.data[0] == '#') {
        return MESHSYNC_OK;
    }
    if (text.len >= 7 && pin_is_among(text.data[0], "<|=>") &&
        memcmp(text.data, text.data + 1, 6) == 0) {
        parser->has_conflict = true;
        return MESHSYNC_OK;
    }
    memcpy(line, text.data, text.len < sizeof line ? text.len : 0);
    char *value = strchr(line, ':');
    if (value == NULL || strlen(line) != text.len) {
        return pin_damaged(parser);
    }
    *value++ = '\0';
    value += strspn(value, " \t");
    if (strcmp(line, parser->fields[PIN_FORMAT]) == 0 && strcmp(value, "1") != 0) {
        parser->needs_collection = true;
        if (strcmp(value, "2") != 0 || parser->fields[PIN_COLLECTION] == NULL) {
            return msy_fail(parser->error, MESHSYNC_E_UNSUPPORTED,
                            "%s is from a later release; update meshsync", parser->file);
        }
    }
    if (strcmp(line, pin_fields[PIN_STORAGE]) == 0 && value[0] != '/' &&
        strchr(value, '?') != NULL) {
        return msy_fail(parser->error, MESHSYNC_E_INVALID,
                        "the storage in %s has settings, which could redirect your "
                        "credentials; remove them from line %u",
                        parser->file, parser->line);
    }
    for (enum pin_field field = 0; field < PIN_FIELDS; field++) {
        if (parser->fields[field] != NULL && strcmp(line, parser->fields[field]) == 0) {
            return pin_set(parser, field, value) ? MESHSYNC_OK : pin_damaged(parser);
        }
    }
    return !pin_is_plain(line, "-_")
               ? pin_damaged(parser)
               : msy_fail(parser->error, MESHSYNC_E_INVALID,
                          "%s has the field '%.32s', which %s may not set; "
                          "remove line %u",
                          parser->file, line, parser->fields == pin_fields ? "a pin" : "it",
                          parser->line);
}

static meshsync_status pin_parse_lines(struct pin_parser *parser, meshsync_bytes text)
{
    for (size_t at = text.len >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
         at < text.len;) {
        const uint8_t *end = memchr(text.data + at, '\n', text.len - at);
        const size_t len = end != NULL ? (size_t)(end - text.data) - at : text.len - at;
        parser->line++;
        const meshsync_status status = pin_parse_line(parser, msy_bytes(text.data + at, len));
        if (status != MESHSYNC_OK) {
            return status;
        }
        at += len + 1;
    }
    for (enum pin_field field = 0; field < PIN_ADDRESS; field++) {
        if (parser->fields[field] != NULL && !parser->has[field] &&
            (field != PIN_COLLECTION || parser->needs_collection)) {
            return msy_fail(parser->error, MESHSYNC_E_INVALID,
                            "%s lacks the field '%s'" PIN_RESTORE, parser->file,
                            parser->fields[field]);
        }
    }
    return MESHSYNC_OK;
}

/* A conflict of its addresses or its storage is harmless, and one of its id is invalid. */
meshsync_status msy_wc_project_parse(meshsync_bytes text, struct msy_wc_pin *project,
                                     meshsync_error *error)
{
    struct pin_parser parser = {
        .pin = project, .fields = pin_project_fields, .file = MSY_WC_PROJECT_NAME, .error = error};
    memset(project, 0, sizeof *project);
    return pin_parse_lines(&parser, text);
}

meshsync_status msy_wc_pin_parse(meshsync_bytes text, const char *shown, struct msy_wc_pin *pin,
                                 meshsync_error *error)
{
    struct pin_parser parser = {.pin = pin, .fields = pin_fields, .error = error};
    memset(pin, 0, sizeof *pin);
    /* Three-dimensional models also end in .mesh, and must not be taken for pins. */
    if (text.len > 0 && memmem(text.data, text.len, "meshsync", strlen("meshsync")) == NULL) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "'%s.mesh' is not a pin; rename that file, or restore the pin from Git",
                        shown);
    }
    (void)snprintf(parser.file, sizeof parser.file, "the pin '%.*s.mesh'", MSY_WC_SHOWN_BYTES,
                   shown);
    const meshsync_status status = pin_parse_lines(&parser, text);
    return status != MESHSYNC_OK || !parser.has_conflict
               ? status
               : msy_fail(error, MESHSYNC_E_CONFLICT,
                          "the pin '%s.mesh' has a Git conflict; keep one side, "
                          "or combine both by pulling with `merge`, and then push",
                          shown);
}

static void pin_add_line(struct msy_buf *text, enum pin_field field, const char *value)
{
    (void)msy_buf_append(text, pin_fields[field], strlen(pin_fields[field]));
    (void)msy_buf_append(text, ": ", 2);
    (void)msy_buf_append(text, value, strlen(value));
    (void)msy_buf_append_u8(text, '\n');
}

static void pin_add_places(struct msy_buf *text, const struct msy_wc_pin *pin)
{
    char hex[2 * sizeof pin->space + 1];
    msy_hex_encode(hex, pin->space, sizeof pin->space);
    pin_add_line(text, PIN_ID, hex);
    if (pin->collection[0] != '\0') {
        pin_add_line(text, PIN_COLLECTION, pin->collection);
    }
    if (pin->storage[0] != '\0') {
        pin_add_line(text, PIN_STORAGE, pin->storage);
    }
    for (uint32_t i = 0; i < pin->addresses_count; i++) {
        pin_add_line(text, PIN_ADDRESS, pin->addresses[i]);
    }
}

meshsync_status msy_wc_project_format(const struct msy_wc_pin *project, struct msy_buf *text)
{
    static const char head[] =
        "# meshsync: commit this file. New paths of this repository join the project that it "
        "names.\n" PIN_PROJECT_MARK ": 1\n";
    const size_t start = msy_buf_begin(text);
    (void)msy_buf_append(text, head, strlen(head));
    pin_add_places(text, project);
    return msy_buf_end(text, start);
}

meshsync_status msy_wc_pin_format(const struct msy_wc_pin *pin, struct msy_buf *text)
{
    static const char comment[] =
        "# meshsync: commit this file. 'meshnode pull' fetches the version that it names.\n";
    char hex[2 * MESHSYNC_DIGEST_BYTES + 1];
    const size_t start = msy_buf_begin(text);
    (void)msy_buf_append(text, comment, strlen(comment));
    pin_add_line(text, PIN_FORMAT, pin->collection[0] != '\0' ? "2" : "1");
    pin_add_line(text, PIN_VERSION, pin->version.name);
    msy_hex_encode(hex, pin->version.hash, sizeof pin->version.hash);
    pin_add_line(text, PIN_HASH, hex);
    /* With a constant line between them, Git merges a new version with new addresses. */
    pin_add_places(text, pin);
    return msy_buf_end(text, start);
}

meshsync_status msy_wc_pin_read(const struct msy_wc_place *place, struct msy_wc_pin *pin,
                                meshsync_error *error)
{
    struct msy_buf text;
    msy_buf_init(&text, place->alloc, MSY_WC_PIN_BYTES_MAX);
    const int failure = msy_wc_read_file(place->parent_fd, place->pin_name, &text);
    const meshsync_status status = msy_wc_pin_parse(msy_buf_bytes(&text), place->shown, pin, error);
    msy_buf_fini(&text);
    if (failure == 0 && status == MESHSYNC_E_CONFLICT && place->is_in_git) {
        return msy_fail(error, status,
                        "the pin '%s.mesh' has a Git conflict; a pull merges its two sides, and a "
                        "push then pins the result",
                        place->shown);
    }
    if (failure == 0 || status == MESHSYNC_E_TYPE) {
        return status;
    }
    if (failure == ENOENT) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND,
                        "there is no pin '%s.mesh'; get it from Git, clone a ticket, or push the "
                        "path first",
                        place->shown);
    }
    if (failure == EFBIG || failure == EINVAL || failure == ELOOP) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "'%s.mesh' is not a pin, because it is %s; rename it", place->shown,
                        failure == EFBIG ? "too large" : "no regular file");
    }
    return msy_fs_fail(place->shown, failure, "cannot read its pin", error);
}

meshsync_status msy_wc_pin_write(const struct msy_wc_record *record, const struct msy_wc_pin *pin,
                                 meshsync_error *error)
{
    MSY_ASSERT(record->lock_fd >= 0);
    const struct msy_wc_place *place = record->place;
    char temporary[NAME_MAX + sizeof MSY_WC_WORK_NAME "//pin.new"];
    struct msy_wc_pin old;
    struct msy_buf text, old_text;
    const meshsync_status found = msy_wc_pin_read(place, &old, NULL);
    if (found == MESHSYNC_E_TYPE) {
        return msy_wc_pin_read(place, &old, error);
    }
    msy_git_hide_path(place->parent, place->name, found == MESHSYNC_E_NOT_FOUND);
    msy_buf_init(&text, place->alloc, MSY_WC_PIN_BYTES_MAX);
    msy_buf_init(&old_text, place->alloc, MSY_WC_PIN_BYTES_MAX);
    int failure = msy_wc_pin_format(pin, &text) == MESHSYNC_OK ? 0 : ENOMEM;
    /* Git would show a pin as modified that only lost its CRLF or comments. */
    if (failure == 0 &&
        (found != MESHSYNC_OK || msy_wc_pin_format(&old, &old_text) != MESHSYNC_OK ||
         !msy_bytes_equal(msy_buf_bytes(&text), msy_buf_bytes(&old_text)))) {
        (void)snprintf(temporary, sizeof temporary, MSY_WC_WORK_NAME "/%s/pin.new", place->name);
        failure =
            msy_wc_write_file(place->parent_fd, place->pin_name, temporary, msy_buf_bytes(&text));
    }
    msy_buf_fini(&text);
    msy_buf_fini(&old_text);
    return failure == 0 ? MESHSYNC_OK
                        : msy_fs_fail(place->shown, failure, "cannot write its pin", error);
}

/* ---- Finding all pins ---- */

struct pin_search {
    struct msy_buf *paths, text;
    size_t start; /* Of the results in `paths`. */
    struct msy_wc_pin pin;
    char path[PATH_MAX], name[NAME_MAX + sizeof MSY_WC_WORK_NAME "//record"];
};

/* A damaged or unreadable pin counts, so that it is reported and not skipped. */
static bool pin_is_at(struct pin_search *search, int dir_fd, const char *stem, size_t len)
{
    struct stat found;
    (void)snprintf(search->name, sizeof search->name, "%.*s" MSY_WC_PIN_SUFFIX, (int)len, stem);
    msy_buf_reset(&search->text);
    const int failure = msy_wc_read_file(dir_fd, search->name, &search->text);
    if (failure == ENOENT || failure == ENAMETOOLONG || failure == EINVAL) {
        return false;
    }
    (void)snprintf(search->name, sizeof search->name, MSY_WC_WORK_NAME "/%.*s/record", (int)len,
                   stem);
    return (failure != ELOOP && msy_wc_pin_parse(msy_buf_bytes(&search->text), "", &search->pin,
                                                 NULL) != MESHSYNC_E_TYPE) ||
           fstatat(dir_fd, search->name, &found, 0) == 0;
}

static int pin_insert(struct pin_search *search)
{
    struct msy_buf *paths = search->paths;
    const size_t len = strlen(search->path) + 1;
    size_t at = search->start;
    if (msy_buf_reserve(paths, len) != MESHSYNC_OK) {
        return ENOMEM;
    }
    while (at < paths->len && strcmp((char *)paths->data + at, search->path) < 0) {
        at += strlen((char *)paths->data + at) + 1;
    }
    memmove(paths->data + at + len, paths->data + at, paths->len - at);
    memcpy(paths->data + at, search->path, len);
    paths->len += len;
    return 0;
}

static bool pin_may_enter(struct pin_search *search, int dir_fd, const struct dirent *entry)
{
    const char *name = entry->d_name;
    struct stat found;
    if ((entry->d_type != DT_DIR && entry->d_type != DT_UNKNOWN) || strcmp(name, ".") == 0 ||
        strcmp(name, "..") == 0 || strcmp(name, ".git") == 0 ||
        strcmp(name, MSY_WC_WORK_NAME) == 0) {
        return false;
    }
    (void)snprintf(search->name, sizeof search->name, "%s/.git", name);
    return fstatat(dir_fd, search->name, &found, AT_SYMLINK_NOFOLLOW) != 0 && errno != EACCES &&
           !msy_wc_is_node(dir_fd, name) && !pin_is_at(search, dir_fd, name, strlen(name));
}

/* search->path has the directory's prefix, of `len` bytes. Returns an errno value. */
/* NOLINTNEXTLINE(misc-no-recursion) */
static int pin_search(struct pin_search *search, int dir_fd, const char *name, size_t len,
                      int depth)
{
    const size_t suffix = strlen(MSY_WC_PIN_SUFFIX);
    const int fd =
        openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | (depth > 0 ? O_NOFOLLOW : 0));
    DIR *directory = fd >= 0 ? fdopendir(fd) : NULL;
    if (directory == NULL) {
        msy_fs_close(fd);
        return depth > 0 && (errno == EACCES || errno == ENOENT || errno == ENOTDIR) ? 0 : errno;
    }
    int failure = depth > PIN_DEPTH_MAX ? ENAMETOOLONG : 0;
    errno = 0;
    for (const struct dirent *at; failure == 0 && (at = readdir(directory)) != NULL; errno = 0) {
        const size_t own = strlen(at->d_name);
        if (len + own + 2 > PATH_MAX) {
            continue;
        }
        memcpy(search->path + len, at->d_name, own + 1);
        if (own > suffix && strcmp(at->d_name + own - suffix, MSY_WC_PIN_SUFFIX) == 0 &&
            pin_is_at(search, fd, at->d_name, own - suffix)) {
            failure = pin_insert(search);
        } else if (pin_may_enter(search, fd, at)) {
            search->path[len + own] = '/';
            failure = pin_search(search, fd, at->d_name, len + own + 1, depth + 1);
        }
    }
    failure = failure != 0 ? failure : errno;
    (void)closedir(directory);
    return failure;
}

meshsync_status msy_wc_pin_find_all(const char *directory, struct msy_buf *paths,
                                    meshsync_error *error)
{
    char shown[MSY_WC_SHOWN_BYTES];
    struct pin_search *search = msy_new(paths->alloc, sizeof *search);
    int failure = ENOMEM;
    if (search != NULL) {
        const int len =
            strcmp(directory, ".") == 0 ? 0 : snprintf(search->path, PATH_MAX, "%s/", directory);
        search->paths = paths;
        search->start = paths->len;
        msy_buf_init(&search->text, paths->alloc, MSY_WC_PIN_BYTES_MAX);
        failure = pin_search(search, AT_FDCWD, directory, (size_t)len, 0);
        msy_buf_fini(&search->text);
    }
    msy_free(paths->alloc, search, sizeof *search);
    return failure == 0 ? MESHSYNC_OK
                        : msy_fs_fail(msy_wc_show(directory, shown), failure,
                                      "cannot search for pins", error);
}
