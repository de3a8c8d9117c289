"""The Lease service. Start with `service`."""
