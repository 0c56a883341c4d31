/* SPDX-License-Identifier: Apache-2.0 */
/* Answers the requests with which clients of the Hugging Face Hub list and download files. */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/internal_collections.h"
#include "http/gateway.h"
#include "http/listener.h"

#define HUB_FORM "application/x-www-form-urlencoded"

enum {
    HUB_ITEMS_MAX = 10000,    /* In one page. Most repositories then need no second one. */
    HUB_SIBLINGS_MAX = 100000 /* Older clients fail without the list, and cannot page. */
};

static bool hub_admit(struct request *request)
{
    if (!gateway_parse(request, strlen("/hf")) || !request_admit_bearer(request)) {
        return false;
    }
    if (strcmp(request->method, "POST") == 0 && hub_path_may_post(&request->target)) {
        request->flags |= ROUTE_BODY;
        return true;
    }
    return strcmp(request->method, "GET") == 0 ||
           request_refuse(request, 403,
                          "Hub access is read-only; use 'meshnode push', the dashboard or /v1");
}

/* Returns true if the client has a cached answer to fall back on. A refusal can precede the parsing
 * of the route, so this also accepts a few targets that only resemble such a request. */
static bool hub_may_be_cached(const struct request *request, bool is_api)
{
    return is_api ? strstr(request->sent, "/revision/") != NULL ||
                        strstr(request->sent, "/tree/") != NULL
                  : request->head;
}

/* huggingface_hub answers from its cache after any error but a missing revision or file, whatever
 * the status. Its resolve_revision() ignores the code, and does so after a status from 500 on.
 * A response to HEAD has no body, so a header repeats the message. */
static bool hub_respond_error(struct request *request, unsigned status, const char *message)
{
    const struct gateway *gateway = request->gateway;
    const bool is_api = strncmp(request->sent, "/hf/api/", strlen("/hf/api/")) == 0;
    const bool is_route = status != 501;
    const bool lacks_file = gateway->code == gateway->protocol->no_file;
    const char *code = is_route && !lacks_file && hub_may_be_cached(request, is_api)
                           ? gateway->protocol->no_version
                           : gateway->code;
    status = is_route && is_api && status >= 500 ? 424 : status;
    json_t *body = json_pack("{s:s}", "error", message);
    char plain[2 * CLI_MESSAGE_BYTES_MAX] = "";
    for (size_t i = 0; i < sizeof plain - 1 && message[i] != '\0'; i++) {
        plain[i] = (char)(message[i] >= ' ' && message[i] <= '~' ? message[i] : '?');
    }
    if (body == NULL) {
        return false;
    }
    json_print(&request->ctx.io, body);
    json_decref(body);
    return respond_output(request, status,
                          (const char *[]){"Content-Type", "application/json", "X-Error-Code", code,
                                           "X-Error-Message", plain, "X-Repo-Commit",
                                           gateway->commit[0] != '\0' ? gateway->commit : NULL,
                                           NULL});
}

static void hub_print_text(struct request *request, const char *text, size_t len)
{
    json_t *json = json_stringn(text, len);
    if (json != NULL) {
        json_print(&request->ctx.io, json);
    } else if (utf8_valid((const uint8_t *)text, len)) {
        (void)gateway_check(request, MESHSYNC_E_NO_MEMORY);
    } else {
        (void)request_refuse(request, 409,
                             "the name '%.200s' is not UTF-8; rename the file, or use S3", text);
    }
    json_decref(json);
}

static bool hub_list(struct request *request, const struct hub_path *path)
{
    struct gateway *gateway = request->gateway;
    struct file_listing *listing = &gateway->listing;
    const char *recursive = http_parameter(&request->target, "recursive");
    const char *limit = http_parameter(&request->target, "limit");
    const size_t len = strlen(path->path);
    uint64_t count = HUB_ITEMS_MAX;
    if (len >= MESHSYNC_FILE_PATH_BYTES_MAX ||
        (limit != NULL && (!parse_u64(limit, HUB_ITEMS_MAX, &count) || count == 0))) {
        return request_refuse(request, 400, "the path is too long, or limit is not 1 to %d",
                              HUB_ITEMS_MAX);
    }
    (void)stpcpy(stpcpy(gateway->prefix, path->path),
                 len > 0 && path->path[len - 1] != '/' ? "/" : "");
    const bool is_deep =
        path->action == HUB_INFO ||
        (recursive != NULL && (strcasecmp(recursive, "true") == 0 || strcmp(recursive, "1") == 0));
    listing->prefix = gateway->prefix;
    listing->after = "";
    listing->delimiter = is_deep ? "" : "/";
    listing->count_max = (size_t)count;
    listing->hlc = gateway->revision.hlc;
    return gateway_open_collection(request, gateway->collection) &&
           gateway_resume(request, http_parameter(&request->target, "cursor")) &&
           gateway_check(request,
                         listing_add_files(listing, &gateway->reading, gateway->collection, ""));
}

