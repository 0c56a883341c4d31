/* SPDX-License-Identifier: Apache-2.0 */
/* meshnode-nats, the driver for NATS JetStream. See docs/guides/connectors.md. */
#include <unistd.h>

#include "drivers/nats/jetstream.h"

int main(void)
{
    static struct driver driver;
    static struct broker broker;
    driver_start(&driver);
    broker_configure(&broker, &driver);
    if (driver.is_source) {
        jetstream_source(&broker);
    } else {
        jetstream_sink(&broker);
    }
    _exit(0); /* Exit handlers would race with the threads of libnats. */
}
