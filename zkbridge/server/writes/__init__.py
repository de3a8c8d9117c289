"""Plans the writes of clients on this server and answers them when the outcome is known."""
