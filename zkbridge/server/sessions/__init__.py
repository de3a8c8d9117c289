"""Opens, moves, touches and expires sessions. Start with `tracker`."""
