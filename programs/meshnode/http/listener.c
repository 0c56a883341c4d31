/* SPDX-License-Identifier: Apache-2.0 */
/* Loads libmicrohttpd, and runs its servers on sockets that are bound here. */
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "http/syntax.h"
#include "http/transport.h"

#define LIBRARY_NAME "libmicrohttpd.so.12"
/* In the Python package, this empty library links the package's own copy: see mk/python.mk. */
#define LIBRARY_STUB "$ORIGIN/libmeshnode-http.so"
#define TLS_PRIORITIES "NORMAL:-VERS-TLS1.0:-VERS-TLS1.1"

enum {
    /* Connections that are accepted only to be told 503. */
    LISTENER_SURPLUS_MIN = 32,
    LISTENER_BUFFER_BYTES = 32 * 1024, /* For each connection. Each request clears it. */
    /* With more unsent bytes in the kernel, a slow reader would seem idle for a long time. */
    LISTENER_UNSENT_BYTES_MAX = 128 * 1024
};

struct http_listener {
    struct MHD_Daemon *daemon;
    struct http_handler handler;
    int fd;
    struct connections connections;
    char address[INET6_ADDRSTRLEN + sizeof "[]:65535"];
    http_page_fn serve;
    void *user;
};

struct http_functions mhd;
static bool library_loaded;

static bool library_find(void *library, const char *name, void *function)
{
    void *symbol = dlsym(library, name);
    memcpy(function, (const void *)&symbol, sizeof symbol);
    return symbol != NULL;
}

static void library_load_once(void)
{
    /* A binary that is shipped with its libraries links this one, perhaps under another name. */
    const bool linked = dlsym(RTLD_DEFAULT, "MHD_start_daemon") != NULL;
    void *library = dlopen(linked ? NULL : LIBRARY_STUB, RTLD_NOW);
    library = library != NULL ? library : dlopen(LIBRARY_NAME, RTLD_NOW);
    library_loaded = library != NULL;
#define LIBRARY_FIND(name)                                                                         \
    library_loaded = library_loaded && library_find(library, "MHD_" #name, (void *)&mhd.name);
    HTTP_FUNCTIONS(LIBRARY_FIND)
}

static enum MHD_Result listener_step(void *user, struct MHD_Connection *connection,
                                     const char *path, const char *method, const char *version,
                                     const char *data, size_t *len, void **state)
{
    const struct http_listener *listener = user;
    /* Both point into the request line. listener_begin() has received the whole target. */
    const size_t between = (uintptr_t)version - (uintptr_t)path - 1;
    const struct http_call call = {.connection = connection,
                                   .method = method,
                                   .version = version,
                                   .target_bytes = between < LISTENER_BUFFER_BYTES ? between : 0,
                                   .body = {(const uint8_t *)data, *len}};
    *len = 0;
    return *state != NULL && listener->handler.step(*state, &call) ? MHD_YES : MHD_NO;
}

static void *listener_begin(void *user, const char *target, struct MHD_Connection *connection)
{
    const struct http_listener *listener = user;
    return http_connection_entry(connection) == NULL
               ? NULL
               : listener->handler.begin(listener->handler.user, target != NULL ? target : "");
}

static void listener_end(void *user, struct MHD_Connection *connection, void **state,
                         enum MHD_RequestTerminationCode reason)
{
    const struct http_listener *listener = user;
    (void)reason;
    (void)mhd.set_connection_option(connection, MHD_CONNECTION_OPTION_TIMEOUT,
                                    (unsigned)HTTP_IDLE_S_MAX);
    if (*state != NULL) {
        listener->handler.end(*state);
        connection_end_request(http_connection_entry(connection));
        *state = NULL;
    }
}

/* The library reports the end of a connection before it closes the socket. */
static void listener_count(void *user, struct MHD_Connection *connection, void **context,
                           enum MHD_ConnectionNotificationCode code)
{
    struct http_listener *listener = user;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        const int fd =
            mhd.get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
        *context = connection_add(
            &listener->connections, fd,
            mhd.get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr);
    } else if (*context != NULL) {
        connection_remove(*context);
    }
}