static void hub_print_head(struct request *request, const struct hub_path *path)
{
    const struct gateway *gateway = request->gateway;
    char id[MSY_DATA_SET_NAME_BYTES + MSY_WC_NAME_BYTES];
    (void)snprintf(id, sizeof id, "%s/%s", path->space,
                   path->collection != NULL ? path->collection : "");
    io_text(&request->ctx.io, "{\"id\":");
    hub_print_text(request, id, strlen(path->collection != NULL ? id : path->space));
    io_printf(&request->ctx.io,
              ",\"sha\":\"%s\",\"private\":true,\"tags\":[],\"downloads\":0,\"likes\":0",
              gateway->commit);
}

/* Prints the files page by page. Returns false after an error, or if they are too many. */
static bool hub_print_siblings(struct request *request)
{
    struct gateway *gateway = request->gateway;
    struct file_listing *listing = &gateway->listing;
    struct io *io = &request->ctx.io;
    io_text(io, ",\"siblings\":[");
    for (size_t count = 0; request->code == CLI_EXIT_DONE;) {
        for (size_t i = 0; i < listing->page.count; i++) {
            const struct listed *item = listing->page.at[i];
            io_printf(io, "%s{\"size\":%" PRIu64 ",\"rfilename\":", count++ > 0 ? "," : "",
                      item->bytes);
            hub_print_text(request, item->name, strlen(item->name));
            io_text(io, "}");
            if (count > HUB_SIBLINGS_MAX || request->out.len > HTTP_BODY_BYTES_MAX / 2) {
                return false;
            }
        }
        if (!listing->has_more) {
            io_text(io, "]");
            return true;
        }
        listed_fini(&listing->page);
        listing->has_more = false;
        listing->links = 0;
        (void)gateway_check(request,
                            listing_add_files(listing, &gateway->reading, gateway->collection, ""));
    }
    return false;
}

/* Without "siblings", clients page through the tree. They would take a part for the whole. */
static void hub_print_info(struct request *request, const struct hub_path *path)
{
    hub_print_head(request, path);
    if (!hub_print_siblings(request) && request->code == CLI_EXIT_DONE) {
        io_discard(&request->ctx.io);
        request->out.len = 0;
        hub_print_head(request, path);
    }
    io_text(&request->ctx.io, "}");
}

/* Prints a file or, if `file` is NULL, a directory. */
static void hub_print_entry(struct request *request, const char *name, size_t len,
                            const struct listed *file)
{
    io_printf(&request->ctx.io, "%s{\"type\":\"%s\",\"size\":%" PRIu64 ",\"oid\":\"%s\",\"path\":",
              request->lines++ > 0 ? "," : "", file != NULL ? "file" : "directory",
              file != NULL ? file->bytes : 0, file != NULL ? file->id : request->gateway->commit);
    hub_print_text(request, name, len);
    if ((request->flags & ROUTE_BODY) != 0) { /* Clients take a file's time from paths-info. */
        const struct msy_revision *revision = &request->gateway->revision;
        const struct tm parts = gateway_calendar(revision->hlc);
        char date[64];
        (void)strftime(date, sizeof date, "%Y-%m-%dT%H:%M:%S", &parts);
        io_printf(&request->ctx.io,
                  ",\"lastCommit\":{\"id\":\"%s\",\"date\":\"%s.%03uZ\",\"title\":",
                  request->gateway->commit, date, (unsigned)((revision->hlc >> 16) % 1000));
        hub_print_text(request, revision->tag, strlen(revision->tag));
        io_text(&request->ctx.io, "}");
    }
    io_text(&request->ctx.io, "}");
}

