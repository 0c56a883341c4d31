/* SPDX-License-Identifier: Apache-2.0 */
/* meshnode-mqtt, the driver for MQTT 5. See docs/guides/connectors.md. */
#include "drivers/mqtt/mqtt.h"

int main(void)
{
    static struct driver driver;
    static struct broker broker;
    driver_start(&driver);
    broker_configure(&broker, &driver);
    if (driver.is_source) {
        mqtt_source(&broker);
    } else {
        mqtt_sink(&broker);
    }
    return 0;
}