struct connection *http_connection_entry(struct MHD_Connection *connection)
{
    return mhd.get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

void http_connection_touch(struct MHD_Connection *connection)
{
    (void)mhd.set_connection_option(connection, MHD_CONNECTION_OPTION_TIMEOUT, 0U);
    (void)mhd.set_connection_option(connection, MHD_CONNECTION_OPTION_TIMEOUT,
                                    (unsigned)HTTP_STALL_S_MAX);
}

/* By default, glibc raises these limits until each thread's heap keeps a whole freed request. */
static void listener_limit_idle_heaps(void)
{
#ifdef M_MMAP_THRESHOLD
    (void)mallopt(M_MMAP_THRESHOLD, 2 << 20);
    (void)mallopt(M_TRIM_THRESHOLD, 4 << 20);
#endif
}

bool http_transport_check(const char *cert, const char *key, char message[CLI_MESSAGE_BYTES_MAX])
{
    listener_limit_idle_heaps();
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, library_load_once);
    if (!library_loaded) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX,
                       "cannot load " LIBRARY_NAME "; install it (on Debian: libmicrohttpd12)");
        return false;
    }
    if (cert == NULL) {
        return true;
    }
    struct MHD_Daemon *trial = mhd.start_daemon(
        MHD_USE_TLS | MHD_USE_NO_LISTEN_SOCKET, 0, NULL, NULL, listener_step, NULL,
        MHD_OPTION_HTTPS_MEM_CERT, cert, MHD_OPTION_HTTPS_MEM_KEY, key, MHD_OPTION_END);
    if (trial == NULL) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX,
                       "cannot use cert_file and key_file: expected a PEM certificate and its "
                       "private key without a passphrase");
        return false;
    }
    mhd.stop_daemon(trial);
    return true;
}

/* Sets errno on failure. */
static bool listener_bind(struct http_listener *listener, const char *text)
{
    const int on = 1;
    const int unsent = LISTENER_UNSENT_BYTES_MAX;
    union http_address address;
    char host[INET6_ADDRSTRLEN] = "";
    (void)http_address_parse(text, &address); /* It has been checked. */
    const bool v6 = address.any.sa_family == AF_INET6;
    socklen_t len = v6 ? sizeof address.v6 : sizeof address.v4;
    const int fd = socket(address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    listener->fd = fd;
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        bind(fd, &address.any, len) != 0 || listen(fd, SOMAXCONN) != 0 ||
        getsockname(fd, &address.any, &len) != 0) {
        return false;
    }
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, sizeof unsent); /* Optional. */
    (void)inet_ntop(address.any.sa_family,
                    v6 ? (void *)&address.v6.sin6_addr : (void *)&address.v4.sin_addr, host,
                    sizeof host);
    (void)snprintf(listener->address, sizeof listener->address, v6 ? "[%s]:%u" : "%s:%u", host,
                   (unsigned)ntohs(address.v4.sin_port));
    return true;
}

/* A client without a pool limit, such as Node's fetch, connects once for each request of a burst.
 * It can safely repeat a write after 503, but not after a closed connection. Most descriptors must
 * remain for the store and its peers. */
static unsigned listener_surplus(const struct http_listener *listener)
{
    struct rlimit files;
    if (listener->serve != NULL || getrlimit(RLIMIT_NOFILE, &files) != 0) {
        return LISTENER_SURPLUS_MIN;
    }
    return files.rlim_cur / 8 < HTTP_SURPLUS_MAX ? (unsigned)(files.rlim_cur / 8)
                                                 : HTTP_SURPLUS_MAX;
}

/* The handlers decode the target. libmicrohttpd 1.0 would refuse %00, which a key may contain. */
static size_t listener_keep_escapes(void *user, struct MHD_Connection *connection, char *text)
{
    (void)user;
    (void)connection;
    return strlen(text);
}

static struct MHD_Daemon *listener_start(struct http_listener *listener)
{
    const struct http_handler *handler = &listener->handler;
    const bool tls = handler->cert != NULL;
    const unsigned flags = MHD_USE_THREAD_PER_CONNECTION | MHD_USE_POLL_INTERNAL_THREAD |
                           MHD_USE_ITC | (tls ? MHD_USE_TLS : 0);
    const unsigned limit = HTTP_CONNECTIONS_MAX + listener_surplus(listener);
    listener->connections = (struct connections){.lock = PTHREAD_MUTEX_INITIALIZER, .limit = limit};
    /* clang-format off */
    return mhd.start_daemon(flags, 0, NULL, NULL, listener_step, listener,
        MHD_OPTION_LISTEN_SOCKET, listener->fd,
        MHD_OPTION_CONNECTION_LIMIT, limit + HTTP_CLOSING_MAX,
        MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)HTTP_IDLE_S_MAX,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)LISTENER_BUFFER_BYTES,
        MHD_OPTION_URI_LOG_CALLBACK, listener_begin, listener,
        MHD_OPTION_UNESCAPE_CALLBACK, listener_keep_escapes, NULL,
        MHD_OPTION_NOTIFY_COMPLETED, listener_end, listener,
        MHD_OPTION_NOTIFY_CONNECTION, listener_count, listener,
        tls ? MHD_OPTION_HTTPS_MEM_CERT : MHD_OPTION_END, handler->cert,
        MHD_OPTION_HTTPS_MEM_KEY, handler->key,
        MHD_OPTION_HTTPS_PRIORITIES, TLS_PRIORITIES,
        MHD_OPTION_END);
    /* clang-format on */
}