static void hub_print_tree(struct request *request)
{
    const struct file_listing *listing = &request->gateway->listing;
    const char *previous = listing->after;
    io_text(&request->ctx.io, "[");
    for (size_t i = 0; i < listing->page.count && !request->ctx.io.broken; i++) {
        const struct listed *item = listing->page.at[i];
        for (const char *slash = strchr(item->name + strlen(listing->prefix), '/'); slash != NULL;
             slash = strchr(slash + 1, '/')) {
            const size_t len = (size_t)(slash - item->name);
            if (strncmp(previous, item->name, len + 1) != 0) {
                hub_print_entry(request, item->name, len, NULL);
            }
        }
        if (!item->is_prefix) {
            hub_print_entry(request, item->name, strlen(item->name), item);
        }
        previous = item->name;
    }
    io_text(&request->ctx.io, "]");
}

static bool hub_has_directory(struct request *request)
{
    struct gateway *gateway = request->gateway;
    struct links_target target;
    const size_t len = strlen(gateway->prefix);
    if (gateway->listing.page.count > 0 || len == 0) {
        return true;
    }
    gateway->prefix[len - 1] = '\0';
    const meshsync_status status =
        links_follow(&gateway->reading, gateway->collection, gateway->prefix, &target);
    return status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && !target.is_directory)
               ? request_refuse(gateway_code(request, gateway->protocol->no_file), 404,
                                "this version has no directory '%.200s'", gateway->prefix)
               : gateway_check(request, status);
}

/* As on the Hub, a path that does not exist has no entry. */
static bool hub_print_path(struct request *request, const char *name)
{
    struct gateway *gateway = request->gateway;
    struct links_target target = {.is_link = false};
    const meshsync_status status =
        links_follow(&gateway->reading, gateway->collection, name, &target);
    if (status == MESHSYNC_OK && target.is_directory) {
        hub_print_entry(request, name, strlen(name), NULL);
    } else if (status == MESHSYNC_OK && listing_is_file(&target.entry)) {
        struct listed file = {.bytes = value_length(&target.entry.value)};
        listing_file_id(&target.entry.value, file.id);
        hub_print_entry(request, name, strlen(name), &file);
    } else if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND &&
               status != MESHSYNC_E_INVALID) {
        return gateway_check(request, status);
    } else if (target.is_link) {
        return gateway_refuse_link(request, name);
    }
    meshsync_snapshot_release(gateway->reading.snapshot);
    return request->code == CLI_EXIT_DONE;
}

static bool hub_print_paths(struct request *request)
{
    const char *type = request->headers[HEADER_CONTENT_TYPE];
    char *form = request->body.data;
    bool is_valid = form == NULL || (strlen(form) == request->body.len && type != NULL &&
                                     strncasecmp(type, HUB_FORM, strlen(HUB_FORM)) == 0);
    io_text(&request->ctx.io, "[");
    for (size_t count = 0; is_valid && form != NULL;) {
        struct http_parameter field;
        is_valid = http_form_next(&form, &field) && strlen(field.value.data) == field.value.len;
        if (!is_valid || !http_text_is(field.name, "paths")) {
            continue;
        }
        is_valid = ++count <= HUB_ITEMS_MAX;
        if (is_valid && !hub_print_path(request, field.value.data)) {
            return false;
        }
    }
    io_text(&request->ctx.io, "]");
    return is_valid ||
           request_refuse(request, 400, "send up to %d fields named 'paths', as " HUB_FORM,
                          HUB_ITEMS_MAX);
}

