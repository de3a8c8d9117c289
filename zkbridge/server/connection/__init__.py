"""One client connection, its queue of pending requests, and the registry of open connections."""
