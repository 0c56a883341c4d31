/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the JSON text that lists the versions of the library, its formats and its dependencies. */
#include "node/build_info.h"

#include <pthread.h>
#include <stdio.h>

#include <meshsync/export.h>

#include <uv.h>

#include "secure/crypto.h"
#include "state/state.h"
#include "store/store.h"
#include "wire/change.h"
#include "wire/msgpack_check.h"

enum { BUILD_PROTOCOL = 1 };

static pthread_once_t build_once = PTHREAD_ONCE_INIT;
static char build_text[512];

/* Fills build_text. For a dynamically linked dependency, reports the version that was loaded, not
 * the version of the headers. */
static void build_compose(void)
{
    int major = 0;
    int minor = 0;
    int patch = 0;
    msy_store_library(&major, &minor, &patch);
    (void)snprintf(build_text, sizeof build_text,
                   "{\"library\":\"" MESHSYNC_VERSION_STRING "\""
                   ",\"store_format\":%d,\"change_format\":%d,\"space_version\":%d,\"protocol\":%d"
                   ",\"libuv\":\"%s\",\"lmdb\":\"%d.%d.%d\""
                   ",\"libsodium\":\"%s\",\"msgpack_c\":\"%s\"}",
                   MSY_SCHEMA_VERSION_MAX, MSY_CHANGE_VERSION_MAX, MSY_SPACE_VERSION_MAX,
                   BUILD_PROTOCOL, uv_version_string(), major, minor, patch, msy_crypto_library(),
                   msy_mp_library());
}

const char *msy_build_info(void)
{
    (void)pthread_once(&build_once, build_compose); /* Fails only for an invalid argument. */
    return build_text;
}
