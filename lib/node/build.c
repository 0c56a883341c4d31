/* SPDX-License-Identifier: Apache-2.0 */
#include "node/build.h"

#include <pthread.h>
#include <stdio.h>

#include <meshsync/export.h>

#include <uv.h>

/* The preprocessor cannot print enum constants, so their numbers are repeated here. The asserts
 * check that they are equal. */
#include "log/log.h"
#include "secure/crypto.h"
#include "store/store.h"
#include "wire/change.h"
#include "wire/msgpack_check.h"

#define BUILD_TEXT(x) #x
#define BUILD_NUMBER(x) BUILD_TEXT(x)
#define BUILD_STORE 4
#define BUILD_CHANGE 1
#define BUILD_PROTOCOL 1
#define BUILD_STORE_TEXT BUILD_NUMBER(BUILD_STORE)
#define BUILD_CHANGE_TEXT BUILD_NUMBER(BUILD_CHANGE)
#define BUILD_PROTOCOL_TEXT BUILD_NUMBER(BUILD_PROTOCOL)

_Static_assert((int)MSY_SCHEMA_VERSION == BUILD_STORE, "the store's format moved on");
_Static_assert((int)MSY_CHANGE_VERSION == BUILD_CHANGE, "the change format moved on");

static pthread_once_t build_once = PTHREAD_ONCE_INIT;
static char build_text[512];

/* Writes the version text. For dynamically linked libraries it shows the loaded version, not that
 * of the headers. */
static void build_compose(void)
{
    int major = 0;
    int minor = 0;
    int patch = 0;
    msy_store_library(&major, &minor, &patch);
    (void)snprintf(build_text, sizeof build_text,
                   "{\"library\":\"" MESHSYNC_VERSION_STRING "\""
                   ",\"store_format\":" BUILD_STORE_TEXT ",\"change_format\":" BUILD_CHANGE_TEXT
                   ",\"protocol\":" BUILD_PROTOCOL_TEXT ",\"libuv\":\"%s\",\"lmdb\":\"%d.%d.%d\""
                   ",\"libsodium\":\"%s\",\"msgpack_c\":\"%s\"}",
                   uv_version_string(), major, minor, patch, msy_crypto_library(),
                   msy_mp_library());
}

const char *msy_build_info(void)
{
    (void)pthread_once(&build_once, build_compose); /* Fails only for a wrong argument. */
    return build_text;
}
