"""Tests both commands as processes: their imports, output, startup errors and reactions to signals and closed pipes."""
