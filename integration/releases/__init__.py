"""Tests of compatibility with releases: programs written for them keep working, and their data directories open."""
