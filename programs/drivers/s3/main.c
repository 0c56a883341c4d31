/* SPDX-License-Identifier: Apache-2.0 */
/* meshnode-s3, which makes S3 requests for meshnode, one at a time. See bucket/protocol.h. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/date.h"
#include "drivers/common/driver.h"
#include "drivers/s3/client.h"
#include "drivers/s3/parent.h"

static meshsync_status (*const operations[BUCKET_OPERATIONS])(struct s3_client *) = {
    [BUCKET_PUT] = s3_put,
    [BUCKET_GET] = s3_get,
    [BUCKET_REMOVE] = s3_remove,
    [BUCKET_LIST] = s3_list,
    [BUCKET_BEGIN] = s3_begin,
    [BUCKET_PART] = s3_part,
    [BUCKET_COMPLETE] = s3_complete,
    [BUCKET_ABORT] = s3_abort,
    [BUCKET_LIST_DELETED] = s3_list_deleted};

/* LMDB, for one, leaves its data file open across exec. */
static void close_inherited(void)
{
#ifdef SYS_close_range
    if (syscall(SYS_close_range, STDERR_FILENO + 1, ~0U, 0) == 0) {
        return;
    }
#endif
    for (long fd = sysconf(_SC_OPEN_MAX); fd > STDERR_FILENO; fd--) {
        (void)close((int)fd);
    }
}

/* Undoes what the process has inherited, and returns the descriptor of the shared memory. */
static int prepare_process(void)
{
    int type = 0;
    socklen_t len = sizeof type;
    sigset_t none;
    if (getsockopt(STDIN_FILENO, SOL_SOCKET, SO_TYPE, &type, &len) != 0 || type != SOCK_SEQPACKET) {
        driver_fail(DRIVER_FATAL, "meshnode-s3 is started by meshnode; give that an s3:// URL");
    }
    close_inherited();
    (void)unsetenv("NOTIFY_SOCKET"); /* A credential_process must not report to systemd. */
    (void)unsetenv("MESHNODE_DIR");
    /* Signals to the process group are meant for meshnode, whose end then ends this process. */
    (void)signal(SIGINT, SIG_IGN);
    (void)signal(SIGHUP, SIG_IGN);
    (void)signal(SIGTERM, SIG_IGN);
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGCHLD, SIG_DFL);
    (void)signal(SIGALRM, SIG_DFL);
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    const int memory_fd = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (memory_fd < 0 || dup2(STDERR_FILENO, STDOUT_FILENO) < 0) {
        driver_fail(DRIVER_RETRY, "meshnode-s3: cannot take its memory: %s", strerror(errno));
    }
    return memory_fd;
}

static void map_memory(struct s3_client *client, int fd)
{
    static size_t mapped;
    struct stat about;
    if (client->memory != NULL && client->request.len <= mapped) {
        return;
    }
    if (client->memory != NULL) {
        (void)munmap(client->memory, mapped);
    }
    mapped = fstat(fd, &about) == 0 ? (size_t)about.st_size : 0;
    client->memory = mmap(NULL, mapped, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (client->memory == MAP_FAILED || mapped < client->request.len) {
        driver_fail(DRIVER_RETRY, "meshnode-s3: cannot map its memory: %s", strerror(errno));
    }
}

/* Aborts the upload that meshnode left behind, whose parts would take space forever. */
static void abort_orphan(struct s3_client *client)
{
    struct bucket_request *request = &client->request;
    if (request->operation == BUCKET_BEGIN && client->reply.token[0] != '\0') {
        memcpy(request->token, client->reply.token, sizeof request->token);
    } else if (request->operation != BUCKET_PART && request->operation != BUCKET_COMPLETE) {
        return;
    }
    s3_outlive_parent();
    request->patient = 0;
    (void)s3_abort(client); /* Nobody is left to tell. */
}

/* Prints the settings and the keys for a URL, which the Python package gives to other libraries. */
static int print_settings(struct s3_client *client, const char *url)
{
    struct s3_credentials *keys = &client->credentials;
    struct text out = {.len = 0};
    meshsync_status status = msy_bucket_url_parse(url, &client->request.url, &client->reply.error);
    for (bool tries = status == MESHSYNC_OK; tries;
         tries = status != MESHSYNC_OK && s3_retry(client)) {
        client->next = S3_GIVE_UP;
        status = s3_prepare(client);
    }
    const struct s3_pair fields[] = {
        {"problem", status != MESHSYNC_OK ? client->reply.error.message : ""},
        {"endpoint", client->settings.url.endpoint},
        {"region", client->settings.url.region},
        {"source", keys->source != NULL ? keys->source : ""},
        {"AWS_ACCESS_KEY_ID", text_str(&keys->id)},
        {"AWS_SECRET_ACCESS_KEY", text_str(&keys->secret)},
        {"AWS_SESSION_TOKEN", text_str(&keys->token)}};
    text_printf(&out, "{\"configured\":%d,\"lacks_source\":%d,\"renew_ms\":%jd", client->configured,
                client->lacks_source, (intmax_t)keys->renew_ms);
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        text_printf(&out, ",\"%s\":", fields[i].name);
        text_add_quoted(&out, span_of(fields[i].value));
    }
    const bool failed = printf("%s}\n", text_str(&out)) < 0 || fflush(stdout) != 0;
    text_fini(&out);
    return failed;
}

/* Returns 0 unless the last response has a usable time in this header. */
static uint64_t response_time_ms(struct s3_client *client, enum s3_field field)
{
    uint64_t ms = 0;
    return msy_date_parse(s3_field(&client->response, field), &ms) && ms <= BUCKET_TIME_MS_MAX ? ms
                                                                                               : 0;
}

int main(int argc, char **argv)
{
    static struct s3_client client;
    static char message[sizeof client.request + 1];
    const bool resolves = argc == 3 && strcmp(argv[1], "--resolve") == 0;
    const int memory_fd = resolves ? -1 : prepare_process();
    if (sodium_init() < 0 || curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK ||
        (client.curl = curl_easy_init()) == NULL) {
        driver_fail(DRIVER_RETRY, "meshnode-s3: cannot set up libcurl");
    }
    if (resolves) {
        (void)signal(SIGCHLD, SIG_DFL);
        _exit(print_settings(&client, argv[2]));
    }
    ssize_t len = 0;
    while ((len = recv(STDIN_FILENO, message, sizeof message, 0)) > 0) {
        if (!msy_bucket_request_read(message, (size_t)len, &client.request)) {
            driver_fail(DRIVER_FATAL, "meshnode-s3 belongs to another release than meshnode; "
                                      "install matching ones");
        }
        map_memory(&client, memory_fd);
        client.reply = (struct bucket_reply){.protocol = BUCKET_PROTOCOL};
        client.reply.error.status = operations[client.request.operation](&client);
        client.reply.date_ms = response_time_ms(&client, S3_DATE);
        client.reply.modified_ms = response_time_ms(&client, S3_LAST_MODIFIED);
        if (send(STDIN_FILENO, &client.reply, sizeof client.reply, MSG_NOSIGNAL) < 0) {
            break;
        }
    }
    abort_orphan(&client);
    _exit(0); /* A name lookup may still be running. */
}
