/* SPDX-License-Identifier: Apache-2.0 */
/* Puts meshnode-decode between a broker's source and the node, if the settings need it. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "drivers/common/broker.h"

bool broker_is_decoder_setting(const char *key)
{
    return strncmp(key, "registry_", 9) == 0 || strcmp(key, "envelope") == 0 ||
           strcmp(key, "key_field") == 0 || strcmp(key, "key_format") == 0 ||
           strcmp(key, "unavailable_value") == 0;
}

static _Noreturn void decoder_exec(void)
{
    static const char name[] = "meshnode-decode";
    static char path[PATH_MAX + sizeof name];
    char *slash = readlink("/proc/self/exe", path, PATH_MAX) > 0 ? strrchr(path, '/') : NULL;
    if (slash != NULL) {
        memcpy(slash + 1, name, sizeof name);
        (void)execl(path, name, (char *)NULL);
    }
    (void)execlp(name, name, (char *)NULL);
    driver_fail(DRIVER_FATAL, "cannot run %s: %s; install it beside the driver, or in PATH", name,
                strerror(errno));
}

bool broker_start_decoder(struct driver *driver)
{
    bool wanted = false;
    for (size_t i = 0; driver->is_source && i < driver->settings_count; i++) {
        if (broker_is_decoder_setting(driver->settings[i].key)) {
            wanted = driver->settings[i].used = true;
        }
    }
    if (!wanted) {
        return false;
    }
    int ends[2];
    const pid_t parent = getpid();
    const pid_t child = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (child < 0 || dup2(ends[child == 0], child == 0 ? STDOUT_FILENO : STDIN_FILENO) < 0) {
        driver_fail(DRIVER_RETRY, "cannot start the decoder: %s", strerror(errno));
    }
    if (child > 0) { /* The node then sees an exit only after the last line is decoded. */
        decoder_exec();
    }
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent) {
        _exit(DRIVER_RETRY);
    }
    (void)close(ends[0]);
    (void)close(ends[1]);
    text_printf(&driver->out, "%s\n", driver->in.data); /* The node's first line. */
    driver_flush(driver);
    return true;
}
