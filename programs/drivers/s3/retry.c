/* SPDX-License-Identifier: Apache-2.0 */
/* Repeats a request with exponential backoff, and with current credentials each time. */
#include "drivers/common/driver.h"
#include "drivers/s3/backoff.h"
#include "drivers/s3/client.h"
#include "drivers/s3/parent.h"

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
    const int64_t now_ms = driver_now_ms();
    if (client->failures++ == 0) {
        client->failing_since_ms = now_ms;
    }
    /* A server under load also drops connections, so one throttled answer sets the patience. */
    const int ms = s3_backoff_ms(&(struct s3_backoff){
        .failures = client->failures,
        .failing_ms = now_ms - client->failing_since_ms,
        .attempts = client->settings.attempts,
        .throttle_ms = client->reply.throttled > 0 ? client->request.throttle_ms : 0,
        .is_patient = client->request.patient != 0});
    return ms >= 0 && s3_wait(-1, ms) == S3_ELAPSED;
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
