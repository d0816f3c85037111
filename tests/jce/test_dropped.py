"""Providers that a program drops. This needs Java 25: in older versions, javax.crypto keeps each provider."""

import suite
from jvm import main


class Dropped(suite.Case):
    folder = "programs"
    options = ("--listen",)

    def test_dropped_providers_release_their_connections(self):
        host = self.cluster.up["nodes"][0]["address"].split(":")[0]
        self.java("Dropped", host, self.cluster.up["hsm_ca_cert"])


if __name__ == "__main__":
    main()
