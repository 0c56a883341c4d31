/* SPDX-License-Identifier: Apache-2.0 */
/* Repeats a request with exponential backoff, and with current credentials each time. */
#include <sodium.h>

#include "drivers/common/driver.h"
#include "drivers/s3/client.h"
#include "drivers/s3/parent.h"

enum { PAUSE_MS_MIN = 100, PAUSE_MS_MAX = 10 * 1000 };

/* Their pauses total up to 3 s and 2 min. The time also ends a series of slow failures. */
static const struct patience {
    uint32_t attempts;
    int64_t ms;
} brief = {6, 5 * 1000}, patient = {18, 5 * 60 * 1000};

void s3_progressed(struct s3_client *client)
{
    client->failures = client->fixed = 0;
}

meshsync_status s3_prepare(struct s3_client *client)
{
    const struct bucket_url *url = &client->request.url;
    meshsync_error *error = &client->reply.error;
    meshsync_status status = s3_profile_load(&client->profile, url, error);
    if (status == MESHSYNC_OK && !client->configured) {
        status = s3_settings_resolve(&client->settings, url, &client->profile, error);
        client->configured = status == MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? s3_credentials_update(client) : status;
}

meshsync_status s3_attempt(struct s3_client *client, const struct s3_call *call)
{
    client->next = S3_GIVE_UP;
    s3_response_clear(&client->response);
    meshsync_status status = s3_prepare(client);
    if (status == MESHSYNC_OK) {
        status = s3_exchange(client, call);
        status = status == MESHSYNC_OK ? s3_verdict(client, call) : status;
    }
    const long http = client->response.status;
    client->reply.outage =
        http < 200 || (http >= 502 && http <= 504) || s3_is_error(client, 404, "NoSuchBucket");
    /* A long transfer outlasts its credentials, and their file may be renewed a little late. */
    if (status == MESHSYNC_E_REFUSED && client->next == S3_GIVE_UP &&
        client->request.patient != 0 && !s3_field_is(&client->response, S3_CODE, "AccessDenied")) {
        client->next = S3_BACK_OFF;
    }
    return status;
}

static bool retry_pause(struct s3_client *client)
{
    const struct patience *patience = client->request.patient != 0 ? &patient : &brief;
    const uint32_t chosen = client->settings.attempts;
    const int64_t now_ms = driver_now_ms();
    if (client->failures++ == 0) {
        client->failing_since_ms = now_ms;
    }
    if (chosen != 0 ? client->failures >= chosen
                    : client->failures >= patience->attempts ||
                          now_ms - client->failing_since_ms >= patience->ms) {
        return false;
    }
    uint32_t ms = PAUSE_MS_MIN;
    for (uint32_t i = 1; i < client->failures; i++) {
        ms = ms < PAUSE_MS_MAX / 2 ? 2 * ms : PAUSE_MS_MAX;
    }
    return s3_wait(-1, (int)(ms - randombytes_uniform(ms / 2))) == S3_ELAPSED;
}

bool s3_retry(struct s3_client *client)
{
    const bool again =
        client->next == S3_REPEAT || (client->next == S3_BACK_OFF && retry_pause(client));
    client->reply.retries += again;
    return again;
}

meshsync_status s3_perform(struct s3_client *client, const struct s3_call *call)
{
    meshsync_status status;
    s3_progressed(client);
    do {
        status = s3_attempt(client, call);
    } while (status != MESHSYNC_OK && s3_retry(client));
    return status;
}