/* Prints the aliases or the tags. One that is ambiguous or lacks its tag has no commit. */
static meshsync_status hub_print_names(struct request *request, bool are_aliases)
{
    struct gateway *gateway = request->gateway;
    struct reading *reading = &gateway->reading;
    struct io *io = &request->ctx.io;
    struct msy_revision revision;
    meshsync_tag tag = {.size = sizeof tag};
    const char *name = tag.name;
    char text[sizeof "refs/heads/" + sizeof tag.name];
    meshsync_status status = MESHSYNC_OK;
    for (size_t count = 0;
         (status = msy_revision_next(&gateway->set, &tag, &reading->error)) == MESHSYNC_OK;) {
        if ((tag.of[0] != '\0') != are_aliases) {
            continue;
        }
        io_printf(io, "%s{\"name\":", count++ > 0 ? "," : "");
        hub_print_text(request, name, strlen(name));
        io_text(io, ",\"ref\":");
        (void)snprintf(text, sizeof text, "refs/%s/%s", are_aliases ? "heads" : "tags", name);
        hub_print_text(request, text, strlen(text));
        if (msy_revision_find(&gateway->set, name, &revision, &reading->error) == MESHSYNC_OK) {
            io_printf(
                io, ",\"targetCommit\":\"%s\"}",
                sodium_bin2hex(text, sizeof text, revision.digest, GATEWAY_COMMIT_DIGITS / 2));
        } else {
            io_text(io, ",\"targetCommit\":null}");
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static bool hub_print_refs(struct request *request)
{
    io_text(&request->ctx.io, "{\"converts\":[],\"pullRequests\":[],\"branches\":[");
    meshsync_status status = hub_print_names(request, true);
    io_text(&request->ctx.io, "],\"tags\":[");
    status = status == MESHSYNC_OK ? hub_print_names(request, false) : status;
    io_text(&request->ctx.io, "]}");
    return gateway_check(request, status);
}

/* A client asks for this before it stores a token. */
static void hub_print_user(struct request *request)
{
    const char *name = request->token.name;
    io_text(&request->ctx.io, "{\"type\":\"user\",\"orgs\":[],\"name\":");
    hub_print_text(request, name, strlen(name));
    io_text(&request->ctx.io, ",\"auth\":{\"type\":\"access_token\",\"accessToken\":{"
                              "\"role\":\"read\",\"displayName\":");
    hub_print_text(request, name, strlen(name));
    io_text(&request->ctx.io, "}}}");
}

/* Checks that a repository exists in some version, for the routes that name none. */
static bool hub_has_repository(struct request *request)
{
    struct gateway *gateway = request->gateway;
    struct reading *reading = &gateway->reading;
    char name[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    meshsync_status status = MESHSYNC_OK;
    gateway->version = NULL;
    do {
        status = msy_revision_next_collection(reading->space, name, &reading->error);
    } while (status == MESHSYNC_OK &&
             (strcmp(name, gateway->collection) != 0 || msy_collection_is_reserved(name)));
    return gateway_check(request, status == MESHSYNC_E_END ? MESHSYNC_OK : status) &&
           gateway_is_complete(request) &&
           (status == MESHSYNC_OK ||
            request_refuse(gateway_code(request, gateway->protocol->no_collection), 404,
                           "'%s' has no collection '%.64s'", gateway->space, gateway->collection));
}

static void hub_put(void *file, const char *text, size_t len)
{
    (void)fwrite(text, 1, len, file);
}

/* A client sends its token to the next page's address, and a proxy may have ended TLS without
 * saying so. Plain HTTP is therefore safe only within the client's machine. */
static bool hub_is_plain(const struct request *request)
{
    const char *host = request->headers[HEADER_HOST];
    const char *proxy = request_header(request, "X-Forwarded-Proto");
    char address[64];
    char message[CLI_MESSAGE_BYTES_MAX];
    bool is_loopback = false;
    (void)snprintf(address, sizeof address, "%.*s:80", (int)http_host_length(host), host);
    return request->server->cert == NULL && (proxy == NULL || strcasecmp(proxy, "http") == 0) &&
           http_address_check(address, &is_loopback, message) && is_loopback;
}

/* Returns the Link header, which the caller frees. Clients need an absolute URL. It names the
 * commit, so that all pages show one version. */
static char *hub_link(struct request *request, const struct hub_path *path)
{
    const struct gateway *gateway = request->gateway;
    const char *const parts[] = {
        path->kind, path->space,     path->collection != NULL ? path->collection : MSY_WC_FILES,
        "tree",     gateway->commit, path->path};
    char *text = NULL;
    size_t len = 0;
    FILE *file = open_memstream(&text, &len);
    if (file == NULL) {
        return NULL;
    }
    (void)fprintf(file, "<http%s://%s/hf/api", hub_is_plain(request) ? "" : "s",
                  request->headers[HEADER_HOST]);
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        hub_put(file, "/", 1);
        http_escape_url(parts[i], "", hub_put, file);
    }
    (void)fprintf(file, "?recursive=%d&limit=%zu&cursor=%s>; rel=\"next\"",
                  gateway->listing.delimiter[0] == '\0', gateway->listing.count_max,
                  request->page.next);
    const bool has_failed = ferror(file) != 0;
    if (fclose(file) != 0 || has_failed) {
        free(text);
        return NULL;
    }
    return text;
}

static bool hub_open_version(struct request *request, const struct hub_path *path)
{
    if (!gateway_open_version(request, path->revision)) {
        return false;
    }
    if (path->action != HUB_INFO || !request->gateway->revision.moves) {
        return true;
    }
    reading_close(&request->gateway->reading);
    gateway_refresh(request);
    return gateway_open_version(request, path->revision);
}

static bool hub_open(struct request *request, struct hub_path *path)
{
    struct gateway *gateway = request->gateway;
    struct http_target *target = &request->target;
    const size_t at = hub_path_begin(target, path);
    /* Without a route, the first segment need not be a space. */
    const bool has_route = target->segments_count >= (path->action == HUB_FILE ? at + 3 : at);
    const char *next = at < target->segments_count ? target->segments[at].data : "";
    if (has_route && !gateway_open_space(request, path->space, next)) {
        return false;
    }
    const bool is_short = gateway->pushed != NULL && strcmp(next, gateway->pushed) != 0;
    const bool is_known = has_route && hub_path_end(target, at, is_short, path) &&
                          (path->action == HUB_PATHS) == ((request->flags & ROUTE_BODY) != 0);
    const bool is_own = gateway->pushed != NULL &&
                        (path->collection == NULL || strcmp(path->collection, MSY_WC_FILES) == 0 ||
                         strcmp(path->collection, gateway->pushed) == 0);
    gateway->collection = is_own ? gateway->pushed : path->collection;
    gateway->version = path->revision;
    gateway->path = path->path;
    if (is_known && gateway->set.is_project && !is_own) {
        return request_refuse(gateway_code(request, gateway->protocol->no_collection), 404,
                              "'%.64s' is a path, so name its repository '%.64s/files'",
                              path->space, path->space);
    }
    if (is_known && gateway->collection != NULL) {
        return path->action == HUB_REFS || path->action == HUB_ACCESS
                   ? hub_has_repository(request)
                   : hub_open_version(request, path);
    }
    if (has_route && !gateway_is_complete(request)) {
        return false;
    }
    return is_known ? request_refuse(gateway_code(request, gateway->protocol->no_space), 404,
                                     "'%s' is not a pushed path; name a repository as "
                                     "SPACE/COLLECTION",
                                     gateway->space)
                    : request_refuse(request, 501,
                                     "this route is not supported; this node lists and downloads "
                                     "the files of a pushed path or of SPACE/COLLECTION");
}

/* Answers the routes under /api/KIND. A failure is left in the request. */
static void hub_print(struct request *request, const struct hub_path *path)
{
    if (path->action == HUB_ACCESS) {
        io_text(&request->ctx.io, "{}");
    } else if (path->action == HUB_REFS) {
        (void)hub_print_refs(request);
    } else if (path->action == HUB_PATHS) {
        (void)(gateway_open_collection(request, request->gateway->collection) &&
               hub_print_paths(request));
    } else if (!hub_list(request, path)) {
        return;
    } else if (path->action == HUB_INFO) {
        hub_print_info(request, path);
    } else if (hub_has_directory(request) && gateway_suspend(request)) {
        hub_print_tree(request);
    }
}

static bool hub_respond(struct request *request)
{
    const struct gateway *gateway = request->gateway;
    const struct http_target *target = &request->target;
    struct hub_path path;
    char *link = NULL;
    if (target->segments_count == 2 && http_text_is(target->segments[0], "api") &&
        http_text_is(target->segments[1], "whoami-v2")) {
        hub_print_user(request);
        return gateway_send(request, (const char *[]){"Content-Type", "application/json", NULL});
    }
    if (!hub_open(request, &path)) {
        return respond_result(request);
    }
    if (path.action == HUB_FILE) {
        return gateway_open_file(request, gateway->collection, path.path)
                   ? download_send(request, path.path,
                                   (const char *[]){"X-Repo-Commit", gateway->commit, NULL})
                   : respond_result(request);
    }
    hub_print(request, &path);
    if (request->page.next != NULL && (link = hub_link(request, &path)) == NULL) {
        (void)gateway_check(request, MESHSYNC_E_NO_MEMORY);
    }
    const bool good = gateway_send(
        request, (const char *[]){"Content-Type", "application/json", "Link", link, NULL});
    free(link);
    return good;
}

const struct gateway_protocol gateway_hub = {
    .route = {.label = "hub", .command = "hub", .role = TOKEN_READ, .flags = ROUTE_WAITS},
    .admit = hub_admit,
    .respond = hub_respond,
    .respond_error = hub_respond_error,
    .etag_suffix = "",
    .no_space = "RepoNotFound",
    .no_version = "RevisionNotFound",
    .no_collection = "RepoNotFound",
    .no_file = "EntryNotFound"};
