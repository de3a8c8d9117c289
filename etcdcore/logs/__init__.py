"""Log events and their output. Modules get their logger from `logger`."""
