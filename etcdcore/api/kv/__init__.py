"""The KV service. Start with `service`."""