static struct http_listener *listener_open(const struct http_listener *model, const char *address,
                                           const struct http_listener *previous,
                                           char message[CLI_MESSAGE_BYTES_MAX])
{
    bool loopback = false;
    if (!http_address_check(address, &loopback, message) ||
        !http_transport_check(NULL, NULL, message)) {
        return NULL;
    }
    struct http_listener *listener = malloc(sizeof *listener);
    if (listener == NULL) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "out of memory");
        return NULL;
    }
    *listener = *model;
    listener->handler.user = model->serve != NULL ? listener : model->handler.user;
    if (previous != NULL) {
        listener->fd = fcntl(previous->fd, F_DUPFD_CLOEXEC, 0);
        memcpy(listener->address, previous->address, sizeof listener->address);
    }
    if (previous != NULL ? listener->fd >= 0 : listener_bind(listener, address)) {
        listener->daemon = listener_start(listener);
        /* The library closes the socket when it cannot start its thread. */
        listener->fd = listener->daemon != NULL ? listener->fd : -1;
    }
    if (listener->daemon == NULL) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX,
                       "cannot listen on %.64s: %s; choose another address", address,
                       strerror(errno));
        http_listener_close(listener);
        return NULL;
    }
    return listener;
}

struct http_listener *http_listen(const char *address, const struct http_listener *previous,
                                  const struct http_handler *handler,
                                  char message[CLI_MESSAGE_BYTES_MAX])
{
    return listener_open(&(struct http_listener){.handler = *handler}, address, previous, message);
}

const char *http_listener_address(const struct http_listener *listener)
{
    return listener->address;
}

void http_listener_close(struct http_listener *listener)
{
    if (listener == NULL) {
        return;
    }
    if (listener->daemon != NULL) {
        (void)mhd.quiesce_daemon(listener->daemon); /* A successor may share the socket. */
        mhd.stop_daemon(listener->daemon);
    }
    if (listener->fd >= 0) {
        (void)close(listener->fd);
    }
    free(listener);
}

/* ---- Pages ---- */

struct page_request {
    const struct http_listener *listener;
    char path[];
};

static void *page_begin(void *user, const char *target)
{
    const size_t len = strcspn(target, "?");
    struct page_request *request = calloc(1, sizeof *request + len + 1);
    if (request != NULL) {
        request->listener = user;
        memcpy(request->path, target, len);
    }
    return request;
}

/* Answering the first call closes the connection, so no body is ever read. */
static bool page_step(void *state, const struct http_call *call)
{
    const struct page_request *request = state;
    const char *accept = mhd.lookup_connection_value(call->connection, MHD_HEADER_KIND, "Accept");
    struct http_page page = {.status = 405, .type = "text/plain"};
    if (strcmp(call->method, "GET") == 0 || strcmp(call->method, "HEAD") == 0) {
        request->listener->serve(request->listener->user, request->path,
                                 accept != NULL ? accept : "", &page);
        if (page.body == NULL) {
            return false;
        }
    }
    struct MHD_Response *response =
        mhd.create_response_from_buffer(page.len, page.body, MHD_RESPMEM_MUST_COPY);
    const bool good = response != NULL &&
                      mhd.add_response_header(response, "Content-Type", page.type) &&
                      mhd.add_response_header(response, "X-Content-Type-Options", "nosniff") &&
                      mhd.add_response_header(response, "Allow", "GET, HEAD") &&
                      mhd.queue_response(call->connection, page.status, response);
    mhd.destroy_response(response);
    free(page.body);
    return good;
}

struct http_listener *http_listen_pages(const char *address, http_page_fn serve, void *user,
                                        char message[CLI_MESSAGE_BYTES_MAX])
{
    const struct http_listener model = {
        .handler = {.begin = page_begin, .step = page_step, .end = free},
        .serve = serve,
        .user = user};
    return listener_open(&model, address, NULL, message);
}
